//! The events of a run.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::history::{Host, Op, Process, Time, Value};

/// A timestamped event. The events of a history are sorted by time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// The time of the event.
    pub time: Time,
    /// The payload.
    #[serde(flatten)]
    pub kind: EventKind,
}

/// The type and payload of an event.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum EventKind {
    /// The first event of every history.
    Header(Header),
    /// A process begins an operation.
    Invoke(Invocation),
    /// An operation completes.
    Complete(Completion),
    /// A fault was injected or healed.
    Fault(FaultEvent),
    /// Measurements that verify a fault.
    Evidence(Evidence),
    /// A node reported its state out of band.
    Observation(NodeReport),
    /// Any other observation of a node.
    Fact(Fact),
    /// A sample of a periodic metric.
    Sample(Sample),
    /// The run enters a phase.
    Phase {
        /// The new phase.
        phase: Phase,
    },
}

/// The run metadata that checkers need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The version of the history's format.
    pub version: u32,
    /// The scenario's name.
    pub scenario: SmolStr,
    /// The run's seed.
    pub seed: u64,
    /// The members of the target.
    pub nodes: Vec<Host>,
    /// The client hosts.
    pub clients: Vec<Host>,
    /// Wall-clock time of the run's beginning, in milliseconds since the Unix epoch.
    pub started_unix_ms: u64,
}

impl Header {
    /// The version that this crate writes, and the newest that it reads.
    pub const VERSION: u32 = 3;
}

/// The placement of a process.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Client {
    /// The client host that runs the process.
    pub host: Host,
    /// The node that the process contacts first.
    pub node: Host,
}

/// The beginning of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invocation {
    /// The invoking process.
    pub process: Process,
    /// The placement of the process, if known.
    #[serde(flatten, skip_serializing_if = "Option::is_none", default)]
    pub client: Option<Client>,
    /// The requested operation.
    #[serde(flatten)]
    pub op: Op,
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The operation took effect.
    Ok,
    /// The operation did not take effect and never will.
    Fail,
    /// The outcome is indeterminate.
    Info,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        })
    }
}

/// The end of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "crate::migration::history::StoredCompletion")]
pub struct Completion {
    /// The invoking process.
    pub process: Process,
    /// The outcome.
    pub outcome: Outcome,
    /// The requested operation.
    #[serde(flatten)]
    pub op: Op,
    /// The result of a successful operation. `nil` is either a bare acknowledgement or a nil value.
    #[serde(skip_serializing_if = "Value::is_nil")]
    pub result: Value,
    /// The cause of failure: a short stable name such as `timeout` or `lock-held`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<SmolStr>,
    /// The node that answered.
    #[serde(rename = "by", skip_serializing_if = "Option::is_none")]
    pub node: Option<Host>,
    /// The term of the responding node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
}

/// Whether a fault begins or ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// The fault has been injected and is now active.
    Start,
    /// The fault has been healed.
    End,
}

/// A fault was injected or healed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEvent {
    /// Names the fault within the run; its start, end and evidence share it.
    pub fault: u64,
    /// Start or end.
    pub stage: Stage,
    /// `partition`, `kill`, `pause`, ….
    pub kind: SmolStr,
    /// A description, such as "partition: n1 | n2 n3".
    pub what: String,
    /// The hosts that were hit.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub hosts: Vec<Host>,
    /// The directed links that were hit, as (from, to).
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub links: Vec<(Host, Host)>,
}

/// Whether a fault of this kind leaves its hosts without a running process for its whole duration. This includes
/// unscheduled faults: a node was fenced, exited, or halted on a disk error.
pub fn takes_down(kind: &str) -> bool {
    matches!(
        kind,
        "kill"
            | "power-loss"
            | "shutdown"
            | "new-address"
            | "failover"
            | "recreate"
            | "wipe"
            | "restore"
            | "fence"
            | "exit"
            | "halt"
    )
}

/// Whether a fault of this kind kills the processes of its hosts, losing their in-memory state. They may restart before
/// the fault ends; see [`takes_down`].
pub fn kills(kind: &str) -> bool {
    takes_down(kind) || matches!(kind, "crash-loop" | "remove-node" | "replace-node" | "upgrade")
}

/// Measurements that show whether a fault took effect or was healed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    /// The fault's ID.
    pub fault: u64,
    /// The stage after which the measurement was taken.
    pub stage: Stage,
    /// Whether the measurement verifies the stage.
    pub proven: bool,
    /// A description of the measurement.
    pub what: String,
    /// The measured metrics, such as `frames_dropped`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub measured: BTreeMap<SmolStr, f64>,
}

impl Evidence {
    /// The metric that marks a fault that was abandoned. The description gives the reason.
    pub const NOT_INJECTED: &str = "not_injected";
    /// The metric that counts the selected members that a fault left out because they were down.
    pub const MEMBERS_SKIPPED: &str = "members_skipped";
}

/// A node's self-reported state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The reporting node.
    pub node: Host,
    /// The node's role, if any: `leader`, `backup`, ….
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub role: Option<SmolStr>,
    /// Whether the node considers itself the leader.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub leads: bool,
    /// The node's term, view or ballot.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub term: Option<u64>,
    /// The leader known to this node.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub leader: Option<Host>,
    /// An index in the node's log.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub index: Option<u64>,
    /// Digest of everything committed up to `index`.
    #[serde(skip_serializing_if = "Option::is_none", default, with = "hex")]
    pub digest: Option<u64>,
}

/// A free-form out-of-band observation: for example, that a node is in the critical section, decided to commit, or
/// holds token 7. Roles, terms and digests belong in a [`NodeReport`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fact {
    /// The observed node.
    pub node: Host,
    /// A short stable name such as `holds-token`.
    pub what: SmolStr,
    /// The observed value.
    #[serde(default)]
    pub value: Value,
}

/// A sample of a host metric that is measured periodically, regardless of faults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// The measured host.
    pub host: Host,
    /// The metric's short stable name, such as `syncs`.
    pub what: SmolStr,
    /// The measured value. Counters are cumulative since the start of the run.
    pub value: f64,
}

/// The parts of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The workload runs and faults are injected.
    Main,
    /// Everything is healed; waiting until the target answers again.
    Recovery,
    /// The target answers again; final reads.
    Final,
    /// The run came to its end; a history without this event was cut short.
    End,
}

/// Digests as hexadecimal text: JSON numbers above 2^53 are read wrongly by many programs.
mod hex {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(digest: &Option<u64>, serializer: S) -> Result<S::Ok, S::Error> {
        match digest {
            Some(digest) => serializer.collect_str(&format_args!("{digest:016x}")),
            None => serializer.serialize_none(),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
        let text = <Option<std::borrow::Cow<'de, str>>>::deserialize(deserializer)?;
        text.map(|t| u64::from_str_radix(&t, 16).map_err(serde::de::Error::custom)).transpose()
    }
}

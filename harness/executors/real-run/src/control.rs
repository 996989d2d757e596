//! The control channel of an interactive run: its requests and replies.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use duress_core::history::{Completion, Host, Op};
use duress_fault::Fault;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

/// The control channel of an interactive run. Closing it ends the main phase.
pub type ControlChannel = mpsc::Receiver<ControlRequest>;

/// A request to an interactive run. The requester may disconnect before the reply.
#[derive(Debug)]
pub enum ControlRequest {
    /// Returns the current status.
    Status(oneshot::Sender<RunStatus>),
    /// Finds out whether the cluster serves, with requests that the history does not show.
    Availability(oneshot::Sender<Availability>),
    /// Returns the time since the start of the main phase.
    Elapsed(oneshot::Sender<Duration>),
    /// Returns the deployment's [timeout scale](duress_deploy_api::Deployment::timeout_scale).
    TimeoutScale(oneshot::Sender<u32>),
    /// Invokes an operation on the target.
    Invoke {
        /// The operation.
        op: Op,
        /// The name of the manual session. Each session is a process that performs one operation at a time.
        session_name: String,
        /// The index of the client host.
        client: usize,
        /// The index of the serving node to contact first.
        node: usize,
        /// Receives the completion.
        reply: oneshot::Sender<Completion>,
    },
    /// Injects a fault.
    Inject {
        fault: Fault,
        /// How long the fault lasts unless it is healed earlier.
        duration: Duration,
        /// Receives the fault's number and evidence, or the reason why it can't be injected.
        reply: oneshot::Sender<Result<FaultEvidence, String>>,
    },
    /// Heals faults.
    Heal {
        /// The numbers of the faults to heal; empty means all.
        faults: Vec<u64>,
        /// Receives the evidence for each fault that was active.
        reply: oneshot::Sender<Vec<FaultEvidence>>,
    },
    /// Starts or stops the scenario's workload.
    Load {
        /// Total operations per second; 0 means unlimited. `None` stops the workload.
        rate: Option<f64>,
        /// Signalled once the change has taken effect.
        reply: oneshot::Sender<()>,
    },
    /// Runs a program on a host.
    Execute {
        host: Host,
        /// The program and its arguments.
        command: Vec<OsString>,
        /// Receives the wait(2) status and the path of the output file, or an error.
        reply: oneshot::Sender<Result<(i32, PathBuf), String>>,
    },
    /// Ends the main phase.
    End,
}

/// The evidence for a manually injected or healed fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct FaultEvidence {
    /// The fault's number.
    pub number: u64,
    /// Whether the injection or heal was verified.
    pub proven: bool,
    /// A description of the measurements.
    pub what: String,
}

/// The state of the nodes that serve clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// The number of those that are members.
    pub members: usize,
    /// The most running members that one of them reaches, including itself.
    pub connected: usize,
    /// Whether any has answered a request. `None` if the target has no client.
    pub answers: Option<bool>,
}

/// The status of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct RunStatus {
    /// Seconds since the main phase began.
    pub seconds: f64,
    /// The number of successful operations.
    pub ok: u64,
    /// The number of operations that definitely failed.
    pub fail: u64,
    /// The number of indeterminate operations.
    pub info: u64,
    /// The total latency of all operations, in seconds.
    pub busy_seconds: f64,
    /// The workload's rate, if it is running; 0 means unlimited.
    pub load: Option<f64>,
    /// Every node.
    pub nodes: Vec<LiveNodeStatus>,
    /// The active faults.
    pub faults: Vec<FaultStatus>,
}

impl LiveNodeStatus {
    /// The state of a node that was never added to the membership, or has been removed.
    pub const ABSENT: &str = "absent";
}

/// The status of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct LiveNodeStatus {
    /// The node's name.
    pub name: Host,
    /// The address on the cluster's network.
    pub address: Option<Ipv4Addr>,
    /// The state of the node's process.
    pub state: String,
    /// The role that the node reports.
    pub role: Option<String>,
    /// Whether the node considers itself the leader.
    pub leads: bool,
    /// The term, view or ballot.
    pub term: Option<u64>,
    /// The log position.
    pub index: Option<u64>,
    /// The lag behind the most advanced node, in log positions.
    pub behind: Option<u64>,
    /// The wall clock's offset from true time, in nanoseconds.
    pub ahead_ns: i64,
    /// The hosts whose links to this node have an active fault.
    pub faulty_from: Vec<Host>,
}

/// The status of an active fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct FaultStatus {
    /// The number that identifies the fault when healing it.
    pub number: u64,
    /// The fault kind.
    pub kind: String,
    /// A description of the fault and its targets.
    pub what: String,
    /// The affected hosts.
    pub hosts: Vec<Host>,
}

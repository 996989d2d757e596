//! The interface between a run and the system under test.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_core::history::{Fact, NodeReport, Op, Outcome, Process, Value};
use duress_core::plugin::admin::{
    ActionPlan, FinalCheckPlan, MembershipPlan, NodeState, Prerequisite, RestartPolicy, Rollout, StepRequest,
    StepResult,
};
use duress_core::seed::Seed;
use duress_fault::HostFault;
use duress_logs::assertions::{self, Writer};
use smol_str::SmolStr;
use thiserror::Error;

/// How to start a process of the target.
#[derive(Default)]
pub struct ProcessPlan {
    /// The executable; `None` means the current one.
    pub program: Option<PathBuf>,
    /// The arguments after the program's name.
    pub args: Vec<OsString>,
    /// Added to the environment.
    pub env: Vec<(OsString, OsString)>,
    /// The working directory; `None` means the current one.
    pub working_dir: Option<PathBuf>,
    /// The monitor of a node without a control channel. `None` if the node reports for itself.
    pub monitor: Option<MonitorPlan>,
    /// For a node with a monitor: how the controller observes it.
    pub observer: Option<LogObserver>,
    /// Whether the verdict depends on lines that the node may write to its standard output.
    pub checks_output: bool,
    /// How to stop the process gracefully.
    pub stop: GracefulStop,
}

/// How to start a node's monitor. It runs on the node's host, reports for the node and is exempt from process faults.
pub struct MonitorPlan {
    /// The arguments that run the current executable as the monitor.
    pub args: Vec<OsString>,
    /// The same monitor as a function, if it needs nothing of the host but its network.
    pub function: Option<MonitorFunction>,
}

/// Monitors a node until the given control channel closes.
pub type MonitorFunction = Box<dyn FnOnce(UnixStream) -> Result<(), Box<dyn std::error::Error + Send + Sync>> + Send>;

/// Turns a line of a node's log into [reports](NodeMessage::Report) and [facts](NodeMessage::Fact).
pub type LineReader = Box<dyn FnMut(&str) -> Vec<NodeMessage> + Send>;

/// The controller's part in observing one incarnation of a node.
pub struct LogObserver {
    /// The facts to record when the incarnation starts.
    pub facts: Vec<Fact>,
    /// Receives every line that the incarnation logs, in order.
    pub reader: Option<LineReader>,
    /// Whether the log shows every change of role, so that its last role is current.
    pub has_roles: bool,
    /// Whether the monitor replies to a frame with [`NodeMessage::LastPollAnswered`].
    pub has_polls: bool,
}

/// How to stop a process gracefully.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GracefulStop {
    /// The signal to send.
    pub signal: i32,
    /// How long to wait before killing the process.
    pub timeout: Duration,
}

impl Default for GracefulStop {
    /// SIGTERM, which most servers handle.
    fn default() -> GracefulStop {
        GracefulStop { signal: 15, timeout: Duration::from_secs(10) }
    }
}

impl ProcessPlan {
    /// Runs the current executable, with its own control channel.
    pub fn this_program(args: Vec<OsString>) -> ProcessPlan {
        ProcessPlan { args, ..ProcessPlan::default() }
    }

    /// Gives the process a file in `folder` for Antithesis assertions, unless its environment names one.
    pub(crate) fn reporting_as(mut self, writer: &Writer, folder: &Path) -> ProcessPlan {
        if self.env.iter().all(|(name, _)| name != assertions::VARIABLE) {
            self.env.push((assertions::VARIABLE.into(), writer.new_file(folder).into()));
        }
        self
    }
}

/// A message from a node's control channel.
#[derive(Clone, Debug, PartialEq)]
pub enum NodeMessage {
    /// The node is up and responds to status requests.
    Ready,
    /// The node has passed its health check, and may have yet to open its port or to complete.
    Healthy,
    /// The node's start seems to have gone wrong, for this reason.
    NotReady(String),
    /// This incarnation shuts down gracefully on this signal.
    StopSignal(i32),
    /// A status report.
    Report(NodeReport),
    /// A system-specific observation.
    Fact(Fact),
    /// The traffic that this incarnation has sent.
    Sent {
        /// The number of messages.
        messages: u64,
        /// The number of bytes, if counted.
        bytes: Option<u64>,
    },
    /// A setup command has started, and is retried for this long.
    SetupStarted(Duration),
    /// A setup command never succeeded, for this reason. The node will not become ready.
    SetupFailed(String),
    /// A poll found the role unchanged. Carries the number of such polls in this incarnation.
    RoleConfirmed(u64),
    /// The node has answered all of its polls at the end of the run.
    LastPollAnswered,
    /// A sidecar has exited.
    SidecarExited {
        /// The sidecar's name in the scenario.
        name: String,
        /// Its exit status as a shell reports it: 128 plus the number of a fatal signal.
        status: i32,
    },
    /// Acknowledges a [`Target::tamper`] command.
    Tampered(Tampered),
    /// Requests fencing of the node with this index.
    Fence(usize),
}

/// A node's message-tampering statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tampered {
    /// The sequence number of the last command applied.
    pub order: u64,
    /// The number of messages forged by this incarnation.
    pub forged: u64,
    /// The number of messages stalled.
    pub stalled: u64,
}

/// The frames that announce a node's new address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressChange {
    /// For every other node, unless the nodes use DNS.
    pub for_nodes: Option<Vec<u8>>,
    /// For every client host.
    pub for_clients: Vec<u8>,
}

/// A message from a client host's control channel.
#[derive(Clone, Debug, PartialEq)]
pub enum ClientReport {
    /// A call has completed.
    Done {
        /// The call ID.
        call: u64,
        outcome: Outcome,
        /// The returned value.
        result: Value,
        /// The error, if the call did not succeed.
        error: Option<SmolStr>,
        /// The index of the node that replied.
        node: Option<usize>,
        /// That node's term, if the system has terms.
        term: Option<u64>,
    },
    /// A client writes to the resource that a lock protects, and waits for its answer.
    ResourceWrite {
        /// The call ID.
        call: u64,
        lock: SmolStr,
        /// The client's fencing token.
        token: u64,
    },
}

/// A message of the target could not be encoded or decoded.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct TargetError(pub String);

/// A system under test: how to start its processes, and the protocol of their control channels.
///
/// Control channels carry length-prefixed frames, which the target encodes and decodes. Methods that start a process
/// receive the addresses of all hosts.
pub trait Target: Send + Sync {
    /// How to start a node.
    ///
    /// # Errors
    /// When its configuration can't be written.
    fn node(&self, node: usize, addresses: &[Ipv4Addr], data_dir: &Path) -> Result<ProcessPlan, TargetError>;

    /// Like [`node`](Self::node), for a target whose nodes depend on the membership or have variants.
    ///
    /// # Errors
    /// When the node's configuration can't be written.
    fn incarnation(
        &self,
        node: usize,
        addresses: &[Ipv4Addr],
        data_dir: &Path,
        _state: &NodeState,
    ) -> Result<ProcessPlan, TargetError> {
        self.node(node, addresses, data_dir)
    }

    /// The process that only prepares a node's directory, if the node has one that needs no other node.
    ///
    /// # Errors
    /// When the node's configuration can't be written.
    fn preparation(
        &self,
        _node: usize,
        _addresses: &[Ipv4Addr],
        _data_dir: &Path,
    ) -> Result<Option<ProcessPlan>, TargetError> {
        Ok(None)
    }

    /// The nodes for which a node's first start waits. There are no cycles.
    fn prerequisites(&self, _node: usize) -> Vec<Prerequisite> {
        Vec::new()
    }

    /// The way from the previous release to the current one, if the target has two.
    fn rollout(&self) -> Option<Rollout> {
        None
    }

    /// The restart policy that a node declares.
    fn restart_policy(&self, _node: usize) -> Option<RestartPolicy> {
        None
    }

    /// How much longer than other operations a read may take, because it follows pages.
    fn paging_time(&self) -> Duration {
        Duration::ZERO
    }

    /// The time to live of DNS answers, if names resolve through DNS.
    fn dns_ttl(&self) -> Option<Duration> {
        None
    }

    /// The declared action with this name.
    fn action(&self, _name: &str) -> Option<ActionPlan> {
        None
    }

    /// The support for membership changes, if any.
    fn membership(&self) -> Option<MembershipPlan> {
        None
    }

    /// The idempotent operation that adds or removes a node, if the target's own client changes the membership.
    /// `state` is the node's state after the change. Without an operation, the change is a [`step`](Self::step).
    fn membership_op(&self, _node: usize, _add: bool, _state: &NodeState) -> Option<Op> {
        None
    }

    /// The checks to run on every member after the final reads.
    fn final_checks(&self) -> Vec<FinalCheckPlan> {
        Vec::new()
    }

    /// How to start a process that executes one step and sends one frame with the result. `data_dir` belongs to the
    /// node that the step is about.
    ///
    /// # Errors
    /// If the target has no such step.
    fn step(
        &self,
        _request: &StepRequest,
        _addresses: &[Ipv4Addr],
        _data_dir: &Path,
    ) -> Result<ProcessPlan, TargetError> {
        Err(TargetError("this target does not support actions".into()))
    }

    /// Decodes the frame of a [`step`](Self::step).
    ///
    /// # Errors
    /// If the frame is malformed.
    fn step_result(&self, _frame: &[u8]) -> Result<StepResult, TargetError> {
        Err(TargetError("this target does not support actions".into()))
    }

    /// How to start the process that runs the clients of one client host.
    ///
    /// # Errors
    /// When its configuration can't be written.
    fn client_host(&self, addresses: &[Ipv4Addr]) -> Result<ProcessPlan, TargetError>;

    /// Decodes a frame from a node. Returns `None` for a frame to ignore.
    ///
    /// # Errors
    /// If the frame is malformed.
    fn node_message(&self, node: usize, frame: &[u8]) -> Result<Option<NodeMessage>, TargetError>;

    /// The frames that announce a node's new address in `addresses`; `None` if addresses can't change while the cluster
    /// runs.
    fn moved(&self, _node: usize, _addresses: &[Ipv4Addr]) -> Option<AddressChange> {
        None
    }

    /// The frame that makes a node tamper with its messages according to the [combined](duress_fault::tampered) faults;
    /// `None` if unsupported. `order` is the command's sequence number, and `seed` determines the forged content.
    fn tamper(&self, _order: u64, _faults: &[HostFault], _seed: Seed) -> Option<Vec<u8>> {
        None
    }

    /// The frame that notifies a node that `node` has been fenced.
    fn fenced(&self, node: usize) -> Vec<u8>;

    /// The frame that invokes an operation on a client host. `sequence` numbers the operations of the process, and
    /// `first` is the node to contact first.
    fn invoke(&self, call: u64, process: Process, sequence: u64, op: &Op, first: usize) -> Vec<u8>;

    /// The frame with the resource's reply to a client host. `refused` is the reason for a rejection, if any.
    fn resource_answer(&self, call: u64, refused: Option<&str>) -> Vec<u8>;

    /// Decodes a frame from a client host.
    ///
    /// # Errors
    /// If the frame is malformed.
    fn client_report(&self, frame: &[u8]) -> Result<ClientReport, TargetError>;

    /// Whether a client should keep contacting the node that last replied, as in single-leader systems.
    fn sticky(&self) -> bool;

    /// Whether a node may exit by itself. Such an exit is recorded but does not cast doubt on the run.
    fn may_end(&self) -> bool {
        false
    }

    /// Called when a node's process has exited on its own, with status 0 if `success`. Returning true starts the node
    /// again at once and records no failure. `starting` is true until the main phase begins.
    fn restarts(&self, _node: usize, _data_dir: &Path, _success: bool, _starting: bool) -> bool {
        false
    }

    /// Whether all nodes end up with the same log, so that their digests can be waited for.
    fn has_log(&self) -> bool;
}

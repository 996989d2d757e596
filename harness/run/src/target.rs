//! What a run needs to know of a system under test.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use duress_core::history::{Fact, NodeReport, Op, Outcome, Process, Value};
use duress_core::seed::Seed;
use duress_fault::HostHarm;
use smol_str::SmolStr;
use thiserror::Error;

/// How to start a process of the target.
#[derive(Clone, Debug, Default)]
pub struct ProcessPlan {
    /// What to execute; none for this same program.
    pub program: Option<PathBuf>,
    /// The arguments after the program's name.
    pub args: Vec<OsString>,
    /// Added to the environment.
    pub env: Vec<(OsString, OsString)>,
    /// Where it runs; none for where this program runs.
    pub working_dir: Option<PathBuf>,
    /// Of a node that knows no control channel: arguments for this same program, which then runs beside
    /// it on its host, watches it and speaks for it, unharmed by faults of processes. None: the process
    /// speaks for itself.
    pub attendant: Option<Vec<OsString>>,
    /// How it is asked to end.
    pub stop: Ending,
}

/// How a process is asked to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    /// By which signal.
    pub signal: i32,
    /// How long it may take until it has; then it is killed.
    pub within: Duration,
}

impl Default for Ending {
    /// As most servers understand it: SIGTERM.
    fn default() -> Ending {
        Ending { signal: 15, within: Duration::from_secs(10) }
    }
}

impl ProcessPlan {
    /// This same program, which speaks for itself.
    pub fn this_program(args: Vec<OsString>) -> ProcessPlan {
        ProcessPlan { args, ..ProcessPlan::default() }
    }
}

/// What a node said over its control channel.
#[derive(Clone, Debug, PartialEq)]
pub enum NodeMessage {
    /// It is up: its status answers.
    Ready,
    /// It said something of itself.
    Report(NodeReport),
    /// It said something of itself that not every system has.
    Fact(Fact),
    /// What it has sent to others in this life.
    Sent {
        /// How many messages.
        messages: u64,
        /// How many bytes, where they are counted.
        bytes: Option<u64>,
    },
    /// A setup command has started, and is retried for this long.
    SetupStarted(Duration),
    /// A setup command never succeeded, for this reason. The node will not become ready.
    SetupFailed(String),
    /// A poll found the role unchanged. Carries the number of such polls in this incarnation.
    RoleConfirmed(u64),
    /// A sidecar has exited.
    SidecarExited {
        /// The sidecar's name in the scenario.
        name: String,
        /// Its exit status as a shell reports it: 128 plus the number of a fatal signal.
        status: i32,
    },
    /// It harms its messages as it was told to by [`Target::tamper`].
    Tampered(Tampered),
    /// It asks for another node, counted from zero, to be shut off.
    Fence(usize),
}

/// What a node has done to its messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tampered {
    /// The last order that it follows.
    pub order: u64,
    /// How many messages were forged in this life.
    pub forged: u64,
    /// How many had to wait.
    pub stalled: u64,
}

/// The frames that tell of a node's new address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moved {
    /// For every other node.
    pub for_nodes: Vec<u8>,
    /// For every client host.
    pub for_clients: Vec<u8>,
}

/// What a client host said over its control channel.
#[derive(Clone, Debug, PartialEq)]
pub enum ClientReport {
    /// A call is over.
    Done {
        /// Which call.
        call: u64,
        /// How it ended.
        outcome: Outcome,
        /// What it gave back.
        result: Value,
        /// Why it did not succeed.
        error: Option<SmolStr>,
        /// The node that answered, counted from zero.
        node: Option<usize>,
        /// Its term, where the system has terms.
        term: Option<u64>,
    },
    /// A client writes to the resource that a lock protects, and waits for its answer.
    ResourceWrite {
        /// Which call.
        call: u64,
        /// The lock.
        lock: SmolStr,
        /// The token that it shows.
        token: u64,
    },
}

/// A process of the target said something that can't be understood.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct TargetError(pub String);

/// A system under test: how its processes are started, and what goes over their control channels.
///
/// Control channels carry frames (a length and that many bytes); the target gives the bytes their
/// meaning. It is told the addresses of all hosts whenever it has something to start.
pub trait Target: Send + Sync {
    /// How to start a node.
    ///
    /// # Errors
    /// When its configuration can't be written.
    fn node(&self, node: usize, addresses: &[Ipv4Addr], data_dir: &std::path::Path)
    -> Result<ProcessPlan, TargetError>;

    /// How to start the process that runs the clients of one client host.
    ///
    /// # Errors
    /// When its configuration can't be written.
    fn client_host(&self, addresses: &[Ipv4Addr]) -> Result<ProcessPlan, TargetError>;

    /// Reads a frame from a node. `None`: of no interest.
    ///
    /// # Errors
    /// When the frame means nothing.
    fn node_message(&self, node: usize, frame: &[u8]) -> Result<Option<NodeMessage>, TargetError>;

    /// What tells the others that a node has another address than before, the one in `addresses`;
    /// none if a node's address can't change while the others run.
    fn moved(&self, _node: usize, _addresses: &[Ipv4Addr]) -> Option<Moved> {
        None
    }

    /// The frame that has a node harm its messages, as these harms [together](duress_fault::tampered) do; none if it is a
    /// program that can't. `order` names the frame, and what lies are drawn from is drawn from `seed`.
    fn tamper(&self, _order: u64, _harms: &[HostHarm], _seed: Seed) -> Option<Vec<u8>> {
        None
    }

    /// The frame that tells a node that another one is off.
    fn fenced(&self, node: usize) -> Vec<u8>;

    /// The frame that has a client host carry out an operation: `sequence` counts the operations
    /// of the process, `first` is the node to ask first.
    fn invoke(&self, call: u64, process: Process, sequence: u64, op: &Op, first: usize) -> Vec<u8>;

    /// The frame that tells a client host how the resource answered: why it refused, or that it didn't.
    fn resource_answer(&self, call: u64, refused: Option<&str>) -> Vec<u8>;

    /// Reads a frame from a client host.
    ///
    /// # Errors
    /// When the frame means nothing.
    fn client_report(&self, frame: &[u8]) -> Result<ClientReport, TargetError>;

    /// Whether a client does best to go on asking the node that answered it last: so it is where
    /// one node serves everybody.
    fn sticky(&self) -> bool;

    /// Whether a node may end by itself, which is on record then and no reason to doubt the run.
    fn may_end(&self) -> bool {
        false
    }

    /// Called when a node's process has exited on its own, with status 0 if `success`. Returning true starts the node
    /// again at once and records no failure. `starting` is true until the main phase begins.
    fn restarts(&self, _node: usize, _data_dir: &std::path::Path, _success: bool, _starting: bool) -> bool {
        false
    }

    /// Whether all nodes end up with the same log, so that their digests can be waited for.
    fn has_log(&self) -> bool;
}

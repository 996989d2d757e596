//! The result of a simulated run.

use std::time::Duration;

use duress_core::history::{Event, Host};
use duress_fault::Coverage;

use crate::Numbers;

/// A finished run.
#[derive(Clone, Debug)]
pub struct SimRun {
    /// The history.
    pub events: Vec<Event>,
    /// A hash of everything that happened, in order. Equal plans give equal hashes.
    pub trace_hash: u64,
    /// How the run ended.
    pub ended: SimOutcome,
    /// Execution statistics.
    pub stats: Stats,
    /// The fault coverage.
    pub coverage: Coverage,
    /// The numbers of messages and syncs; empty if they were only [counted](crate::Numbering::Counted).
    pub numbers: Numbers,
}

/// How a run ended, apart from its history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SimOutcome {
    /// Every node responded after all faults were healed.
    Complete {
        /// From the healing of all faults until every node had answered.
        recovery: Duration,
        /// Whether all logs converged in time. Always true for targets without a log.
        converged: bool,
    },
    /// No client got a response, although no fault had been injected.
    NeverServed,
    /// Some nodes did not respond in time after all nodes, or a quorum, were healed.
    Unavailable {
        /// The nodes that were kept down or isolated; empty if all were healed.
        away: Vec<Host>,
        /// The unresponsive nodes, each with its last status and probe result.
        stuck: Vec<(Host, String)>,
    },
    /// The run was cut short at its bound on events.
    OutOfEvents,
    /// A machine panicked, and the run ended there.
    Panicked {
        /// The node that panicked; `None` if the simulator itself did.
        node: Option<Host>,
        /// The panic message.
        message: String,
    },
}

/// The execution statistics of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Events handled, including stale ones.
    pub events: u64,
    /// Inputs that machines handled.
    pub steps: u64,
    /// Messages sent between nodes.
    pub messages: u64,
    /// The total size of those messages, if counted.
    pub bytes: u64,
    /// Messages between nodes that were lost.
    pub dropped: u64,
    /// Operations that ended, probes included.
    pub operations: u64,
    /// The virtual time that passed.
    pub simulated: Duration,
}

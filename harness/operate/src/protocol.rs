//! The control protocol of a long-running cluster: JSON lines over a Unix socket.

use std::time::Duration;

use duress_core::history::{Host, Op};
use duress_run::Look;
use serde::{Deserialize, Serialize};

/// What can be wanted of a cluster: one line of JSON, answered by another.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wanted {
    /// How things stand: a [`Standing`].
    Look,
    /// An operation: a [`Completion`](duress_core::history::Completion).
    Ask {
        /// The operation to invoke.
        op: Op,
        /// The client's name. Each client has one operation in flight.
        who: String,
        /// The node to contact first.
        node: Option<Host>,
    },
    /// A fault, in the words of a scenario: a [`Shown`](duress_run::Shown).
    Harm {
        /// The fault in scenario syntax.
        fault: String,
        /// The time until the fault heals by itself.
        lasts: Duration,
    },
    /// The end of these faults, or of all if there are none: a list of those.
    Heal {
        /// Fault numbers.
        faults: Vec<u64>,
    },
    /// The workload, at a rate; or no more of it.
    Load {
        /// Operations per second. Zero is unlimited, and `None` stops the workload.
        rate: Option<f64>,
    },
    /// A program on a host: its wait status, and the file that has what it said.
    Execute {
        /// The host to run on.
        host: Host,
        /// The program and its arguments.
        command: Vec<String>,
    },
    /// The end.
    End,
}

/// How a kept cluster stands.
#[derive(Clone, Debug, Deserialize)]
pub struct Standing {
    /// The nodes, active faults and operation counts.
    pub look: Look,
    /// Whether the workload's answers have shown a violation.
    pub violated: bool,
}

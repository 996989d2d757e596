//! The control protocol of a long-running cluster: JSON lines over a Unix socket.

use std::time::Duration;

use duress_core::history::{Host, Op};
use duress_real_run::RunStatus;
use serde::{Deserialize, Serialize};

/// A request to a cluster. Each request and each reply is one line of JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterRequest {
    /// Queries the status. The reply is a [`StatusReply`].
    Status,
    /// Finds out whether the cluster serves. The reply is an [`Availability`](duress_real_run::Availability).
    Availability,
    /// Invokes an operation. The reply is a [`Completion`](duress_core::history::Completion).
    Invoke {
        /// The operation to invoke.
        op: Op,
        /// The client's name. Each client has one operation in flight.
        client: String,
        /// The node to contact first.
        node: Option<Host>,
        /// The client host to send the request from.
        client_host: Option<Host>,
    },
    /// Injects a fault. The reply is a [`FaultEvidence`](duress_real_run::FaultEvidence).
    Inject {
        /// The fault in scenario syntax.
        fault: String,
        /// The time until the fault heals by itself; zero for a fault without a duration.
        duration: Duration,
    },
    /// Heals the given faults, or all if the list is empty. The reply lists the healed faults.
    Heal {
        /// Fault numbers.
        faults: Vec<u64>,
    },
    /// Starts or stops the workload.
    Load {
        /// Operations per second. Zero is the scenario's rate, and `None` stops the workload.
        rate: Option<f64>,
    },
    /// Runs a program on a host. The reply is its wait status and the path of its output log.
    Execute {
        /// The host to run on.
        host: Host,
        /// The program and its arguments.
        command: Vec<String>,
    },
    /// Queries the factor by which timeouts are extended on slow hosts. The reply is an integer.
    TimeoutScale,
    /// Shuts the cluster down.
    End,
}

/// The status of a long-running cluster.
#[derive(Clone, Debug, Deserialize)]
pub struct StatusReply {
    /// The nodes, active faults and operation counts.
    pub status: RunStatus,
    /// Whether the online checker has found a violation.
    pub violated: bool,
}

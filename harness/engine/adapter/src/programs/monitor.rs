//! The monitors of nodes that are programs, and their reports.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_core::history::{Fact, NodeReport};
use duress_core::plugin::Opts;
use serde::{Deserialize, Serialize};

use super::AdapterError;

/// Observes the readiness, the roles and the values of the nodes.
pub trait MonitorLauncher {
    /// The names of the values that the nodes' observers record.
    fn observed_values(&self, _options: &Opts) -> Vec<String> {
        Vec::new()
    }

    /// The observer of the incarnation whose monitor has the configuration [`Program::monitor`](super::Program::monitor), if it needs one.
    ///
    /// # Errors
    /// If the configuration is invalid.
    fn observer(&self, _monitor: &serde_json::Value) -> Result<Option<LogObserver>, AdapterError> {
        Ok(None)
    }

    /// Whether the monitor with this configuration needs more of its host than the network, as it does to run commands.
    /// If not, a backend may call [`run_monitor`](Self::run_monitor) on a thread of the controller.
    fn monitor_needs_host(&self, _monitor: &serde_json::Value) -> bool {
        true
    }

    /// Monitors a node. Blocks until the control channel closes.
    ///
    /// # Errors
    /// If the monitor cannot run.
    fn run_monitor(&self, config: serde_json::Value, control: UnixStream) -> Result<(), AdapterError>;
}

/// A node monitor's report about its node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MonitorReport {
    /// The node is ready.
    Ready,
    /// The node's role and status.
    Report(NodeReport),
    /// A target-specific observation.
    Fact(Fact),
    /// The number of messages sent to peers in this incarnation.
    Sent(u64),
}

/// A node monitor's report about auxiliary commands. Sent on the same channel as [`MonitorReport`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum MonitorNotice {
    /// A setup command has started, and is retried for this long.
    SetupStarted(Duration),
    /// A setup command never succeeded, for this reason.
    SetupFailed(String),
    /// A poll found the role unchanged. Carries the number of such polls since the node started.
    RoleConfirmed(u64),
    /// A sidecar has exited.
    SidecarExited {
        /// The sidecar's name in the scenario.
        name: String,
        /// Its exit status as a shell reports it.
        status: i32,
    },
    /// The node has answered all of its polls since the controller's request. See [`LogObserver::has_polls`].
    LastPollAnswered,
    /// The node has passed its health check, and may have yet to open its port or to complete.
    Healthy,
    /// The node's start seems to have gone wrong, for this reason. It may still become ready.
    NotReady(String),
    /// The node's image names this signal for a graceful shutdown.
    StopSignal(i32),
}

/// Turns a line of a node's log into reports and facts.
pub type LineReader = Box<dyn FnMut(&str) -> Vec<MonitorReport> + Send>;

/// The controller's part in observing one incarnation of a node.
#[non_exhaustive]
pub struct LogObserver {
    /// The facts to record when the incarnation starts.
    pub facts: Vec<Fact>,
    /// Receives every line that the incarnation logs, in order.
    pub reader: Option<LineReader>,
    /// Whether the log shows every change of role, so that its last role is current.
    pub has_roles: bool,
    /// Whether the monitor polls values for invariants. At the end of the run, the controller then sends it frames until
    /// it replies with [`MonitorNotice::LastPollAnswered`].
    pub has_polls: bool,
}

impl LogObserver {
    /// Creates an observer without polls.
    pub fn new(facts: Vec<Fact>, reader: Option<LineReader>, has_roles: bool) -> LogObserver {
        LogObserver { facts, reader, has_roles, has_polls: false }
    }
}

//! Targets whose nodes are unmodified external programs.
//!
//! Each node has a *monitor*: a Duress process on the same host that polls the node's readiness and role and reports
//! them as JSON over the control channel. The controller reads the node's log itself, with a [`LogObserver`]. Client
//! hosts run [`duress_node_runtime::client_host`] with a target-specific client.

mod admin;
mod clients;
mod exits;
mod launch;
mod monitor;

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_core::history::Host;
use duress_core::plugin::Opts;

pub use self::admin::Administrator;
pub use self::clients::ClientLauncher;
pub use self::exits::ExitPolicy;
pub use self::launch::NodeLauncher;
pub use self::monitor::{LineReader, LogObserver, MonitorLauncher, MonitorNotice, MonitorReport};

/// The hosts of a run.
#[derive(Clone, Copy, Debug)]
pub struct HostAddresses<'a> {
    /// Every node with its address.
    pub nodes: &'a [(Host, Ipv4Addr)],
    /// The addresses of the client hosts.
    pub clients: &'a [Ipv4Addr],
}

/// A node's position in the cluster and its data directory.
#[derive(Clone, Copy, Debug)]
pub struct NodePlacement<'a> {
    /// All hosts, including this node's.
    pub hosts: HostAddresses<'a>,
    /// The node's index in `hosts.nodes`.
    pub node: usize,
    /// The data directory, which is subject to disk faults. Its parent belongs to the harness and contains the node's
    /// `log`.
    pub data: &'a Path,
    /// Whether the node's host starts its processes as root.
    pub is_root: bool,
    /// Whether the workload is the user's own commands, which expect a cluster that has started completely.
    pub runs_commands: bool,
}

/// The launch specification of a node and its monitor.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    /// The executable.
    pub program: PathBuf,
    /// The arguments after the program's name.
    pub args: Vec<OsString>,
    /// Added to the environment.
    pub env: Vec<(OsString, OsString)>,
    /// The working directory.
    pub working_dir: PathBuf,
    /// The node monitor's configuration.
    pub monitor: serde_json::Value,
    /// The signal that requests a graceful shutdown.
    pub stop: i32,
    /// The timeout for a graceful shutdown.
    pub stops_within: Duration,
    /// The configuration for [`NodeLauncher::contained`], if the node runs its image's entrypoint instead of `program`.
    pub contained: Option<serde_json::Value>,
}

/// Why an adapter failed. Each target has its own causes.
pub type AdapterError = Box<dyn std::error::Error + Send + Sync>;

/// A target whose nodes are programs.
pub trait ProgramAdapter:
    NodeLauncher + ExitPolicy + MonitorLauncher + ClientLauncher + Administrator + Send + Sync
{
    /// The time to live of DNS answers, if the nodes find each other through the harness's DNS.
    fn dns_ttl(&self, _options: &Opts) -> Option<Duration> {
        None
    }

    /// Whether the nodes and the clients can find a node that has a new address.
    fn allows_new_addresses(&self, options: &Opts) -> bool {
        self.dns_ttl(options).is_some()
    }

    /// Warnings about the configuration, one line each, to print before a run.
    fn warnings(&self, _options: &Opts) -> Vec<String> {
        Vec::new()
    }

    /// Further [warnings](Self::warnings) that apply to the backend with this name.
    fn backend_warnings(&self, _options: &Opts, _backend: &str) -> Vec<String> {
        Vec::new()
    }
}

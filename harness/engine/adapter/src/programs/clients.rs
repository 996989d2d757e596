//! The clients of nodes that are programs.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_core::plugin::{Opts, WorkloadScope};

use super::AdapterError;
use super::HostAddresses;

/// Configures and runs the client hosts.
pub trait ClientLauncher {
    /// The configuration of client hosts that run `workloads`. `hosts` has the nodes of all groups, and clients send
    /// their operations to the first `serving` of them.
    ///
    /// # Errors
    /// If the options do not describe a valid client.
    fn clients(
        &self,
        options: &Opts,
        hosts: &HostAddresses<'_>,
        serving: usize,
        workloads: &[WorkloadScope],
    ) -> Result<serde_json::Value, AdapterError>;

    /// Whether the adapter's processes on client hosts start as root, to change the routes and names there. They must give
    /// that up before they start a program of the user.
    fn configures_client_hosts(&self) -> bool {
        false
    }

    /// Whether an update is tried and read back before the workload.
    fn tests_client(&self, _options: &Opts) -> bool {
        false
    }

    /// How much longer than the client's timeout a read may take, because it follows pages.
    fn paging_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Runs the clients of a client host. Blocks until the control channel closes.
    ///
    /// # Errors
    /// If the clients cannot run.
    fn run_clients(&self, config: serde_json::Value, control: UnixStream) -> Result<(), AdapterError>;
}

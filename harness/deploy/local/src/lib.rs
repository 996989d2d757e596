//! The `local` backend: hosts are network namespaces on this machine, joined by the fabric, inside a *sandbox* that
//! needs no root and leaves nothing behind.
//!
//! The plugin is [`BACKEND`]. It works in these steps:
//!
//! 1. [`preflight()`] tests the required kernel features and reports missing ones.
//! 2. The outer process calls [`sandbox::enter`], which re-executes this program as the first process of new user,
//!    mount, PID, network, UTS and IPC namespaces.
//! 3. The inner process calls [`sandbox::prepare_inside`] before anything else.
//! 4. [`LocalCluster::new`] creates the hosts, their links and the prober. [`LocalCluster::spawn`] starts processes on them, and
//!    [`LocalProcess`] kills, pauses and measures those.
//!
//! A remote host has a proxy on the fabric ([`deploy_with_proxies`]) and is an [`AgentHost`] on its own machine. `duress-agent`
//! connects the two.
//!
//! This crate does not depend on targets, checkers or reports.

mod advice;
mod backend;
mod cluster;
mod error;
mod identity;
mod netlink;
mod orphans;
mod pidfd;
mod preflight;
pub mod sandbox;

pub use backend::containers::spawn_intercepted;
pub use backend::disks::{change_data, with_disk_of};
pub use backend::{BACKEND, DISKS, deploy_with_proxies};
pub use cluster::{
    AgentHost, ClosingSocket, EtcHosts, HostLauncher, HostNamespace, LocalCluster, LocalProcess, PeerHost,
    closing_sockets, cpu_time_self, is_proxy_address, limits, resolver_socket,
};
pub use duress_network::{PROBE_PORT, Tunnel, destination_address};
pub use error::DeployError;
pub use identity::{InvalidIdentity, ProcessIdentity, ProcessLiveness};
pub use orphans::{CONTROLLER_VARIABLE, OrphanedProcess, orphaned_processes};
pub use pidfd::PidFd;
pub use preflight::{Preflight, PreflightCheck, preflight};

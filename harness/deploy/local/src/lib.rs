//! The `local` backend: hosts are network namespaces on this machine, joined by the fabric, inside a *sandbox* that
//! needs no root and leaves nothing behind.
//!
//! The plugin is [`BACKEND`]. It works in these steps:
//!
//! 1. [`preflight()`] tests the required kernel features and reports missing ones.
//! 2. The outer process calls [`sandbox::enter`], which re-executes this program as the first process of new user,
//!    mount, PID, network, UTS and IPC namespaces.
//! 3. The inner process calls [`sandbox::prepare_inside`] before anything else.
//! 4. [`Local::new`] creates the hosts, their links and the prober. [`Local::spawn`] starts processes on them, and
//!    [`Process`] kills, pauses and measures those.
//!
//! A remote host has a proxy on the fabric ([`stand_ins`]) and is an [`Outpost`] on its own machine. `duress-agent`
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

pub use backend::disks::with_disk_of;
pub use backend::{BACKEND, DISKS, stand_ins};
pub use cluster::{HostNamespace, Local, Neighbour, Outpost, Process, cpu_time_self, is_stand_in};
pub use duress_network::{PROBE_PORT, Wire, receiver};
pub use error::DeployError;
pub use identity::{Identity, Life};
pub use orphans::{Leftover, MARK, leftovers};
pub use preflight::{Check, Preflight, preflight};

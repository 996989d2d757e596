//! The local back end: hosts are network namespaces on this machine, joined by the fabric, inside a
//! *sandbox* that needs no root and leaves nothing behind.
//!
//! As a plug it is [`BACKEND`], and everything goes through its traits. What is behind them:
//!
//! 1. [`preflight`] tries what the kernel must allow and says what is missing.
//! 2. The outer process calls [`sandbox::enter`], which runs this same program again as the first
//!    process of new user, mount, PID, network, UTS and IPC namespaces.
//! 3. The inside process calls [`sandbox::prepare_inside`] before anything else.
//! 4. [`Local::new`] makes the hosts, their links and the prober; [`Local::spawn`] starts
//!    processes in them, and [`Process`] kills, pauses and measures them.
//!
//! Hosts that are elsewhere have their place on the fabric here ([`stand_ins`]), and are made where they are as
//! [`Outpost`]s; what is in between is somebody else's.
//!
//! This crate knows nothing of what runs on the hosts, of checkers or of reports.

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

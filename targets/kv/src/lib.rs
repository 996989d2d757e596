//! The bundled cluster: one replicated key-value and lock service in three modes, as pure
//! machines.

use duress_adapter::{Kit, Machines};

/// The targets of this crate. What is meant by no name comes first.
pub static KITS: &[&'static dyn Kit] = &[
    &Machines::<paxos::Paxos>::new(),
    &Machines::<quorum::Quorum>::new(),
    &Machines::<primary_backup::PrimaryBackup>::new(),
];

pub mod api;
pub mod bugs;
pub mod config;
mod facts;
pub mod kit;
pub mod paxos;
pub mod primary_backup;
pub mod quorum;
pub mod store;

/// No cluster has more nodes.
pub const MOST_NODES: usize = 9;

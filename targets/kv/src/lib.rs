//! The bundled cluster: one replicated key-value and lock service in three modes, as pure
//! machines.

pub mod api;
pub mod bugs;
pub mod config;
mod observations;
pub mod paxos;
pub mod primary_backup;
pub mod quorum;
pub mod store;
pub mod target;

/// No cluster has more nodes.
pub const MOST_NODES: usize = 9;

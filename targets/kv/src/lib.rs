//! A replicated key-value and lock service, implemented as pure state machines in three modes: Multi-Paxos,
//! primary-backup and quorum.

pub mod api;
pub mod bugs;
pub mod config;
mod observations;
pub mod paxos;
mod pieces;
pub mod primary_backup;
pub mod quorum;
pub mod store;
pub mod target;

/// The maximum cluster size.
pub const MAX_NODES: usize = 9;

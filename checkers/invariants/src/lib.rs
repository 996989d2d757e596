//! Judgements that are no linearizability: what must be true of a history as a whole, told by one
//! definition each.
//!
//! Most are those that Jepsen's users know (sets, counters, queues, banks, …); the others say how
//! much weaker than one copy a target is: sessions, causality, sequential consistency, staleness.
//! Every module says its definition and where that is from. None of them guesses: what can't be
//! told is unknown.

mod bank;
mod builtin;
mod comments;
mod consensus;
mod consistency;
mod counters;
mod describe;
mod echo;
mod exceptions;
mod findings;
mod g2;
mod invariant;
pub mod kafka;
pub mod locks;
mod long_fork;
mod operations;
mod prefix_sums;
pub mod queues;
pub mod sets;
pub mod split_brain;
mod unique_ids;

pub use self::builtin::{all, named};

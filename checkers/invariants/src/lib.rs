//! Checkers for whole-history invariants and weak consistency models.
//!
//! Most follow Jepsen's checkers (sets, counters, queues, banks, …). The others check models weaker than
//! linearizability: session guarantees, causal and sequential consistency, and staleness. Each module gives its
//! definition and source. If the history is inconclusive, the verdict is unknown.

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
pub mod lost_writes;
pub mod observed;
mod operations;
mod prefix_sums;
pub mod queues;
pub mod sets;
pub mod split_brain;
mod unique_ids;

pub use self::builtin::{all, named};

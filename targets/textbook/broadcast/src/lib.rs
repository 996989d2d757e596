//! Active replication: every operation is broadcast, and each node applies the operations that it receives.
//!
//! Replicas stay identical under total-order broadcast (F. B. Schneider, "Implementing Fault-Tolerant Services Using
//! the State Machine Approach", 1990). This crate uses the fixed sequencer of X. Défago, A. Schiper and P. Urbán's
//! survey (2004), section 4.1. With only FIFO order per sender, replicas apply operations in different orders and
//! diverge permanently.

mod api;
mod machine;
mod target;

pub use api::{Request, Response};
pub use machine::{Broadcast, Config, Entry, Message, Tick};

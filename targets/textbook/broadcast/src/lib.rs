//! Active replication: every operation is sent to all nodes, and each carries out what it receives.
//!
//! All copies stay the same if all receive the same in the same order: total-order broadcast (F. B. Schneider,
//! "Implementing Fault-Tolerant Services Using the State Machine Approach", 1990). Here one node numbers everything, the
//! fixed sequencer of X. Défago, A. Schiper and P. Urbán's survey (2004), section 4.1. If each sender's messages only keep
//! their own order (FIFO), two copies carry out the same operations differently, and never find together again.

mod api;
mod machine;
mod target;

pub use api::{Request, Response};
pub use machine::{Broadcast, Config, Entry, Message, Tick};

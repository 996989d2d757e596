//! A failure detector: every node says again and again that it is there, and suspects whoever doesn't.
//!
//! T. D. Chandra and S. Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (1996), have two measures.
//! *Complete* is a detector by which everybody who is dead is suspected in the end: this one always is. *Accurate* is one by
//! which nobody else is: that takes messages and nodes that are never late. A long `timeout` makes fewer mistakes and finds out
//! later. One that `learns` gives whom it wronged more time, so that it makes a few mistakes and then no more, if lateness has
//! any bound.
//!
//! Clients ask it whom it suspects, as the workload `suspicions` does.

mod machine;
mod target;

pub use machine::{Config, Detector, Here, Tick};

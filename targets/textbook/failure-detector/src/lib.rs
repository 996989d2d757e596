//! A heartbeat failure detector: every node suspects the peers whose heartbeats time out.
//!
//! T. D. Chandra and S. Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (1996), define two
//! properties. *Completeness*, that every crashed node is eventually suspected, always holds here. *Accuracy*, that no
//! live node is suspected, requires timely messages and nodes. A longer `timeout` trades slower detection for fewer
//! false suspicions. With `learns`, each false suspicion increases that peer's timeout, so the detector is eventually
//! accurate if delays are bounded.
//!
//! The `suspicions` workload queries each node's suspects.

mod machine;
mod target;

pub use machine::{Config, Detector, Here, Tick};

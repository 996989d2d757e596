//! Workloads for the textbook systems. Each module has one generator and the checker of one property.
//!
//! The checkers know only the history, and compute the expected results themselves.

mod balance;
mod collections;
mod definition;
mod download;
mod events;
pub mod failure_detection;
mod findings;
mod jobs;
mod logical_clocks;
mod lookups;
mod objects;
mod payments;
mod purchases;
mod redundancy;
mod snapshots;
mod time;
mod updates;

use duress_workload_api::Workload;

/// The workloads of this crate. A target's default is the first one that it serves.
pub static WORKLOADS: &[&'static dyn Workload] = &[
    &lookups::WORKLOAD,
    &objects::WORKLOAD,
    &collections::WORKLOAD,
    &updates::WORKLOAD,
    &events::WORKLOAD,
    &download::WORKLOAD,
    &jobs::WORKLOAD,
    &payments::WORKLOAD,
    &purchases::WORKLOAD,
    &time::WORKLOAD,
    &logical_clocks::WORKLOAD,
    &snapshots::WORKLOAD,
];

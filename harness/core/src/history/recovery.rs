//! The facts that a run records about the target's health after all faults are healed.

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::history::TypedFact;

/// A kind of operation that had worked, and that the closing self-test could not show to work again.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct UnprovenOperation {
    /// The operation's name.
    pub function: SmolStr,
    /// The way in which its attempts ended.
    pub symptom: Symptom,
    /// The number of attempts.
    pub attempts: usize,
    /// For how long it was attempted.
    pub waited_ms: u64,
    /// The error of the last attempt.
    pub error: Option<SmolStr>,
    /// If it works through some nodes, their number, and the number of those that had served it side by side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<(usize, usize)>,
}

impl TypedFact for UnprovenOperation {
    const NAME: &'static str = "unproven-operation";
}

/// The result of the closing self-test for an [`UnprovenOperation`]. The most severe comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Symptom {
    /// A lock was not granted, although every lease had ended.
    NeverGranted,
    /// An operation that may change the target kept failing.
    UpdateFails,
    /// A read kept failing.
    ReadFails,
    /// Updates were acknowledged, and no read showed any of them.
    NoEffect,
    /// The target refused an operation whose meaning only the user knows. That is no outage.
    Declined,
    /// The generator did not produce the operation again. That is no outage.
    Untested,
}

/// Acknowledged work that was still taking effect when the final reads reached their time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Backlog {
    /// The number of updates that the first final reads missed.
    pub initial: u64,
    /// The number that the last ones missed.
    pub remaining: u64,
    /// The time between both.
    pub waited_ms: u64,
}

impl TypedFact for Backlog {
    const NAME: &'static str = "final-backlog";
}

/// The file system of the run directory was about to fill up, so writes may have failed without any fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LowDiskSpace {
    /// The space that was left.
    pub free_bytes: u64,
}

impl TypedFact for LowDiskSpace {
    const NAME: &'static str = "low-disk-space";
}

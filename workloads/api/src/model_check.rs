//! Workloads in miniature: what a model checker asks of a tiny cluster, one thing after the other, and
//! what judges the answers in every state.

use duress_checker_api::Judge;
use duress_core::history::{Op, Value};

/// A workload in miniature. Everything is about one thing: one register, one lock.
#[derive(Clone, Copy)]
pub struct Small {
    /// What can be asked, by name.
    pub names: &'static [&'static str],
    /// What the first client asks, and what the second one does.
    pub usual: [&'static str; 2],
    /// An operation: that of a name, as the so-manieth of all, for a client that was last given this
    /// (nothing at first).
    pub op: fn(&str, usize, &Value) -> Op,
    /// What must be true of the answers, in words.
    pub promise: &'static str,
    /// What is wrong if it isn't, in words that are followed by what clients saw.
    pub broken: &'static str,
    /// Tells whether it is. Operations are hours apart, so that a lease is no excuse.
    pub judge: &'static dyn Judge,
}

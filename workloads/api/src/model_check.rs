//! Minimal workloads for the model checker.

use duress_checker_api::Checker;
use duress_core::history::{Op, Value};

/// A workload that is small enough for model checking. It uses a single key.
#[derive(Clone, Copy)]
pub struct ModelWorkload {
    /// The names of its operations.
    pub names: &'static [&'static str],
    /// The default operations of the first and the second client.
    pub usual: [&'static str; 2],
    /// Builds an operation from its name, its index among all operations, and the client's latest result (initially
    /// nil).
    pub op: fn(&str, usize, &Value) -> Op,
    /// A description of the guarantee.
    pub promise: &'static str,
    /// The description of a violation. The clients' history is appended to it.
    pub broken: &'static str,
    /// The checker. Operations are timed hours apart, so every lease has expired by the next one.
    pub checker: &'static dyn Checker,
}

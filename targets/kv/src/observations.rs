//! Observations beyond role, term and digest that make counterexamples easier to follow.

use duress_core::history::Value;
use duress_target_api::{Effects, Machine, Observation};
use smol_str::SmolStr;

/// A node has started from a snapshot up to an index.
pub(crate) const STARTS: &str = "starts-from-snapshot";
/// A node has installed the leader's snapshot up to an index.
pub(crate) const TAKES_OVER: &str = "takes-over-snapshot";

/// A primary has removed an unresponsive or fenced backup from its active set.
pub(crate) const GOES_ON: &str = "goes-on-without";

/// Emits a named observation.
pub(crate) fn state<M: Machine>(what: &'static str, value: impl Into<Value>, effects: &mut Effects<M>) {
    effects.observe(Observation::Fact { what: SmolStr::new_static(what), value: value.into() });
}

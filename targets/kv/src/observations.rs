//! Observations beyond role, term and digest that make counterexamples easier to follow.

use duress_core::history::Value;
use duress_target_api::{Effects, Machine, Observation};
use smol_str::SmolStr;

/// A node has started from a snapshot up to an index.
pub(crate) const STARTED_FROM_SNAPSHOT: &str = "starts-from-snapshot";
/// A node has installed the leader's snapshot up to an index.
pub(crate) const INSTALLED_SNAPSHOT: &str = "takes-over-snapshot";
/// A node has entered an epoch with these members.
pub(crate) const MEMBERS: &str = "members";

/// A primary has removed an unresponsive or fenced backup from its active set.
pub(crate) const DROPPED_BACKUP: &str = "goes-on-without";

/// Emits a named observation.
pub(crate) fn emit<M: Machine>(name: &'static str, value: impl Into<Value>, effects: &mut Effects<M>) {
    effects.observe(Observation::Fact { what: SmolStr::new_static(name), value: value.into() });
}

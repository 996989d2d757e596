//! What nodes state of themselves beside role, term and digest: what a story would be hard to follow
//! without.

use duress_core::history::Value;
use duress_target_api::{Effects, Machine, Observation};
use smol_str::SmolStr;

/// A node has started from a snapshot up to an index.
pub(crate) const STARTS: &str = "starts-from-snapshot";
/// A node has put its leader's snapshot up to an index in the place of what it had.
pub(crate) const TAKES_OVER: &str = "takes-over-snapshot";

/// A primary answers without a backup from now on that has kept silent, or was shut off.
pub(crate) const GOES_ON: &str = "goes-on-without";

/// States one of these.
pub(crate) fn state<M: Machine>(what: &'static str, value: impl Into<Value>, effects: &mut Effects<M>) {
    effects.observe(Observation::Fact { what: SmolStr::new_static(what), value: value.into() });
}

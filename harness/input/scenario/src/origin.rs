//! The origin of a scenario, which decides how strictly it is validated.

/// Where a scenario's text comes from, which decides how it is validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A user wrote it, and it is about to run. Every rule applies.
    User,
    /// A run stored it, perhaps under the rules of an earlier version. Only keys, types and bounds are checked.
    Stored,
}

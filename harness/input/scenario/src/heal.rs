//! The order in which faults are healed.

/// The order of healing after the main phase. All faults are healed eventually.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Heal {
    /// Everything, at once.
    All,
    /// First a quorum drawn from the seed, which must serve while the other nodes are down or isolated; then the rest.
    Quorum,
}

impl Heal {
    /// All variants with their names.
    pub(crate) const ALL: &'static [(&'static str, Heal)] = &[("all", Heal::All), ("quorum", Heal::Quorum)];

    /// The name in scenarios: `all` or `quorum`.
    pub fn name(self) -> &'static str {
        match self {
            Heal::All => "all",
            Heal::Quorum => "quorum",
        }
    }
}

//! Fault coverage: which faults hit which roles in which cluster states.

use std::collections::BTreeMap;
use std::fmt;

/// A fault or other notable event, with its context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Situation {
    /// The event: `kill`, `partition`, `restart`, ….
    pub event: &'static str,
    /// The role of the affected node, such as `leader`, or `client` for a client host.
    pub role: &'static str,
    /// The cluster's state, such as `during an election`; for a restart, the state of the log.
    pub context: &'static str,
}

impl fmt::Display for Situation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} {}", self.event, self.role, self.context)
    }
}

/// The number of occurrences of each situation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    counts: BTreeMap<Situation, u64>,
}

impl Coverage {
    /// Counts one occurrence.
    pub fn count(&mut self, event: &'static str, role: &'static str, context: &'static str) {
        *self.counts.entry(Situation { event, role, context }).or_default() += 1;
    }

    /// Adds another run's counts.
    pub fn add(&mut self, other: &Coverage) {
        for (situation, count) in &other.counts {
            *self.counts.entry(*situation).or_default() += count;
        }
    }

    /// The count of each situation that occurred.
    pub fn counts(&self) -> &BTreeMap<Situation, u64> {
        &self.counts
    }

    /// The counts keyed by description, such as `kill: leader during an election`.
    pub fn named(&self) -> BTreeMap<String, u64> {
        self.counts.iter().map(|(situation, count)| (situation.to_string(), *count)).collect()
    }
}

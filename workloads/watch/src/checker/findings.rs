//! The anomalies and counts that a check accumulates.

use std::collections::BTreeMap;

/// A kind of violation. Earlier kinds can cause later ones, so the report leads with the earliest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Anomaly {
    /// The value was not written, or its write failed.
    Unexpected,
    Duplicated,
    /// Subscribers disagree about a revision.
    Conflicting,
    Reordered,
    Lost,
}

impl Anomaly {
    /// The name of its metric.
    pub(super) fn name(self) -> &'static str {
        match self {
            Anomaly::Unexpected => "unexpected",
            Anomaly::Duplicated => "duplicated",
            Anomaly::Conflicting => "conflicting",
            Anomaly::Reordered => "reordered",
            Anomaly::Lost => "lost",
        }
    }
}

/// The number of anomalies of one kind, and the first example.
pub(super) struct Occurrences {
    pub(super) count: usize,
    pub(super) example: String,
    /// The operations that show the example.
    pub(super) operations: Vec<usize>,
}

/// The result of a check. The counts are of pairs of a change and a subscriber.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) anomalies: BTreeMap<Anomaly, Occurrences>,
    pub(super) delivered: usize,
    /// The part of `delivered` that was written in the final phase.
    pub(super) markers: usize,
    /// Not delivered, but possibly inside a permitted gap.
    pub(super) skipped: usize,
    /// Not delivered, but neither was any later change.
    pub(super) pending: usize,
}

impl Findings {
    pub(super) fn add(&mut self, anomaly: Anomaly, operations: &[usize], example: std::fmt::Arguments<'_>) {
        let first = || Occurrences { count: 0, example: example.to_string(), operations: operations.to_vec() };
        self.anomalies.entry(anomaly).or_insert_with(first).count += 1;
    }
}

//! The failures that a target survives only one at a time.

use std::time::Duration;

use super::duration;

/// Faults on a single node that a target tolerates if they are short enough and far enough apart.
///
/// A [synchronous](super::TargetFacts::synchronous) target gets these faults by default, and no others. Any other
/// target keeps the default plan, and hunts add these faults to their varied runs. The plan's faults can delay a
/// repair without limit, so such a run loses at most one disk.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tolerance {
    /// The kinds of host faults by their names in scenarios, each with its longest duration. A scenario is refused if
    /// a kind is unknown, affects links, or needs an operation that the target lacks.
    pub faults: Vec<(&'static str, Duration)>,
    /// The time that the target needs between the end of one fault and the start of the next.
    pub recovery: Duration,
    /// Whether faults may also hit the nodes that serve no clients.
    pub includes_helpers: bool,
}

impl Tolerance {
    /// Faults on the nodes that serve clients.
    pub fn new(faults: impl IntoIterator<Item = (&'static str, Duration)>, recovery: Duration) -> Tolerance {
        Tolerance { faults: faults.into_iter().collect(), recovery, includes_helpers: false }
    }

    /// Lets the faults hit any node.
    pub fn including_helpers(self) -> Tolerance {
        Tolerance { includes_helpers: true, ..self }
    }

    /// The number and the spacing of the failures, as a part of [`assumes`](super::TargetFacts::assumes).
    pub fn assumption(&self) -> String {
        format!(
            "one node fails at a time, at least {} after the previous failure ended",
            duration::format(self.recovery)
        )
    }
}

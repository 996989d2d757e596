//! How much of its input a checker examined. A `valid` verdict covers only that much.
//!
//! Coverage is stored among a report's metrics, as `coverage.NAME.examined` and `coverage.NAME.total`, so that
//! stored results and JSON output keep their shape.

use std::fmt;

use smol_str::format_smolstr;

use crate::report::{Report, Verdict};

/// The measure of checkers that examine the operations of a history.
pub const OPERATIONS: &str = "operations checked";

/// One measure of coverage, such as "80 of 100 keys read back".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// The unit and what was done with it, in lower case: "keys read back".
    pub label: String,
    /// The number examined. Invariant: `examined <= total`.
    pub examined: usize,
    /// The total number.
    pub total: usize,
}

impl Coverage {
    /// Whether everything was examined.
    pub fn is_complete(&self) -> bool {
        self.examined == self.total
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} {}", self.examined, self.total, self.label)
    }
}

impl Report {
    /// Records that the checker examined `examined` of `total` items. `label` completes the phrase "80 of 100 ...", for
    /// example "keys read back". A second call with the same `label` replaces the first.
    pub fn cover(&mut self, label: &str, examined: usize, total: usize) {
        let name = label.replace(' ', "_");
        self.set_metric(format_smolstr!("coverage.{name}.examined"), examined.min(total) as f64);
        self.set_metric(format_smolstr!("coverage.{name}.total"), total as f64);
    }

    /// Records the coverage of a checker that either decides all of `total` operations or reaches no verdict.
    /// Keeps a more precise count that the checker has already recorded.
    pub fn cover_operations(&mut self, total: usize) {
        if !self.figures.contains_key("coverage.operations_checked.total") {
            self.cover(OPERATIONS, if self.verdict == Verdict::Unknown { 0 } else { total }, total);
        }
    }

    /// Everything that [`cover`](Report::cover) recorded, in alphabetical order.
    pub fn coverage(&self) -> Vec<Coverage> {
        let measure = |(key, examined): (&smol_str::SmolStr, &f64)| {
            let name = key.strip_prefix("coverage.")?.strip_suffix(".examined")?;
            let total = self.figures.get(&format_smolstr!("coverage.{name}.total"))?;
            Some(Coverage { label: name.replace('_', " "), examined: *examined as usize, total: *total as usize })
        };
        self.figures.iter().filter_map(measure).collect()
    }
}

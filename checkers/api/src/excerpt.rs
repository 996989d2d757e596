//! Verdicts on excerpts of longer histories.

use crate::report::Report;

/// Downgrades a violation to `unknown`, because the `unseen` operations outside the excerpt could explain it.
pub fn withhold(violation: Report, unseen: &str) -> Report {
    let summary = format!(
        "The excerpt is valid only with {unseen} that began before it and went unrecorded. Otherwise: {}",
        violation.summary
    );
    violation.withheld(summary)
}

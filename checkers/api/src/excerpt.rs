//! Verdicts on excerpts of longer histories.

use crate::evidence::Examination;
use crate::report::Report;

/// Downgrades a violation to `unknown`, because the `unseen` operations outside the excerpt could explain it.
pub fn withhold(violation: Examination, unseen: &str) -> Examination {
    let summary = format!(
        "The excerpt is valid only with {unseen} that began before it and went unrecorded. Otherwise: {}",
        violation.summary
    );
    violation.withheld(summary)
}

/// [`withhold`] for a plain report.
pub fn downgrade_to_unknown(report: Report, unseen: &str) -> Report {
    withhold(Examination::new(report), unseen).into_report()
}

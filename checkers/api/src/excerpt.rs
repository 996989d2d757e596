//! Verdicts on excerpts of longer histories.

use crate::report::{Class, Report};

/// Downgrades a violation to `unknown`, because the `unseen` operations outside the excerpt could explain it.
pub fn downgrade_to_unknown(report: Report, unseen: &str) -> Report {
    let summary =
        format!("It takes {unseen} in progress when the excerpt began and not in it. Otherwise: {}", report.summary);
    let unknown = Report::unknown(&report.checker, Class::Inconclusive, summary);
    Report { explanation: report.explanation, figures: report.figures, ..unknown }
}

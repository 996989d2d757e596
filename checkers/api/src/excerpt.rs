//! Verdicts on excerpts of longer histories.

use crate::report::{Class, Report};

/// Downgrades a violation to `unknown`, because the `unseen` operations outside the excerpt could explain it.
pub fn downgrade_to_unknown(report: Report, unseen: &str) -> Report {
    let summary = format!(
        "The excerpt is valid only with {unseen} that began before it and went unrecorded. Otherwise: {}",
        report.summary
    );
    let unknown = Report::unknown(&report.checker, Class::Inconclusive, summary);
    Report { explanation: report.explanation, figures: report.figures, ..unknown }
}

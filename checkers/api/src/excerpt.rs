//! Verdicts on excerpts of longer histories.

use crate::report::{Class, Report};

/// What is wrong with an excerpt, as a doubt: these operations, which are not in it, may explain it.
pub fn doubt(report: Report, unseen: &str) -> Report {
    let summary =
        format!("It takes {unseen} in progress when the excerpt began and not in it. Otherwise: {}", report.summary);
    let unknown = Report::unknown(&report.checker, Class::Inconclusive, summary);
    Report { explanation: report.explanation, figures: report.figures, ..unknown }
}

//! Combines the reports of several inferred models into one.

use duress_catalog::detect::ModelInference;
use duress_catalog::models;
use duress_checker_api::{Class, Report, Verdict};

use crate::ModelCheck;

/// Returns the verdict that all models agree on, or an unknown report that lists their verdicts.
pub(crate) fn combine(guess: &ModelInference, mut reports: Vec<(Report, ModelCheck)>) -> (Report, ModelCheck) {
    let inconclusive = |reason: &str| {
        let model_check = ModelCheck { model: "none".into(), guess: Some(reason.into()), elapsed: Default::default() };
        (Report::unknown("history", Class::Inconclusive, format!("Nothing to check: {reason}.")), model_check)
    };
    if reports.is_empty() {
        return inconclusive(if guess.write_only {
            "the history has no successful read or removal"
        } else {
            "the history has no client operations"
        });
    }
    // Only the models that support the most operations fit the history.
    let supported = |report: &Report| report.supported_operations.unwrap_or(usize::MAX);
    let most = reports.iter().map(|(report, _)| supported(report)).max();
    reports.retain(|(report, _)| Some(supported(report)) == most);
    let verdicts = || reports.iter().map(|(report, _)| report.verdict);
    let invalid = verdicts().filter(|verdict| *verdict == Verdict::Invalid).count();
    // A model that exhausted its budget might still have found a violation.
    if let (0, Some(at)) = (invalid, reports.iter().position(|(report, _)| report.gave_up())) {
        return reports.swap_remove(at);
    }
    if invalid == 0 || invalid == reports.len() {
        // A definite verdict takes precedence over an unknown one.
        let at = verdicts().position(|verdict| verdict != Verdict::Unknown).unwrap_or(0);
        return reports.swap_remove(at);
    }
    let descriptions = reports.iter().map(|(report, _)| format!("{} reports {}", report.checker, report.verdict));
    let descriptions: Vec<String> = descriptions.collect();
    let choices: Vec<String> = reports.iter().map(|(report, _)| format!("--model {}", report.checker)).collect();
    let summary = format!(
        "The verdict depends on the model: {}. Choose one with {}.",
        descriptions.join(", "),
        choices.join(" or ")
    );
    let mut report = Report::unknown("history", Class::Inconclusive, summary);
    for (one, _) in &reports {
        let description = models::named(&one.checker).map_or("", |model| model.about());
        report.explanation.push(format!("{} ({description}) reports {}: {}", one.checker, one.verdict, one.summary));
    }
    let model_check = ModelCheck {
        model: reports.iter().map(|(report, _)| report.checker.as_str()).collect::<Vec<_>>().join(" or "),
        guess: Some(guess.reason.clone()),
        elapsed: reports.iter().map(|(_, model_check)| model_check.elapsed).sum(),
    };
    (report, model_check)
}

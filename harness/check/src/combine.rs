//! Combines the reports of several inferred models into one.

use duress_catalog::models;
use duress_checker_api::{Class, Report, Verdict};
use duress_detect::Guess;

use crate::ModelCheck;

/// Returns the verdict that all models agree on, or an unknown report that lists their verdicts.
pub(crate) fn combine(guess: &Guess, mut judged: Vec<(Report, ModelCheck)>) -> (Report, ModelCheck) {
    let nothing = |why: &str| {
        let judgement = ModelCheck { model: "none".into(), guess: Some(why.into()), took: Default::default() };
        (Report::unknown("history", Class::Inconclusive, format!("{}: nothing to judge.", capital(why))), judgement)
    };
    if judged.is_empty() {
        return nothing(if guess.silent {
            "nothing was read or taken out"
        } else {
            "there is no operation of a client"
        });
    }
    if judged.iter().any(|(report, _)| !report.is_unfit()) {
        judged.retain(|(report, _)| !report.is_unfit());
    }
    let verdicts = || judged.iter().map(|(report, _)| report.verdict);
    let invalid = verdicts().filter(|verdict| *verdict == Verdict::Invalid).count();
    // A model that exhausted its budget might still have found a violation.
    if let (0, Some(at)) = (invalid, judged.iter().position(|(report, _)| report.gave_up())) {
        return judged.swap_remove(at);
    }
    if invalid == 0 || invalid == judged.len() {
        // A definite verdict takes precedence over an unknown one.
        let at = verdicts().position(|verdict| verdict != Verdict::Unknown).unwrap_or(0);
        return judged.swap_remove(at);
    }
    let says = judged.iter().map(|(report, _)| format!("{} says {}", report.checker, report.verdict));
    let says: Vec<String> = says.collect();
    let choices: Vec<String> = judged.iter().map(|(report, _)| format!("--model {}", report.checker)).collect();
    let summary = format!("It depends on what this is: {}. Choose by {}.", says.join(", "), choices.join(" or "));
    let mut report = Report::unknown("history", Class::Inconclusive, summary);
    for (one, _) in &judged {
        let about = models::named(&one.checker).map_or("", |model| model.about());
        report.explanation.push(format!("{} ({about}) says {}: {}", one.checker, one.verdict, one.summary));
    }
    let judgement = ModelCheck {
        model: judged.iter().map(|(report, _)| report.checker.as_str()).collect::<Vec<_>>().join(" or "),
        guess: Some(guess.why.clone()),
        took: judged.iter().map(|(_, judgement)| judgement.took).sum(),
    };
    (report, judgement)
}

fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or(String::new(), |first| first.to_uppercase().chain(chars).collect())
}

//! Masks credentials in a decision. Every summary, finding and report of a run is made from the result.

use std::collections::BTreeMap;

use duress_checker_api::Decision;
use duress_scenario::{KnownFinding, Scenario};
use duress_secrets::Mask;

/// Masks the texts that may quote a program.
pub(crate) fn masked(mut decision: Decision, mask: &Mask) -> Decision {
    mask_signatures(&mut decision, mask);
    let mut sentences = Vec::from_iter(&mut decision.caveats);
    for report in &mut decision.results.reports {
        sentences.push(&mut report.summary);
        sentences.extend(&mut report.explanation);
        sentences.extend(report.tables.iter_mut().flat_map(|table| &mut table.rows).flatten());
    }
    for unmet in &mut decision.unmet {
        sentences.push(&mut unmet.reason);
    }
    for violation in &mut decision.violations {
        sentences.push(&mut violation.summary);
        sentences.extend(violation.summaries.values_mut());
    }
    for sentence in sentences {
        mask.rewrite(sentence);
    }
    decision
}

/// Masks the signatures of a decision whose sentences are not masked yet.
fn mask_signatures(decision: &mut Decision, mask: &Mask) {
    let mut replacements = BTreeMap::new();
    for violation in &decision.violations {
        let mut sentences = vec![violation.summary.as_str()];
        sentences.extend(violation.summaries.values().map(String::as_str));
        if let Some(report) = decision.results.reports.get(violation.report) {
            sentences.extend(report.explanation.iter().map(String::as_str));
        }
        for signature in violation.signatures() {
            replacements.insert(signature.to_owned(), mask.signature(signature, &sentences));
        }
    }
    let replace = |signature: &str| replacements.get(signature).cloned().unwrap_or_else(|| mask.identifier(signature));
    for violation in &mut decision.violations {
        let summaries = std::mem::take(&mut violation.summaries);
        violation.summaries = summaries.into_iter().map(|(signature, text)| (replace(&signature), text)).collect();
        for signature in std::iter::once(&mut violation.signature).chain(&mut violation.other_signatures) {
            *signature = replace(signature);
        }
    }
    for link in &mut decision.links {
        link.cause.1 = replace(&link.cause.1);
        link.consequence.1 = replace(&link.consequence.1);
    }
}

/// A scenario's known findings, masked like the signatures that they are compared with.
pub fn known_findings(scenario: &Scenario) -> Vec<KnownFinding> {
    let mut known = scenario.limits.known_findings.clone();
    if !known.is_empty() {
        let mask = scenario.mask();
        for signature in known.iter_mut().filter_map(|entry| entry.signature.as_mut()) {
            *signature = mask.identifier(signature);
        }
    }
    known
}

//! Masks credentials in a decision. Every summary, finding and report of a run is made from the result.

use duress_checker_api::Decision;
use duress_scenario::{KnownFinding, Scenario};
use duress_secrets::Mask;

/// Masks the texts that may quote a program.
pub(crate) fn masked(mut decision: Decision, mask: &Mask) -> Decision {
    let (mut sentences, mut signatures) = (Vec::from_iter(&mut decision.caveats), Vec::new());
    for report in &mut decision.results.reports {
        sentences.push(&mut report.summary);
        sentences.extend(&mut report.explanation);
        sentences.extend(report.tables.iter_mut().flat_map(|table| &mut table.rows).flatten());
    }
    for unmet in &mut decision.unmet {
        sentences.push(&mut unmet.reason);
    }
    for violation in &mut decision.violations {
        for (signature, summary) in std::mem::take(&mut violation.summaries) {
            violation.summaries.insert(mask.identifier(&signature), mask.text(&summary).0);
        }
        sentences.push(&mut violation.summary);
        signatures.push(&mut violation.signature);
        signatures.extend(&mut violation.other_signatures);
    }
    for link in &mut decision.links {
        signatures.extend([&mut link.cause.1, &mut link.consequence.1]);
    }
    for sentence in sentences {
        mask.rewrite(sentence);
    }
    for signature in signatures {
        *signature = mask.identifier(signature);
    }
    decision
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

//! Turns the violations of a run into incidents: one for each cause, with its consequences.

use duress_checker_api::Decision;
use duress_checker_api::evidence::CausalLink;
use duress_health::{antithesis, commands, crashes, log_patterns};
use duress_hunt::{FailedCheck, Property};
use duress_scenario::{KnownFinding, Scenario};

use crate::Engine;
use crate::assemble::{self, Scope};

/// The checkers for which each signature is another failure. Their explanations begin with one line for each.
const SEPARATE_FAILURES: [&str; 4] = [log_patterns::NAME, antithesis::NAME, commands::NAME, crashes::NAME];
/// The checkers that examine the same reads of the same set.
const SET_CHECKERS: [&str; 3] = ["set-full", "set-replicas", "set-final"];

/// The incidents of a run. Each distinct crash or assertion is one of its own, so that none hides another.
pub fn failed_checks(decision: &Decision) -> Vec<FailedCheck> {
    let mut failed = Vec::new();
    for violation in &decision.violations {
        let check = FailedCheck::from(violation);
        if !SEPARATE_FAILURES.contains(&check.checker.as_str()) {
            failed.push(check);
            continue;
        }
        let summaries = [&check.summary].into_iter().chain(&decision.results.reports[violation.report].explanation);
        for (signature, summary) in violation.signatures().zip(summaries) {
            failed.push(FailedCheck { signatures: vec![signature.into()], summary: summary.clone(), ..check.clone() });
        }
    }
    let links = [repeated_anomalies(&failed), decision.links.clone()].concat();
    FailedCheck::group(failed, &links)
}

/// Links each check of a set to an earlier one that reports all of its anomalies too.
fn repeated_anomalies(failed: &[FailedCheck]) -> Vec<CausalLink> {
    let mut checks = failed.iter().filter(|check| SET_CHECKERS.contains(&check.checker.as_str()));
    let Some(first) = checks.next() else { return Vec::new() };
    let mut links = Vec::new();
    for later in checks {
        if later.signatures.iter().all(|signature| first.signatures.contains(signature)) {
            let signature = later.anomaly().signature;
            links.push(CausalLink::new((&first.checker, &signature), (&later.checker, &signature)));
        }
    }
    links
}

/// A warning for each entry of `known_findings` that hides too much or can never match.
pub fn known_finding_warnings(engine: &Engine, scenario: &Scenario) -> Vec<String> {
    let mut warnings = Vec::new();
    for KnownFinding { property, signature, .. } in &scenario.limits.known_findings {
        let exists = !matches!(Property::from_name(property), Property::Checker(_))
            || SEPARATE_FAILURES.contains(&property.as_str())
            || assemble::examiner(engine, scenario, Scope::AsWritten).names().any(|name| name == property);
        let name = &scenario.name;
        let property = property.escape_debug();
        if !exists {
            warnings.push(format!(
                "warning: known_findings: no checker of {name} is called `{property}`, so that entry matches nothing"
            ));
        } else if signature.is_none() {
            warnings.push(format!(
                "warning: known_findings: the entry for `{property}` has no `signature`, so it also hides any worse \
                 violation of that property. A finding shows its signature in parentheses"
            ));
        }
    }
    warnings
}

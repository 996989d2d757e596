//! Keeps a run that has skipped rounds from being valid.

use duress_checker_api::Report;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Decision, Obligation, RunView};
use duress_core::history::{EventKind, Phase, Value};
use duress_lifecycle::LAST_ROUND_FACT;
use duress_scenario::Scenario;

use super::failed_checks;

/// Whether a decision has a violation that is not among the scenario's known findings. Only such a one may end a run early.
pub(super) fn has_new_violation(decision: &Decision, scenario: &Scenario) -> bool {
    let mut failed = failed_checks(decision);
    duress_hunt::remove_known(&scenario.limits.known_findings, &mut failed);
    !failed.is_empty()
}

/// A failure between two rounds ends a run, whose last phases then report it. If they find nothing, the target has recovered
/// too late, and the remaining rounds are untested.
pub(super) fn require_all(decision: Decision, run: &RunView<'_>, scenario: &Scenario) -> Decision {
    let planned = scenario.rounds().count();
    let mut begun = 0;
    let mut reason = String::new();
    for event in run.events {
        match &event.kind {
            EventKind::Phase { phase: Phase::Main } => begun += 1,
            EventKind::Fact(fact) if fact.what == LAST_ROUND_FACT => {
                if let Value::Text(text) = &fact.value {
                    reason = format!(", because {text}");
                }
            }
            _ => {}
        }
    }
    let has_other_cause =
        decision.unmet.iter().any(|unmet| matches!(unmet.obligation, Obligation::Complete | Obligation::Recovery));
    if planned == 1 || begun >= planned || has_other_cause || has_new_violation(&decision, scenario) {
        return decision;
    }
    let shortfall = format!("The run ended after round {begun} of {planned}{reason}.");
    decision.with(Report::silent("rounds").with(Evidence::new(Obligation::Complete, Some(shortfall))))
}

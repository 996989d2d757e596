//! Keeps a run that has skipped rounds from being valid.

use duress_checker_api::evidence::{Evidence, Examination};
use duress_checker_api::{Decision, Obligation, RunView, Verdict};
use duress_core::history::{EventKind, Phase, Value};
use duress_lifecycle::LAST_ROUND_FACT;

/// A failure between two rounds ends a run, whose last phases then report it. If they find nothing, the target has recovered
/// too late, and the remaining rounds are untested.
pub(super) fn require_all(decision: Decision, run: &RunView<'_>, planned: usize) -> Decision {
    let (mut begun, mut reason) = (0, String::new());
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
    if planned == 1 || begun >= planned || has_other_cause || decision.results.verdict == Verdict::Invalid {
        return decision;
    }
    let shortfall = format!("The run ended after round {begun} of {planned}{reason}.");
    decision.with(Examination::silent("rounds").with(Evidence::new(Obligation::Complete, Some(shortfall))))
}

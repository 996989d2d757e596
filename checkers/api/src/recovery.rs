//! Reads what the end of a run has shown about the target's health: the closing self-test, and any backlog.

use std::time::Duration;

use duress_core::history::recovery::{Backlog, Symptom, UnprovenOperation};
use duress_core::history::{Event, Outcome, TypedFact};

use crate::anomaly::AnomalyKind;
use crate::evidence::{CausalLink, Violation};
use crate::report::Report;
use crate::text;
use crate::verdict::Verdict;

/// The signature of a target that acknowledges updates and does not carry them out.
const NO_EFFECT: &str = "updates have no effect";
/// A quoted error is cut after this many characters.
const MAX_ERROR_CHARS: usize = 200;

/// A kind of operation that does not work any more.
pub struct Outage {
    /// The symptom. It names no function, because one cause often stops several, in any order.
    pub signature: &'static str,
    /// The outage in a sentence or two.
    pub summary: String,
}

/// The most severe failure of the closing self-test, if it has any.
pub fn outage(events: &[Event]) -> Option<Outage> {
    let (_, worst) = UnprovenOperation::all(events).into_iter().min_by_key(|(_, one)| one.symptom)?;
    let UnprovenOperation { function, symptom, attempts, waited_ms, error, nodes } = worst;
    let (signature, problem) = match symptom {
        Symptom::NeverGranted => ("a lock is never granted", "never got the lock again"),
        Symptom::UpdateFails => ("updates fail", "never succeeded again"),
        Symptom::ReadFails => ("reads fail", "never succeeded again"),
        Symptom::NoEffect => (NO_EFFECT, "was acknowledged and never took effect"),
        Symptom::Declined | Symptom::Untested => return None,
    };
    let (signature, problem) = match nodes {
        Some((now, before)) => {
            ("fewer nodes serve", format!("works through only {now} of the {before} nodes that served it"))
        }
        None => (signature, problem.to_owned()),
    };
    let attempts = text::count(attempts, "attempt");
    let waited = text::span(Duration::from_millis(waited_ms));
    let mut summary = format!("All faults were healed, but `{function}` {problem}: {attempts} in {waited}.");
    if let Some(error) = error {
        summary += &format!(" The last error was `{:.MAX_ERROR_CHARS$}`.", error.trim());
    }
    Some(Outage { signature, summary: summary.replace(char::is_control, " ") })
}

/// A sentence for each kind of operation about which the closing self-test says nothing.
pub(crate) fn caveats(events: &[Event]) -> Vec<String> {
    let mut caveats = Vec::new();
    for (_, UnprovenOperation { function, symptom, .. }) in UnprovenOperation::all(events) {
        let function = function.replace(char::is_control, " ");
        match symptom {
            Symptom::Declined => caveats.push(format!("After the faults, the target refused every `{function}`.")),
            Symptom::Untested => caveats.push(format!("`{function}` was not tested again after the faults.")),
            _ => {}
        }
    }
    caveats
}

/// Updates without an effect only repeat the finding of a checker that has seen updates get lost.
pub(crate) fn link_to_loss(outage: (&str, &str), violations: &[Violation]) -> Option<CausalLink> {
    if outage.1 != NO_EFFECT {
        return None;
    }
    for loss in [AnomalyKind::Lost, AnomalyKind::WRONG_STATE].map(|kind| kind.signature()) {
        if let Some(violation) = violations.iter().find(|one| one.signatures().any(|signature| signature == loss)) {
            return Some(CausalLink::new((&violation.checker, &loss), outage));
        }
    }
    None
}

/// Describes the work that was still draining at the end of the run, if there was any.
pub(crate) fn backlog(events: &[Event]) -> Option<String> {
    let (_, Backlog { initial, remaining, waited_ms }) = Backlog::all(events).pop()?;
    let waited = Duration::from_millis(waited_ms.max(1));
    let rate = initial.saturating_sub(remaining).max(1) as f64 / waited.as_secs_f64();
    Some(format!(
        "The target was still working off its backlog after {}, at {rate:.2} updates per second. The remaining \
         {remaining} would take another {:.0} s.",
        text::span(waited),
        remaining as f64 / rate
    ))
}

/// Withdraws the anomalies that a backlog explains. Work that is still making progress is late, not lost.
pub fn allow_for_backlog(examination: Report, events: &[Event]) -> Report {
    if examination.verdict != Verdict::Invalid {
        return examination;
    }
    let late = [AnomalyKind::Lost, AnomalyKind::Stale, AnomalyKind::WRONG_STATE, AnomalyKind::named("stuck")];
    match backlog(events) {
        Some(summary) => examination.without_kinds(&late, summary),
        None => examination,
    }
}

/// Whether the target served an operation. It did so even if the client could not join its pages into one list.
pub fn was_served(outcome: Outcome, error: Option<&str>) -> bool {
    outcome == Outcome::Ok || error.and_then(|error| error.split(':').next()) == Some("incomplete")
}

/// Whether a working service declines a request with this error.
pub fn is_refusal(error: &str) -> bool {
    matches!(error, "cas-mismatch" | "lock-held" | "not-holder" | "not-done" | "conflict" | "empty")
}

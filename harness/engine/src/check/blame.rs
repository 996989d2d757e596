//! Keeps mistakes in the set-up and failures of the machine from being blamed on the target.

use duress_checker_api::recovery::was_served;
use duress_checker_api::{Class, Decision, Obligation, Results, RunView, Verdict};
use duress_core::history::recovery::LowDiskSpace;
use duress_core::history::{Outcome, Phase, TypedFact};
use duress_fault::Kind;
use duress_health::{antithesis, commands, crashes, log_patterns};

/// The checkers that report that a program has failed, whatever the reason.
const FAILURES: [&str; 4] = [crashes::NAME, log_patterns::NAME, antithesis::NAME, commands::NAME];

/// Withdraws the crashes and outages of a run that never began its workload, or whose own disk was full.
pub(super) fn assign(decision: Decision, run: &RunView<'_>) -> Decision {
    if let Some((_, LowDiskSpace { free_bytes })) = LowDiskSpace::all(run.events).first() {
        let reason = format!(
            "The disk of the run directory had only {} MiB left, so writes may have failed. Free some space, or choose \
             another directory with --runs-dir.",
            free_bytes >> 20
        );
        return decision.blame_infrastructure(&FAILURES, &reason);
    }
    let has_faults = run.faults.iter().any(|fault| fault.is_injected() && Kind::named(&fault.kind).is_some());
    let has_crashed = decision.violations.iter().any(|violation| FAILURES.contains(&violation.checker.as_str()));
    if has_crashed && !has_faults && run.phase_start(Phase::Main).is_none() {
        return decision.blame_infrastructure(&FAILURES, "The target never served, so its set-up is wrong.");
    }
    blame_pages(decision, run)
}

/// A target that has recovered is not unavailable merely because the pages of its final read never end.
fn blame_pages(mut decision: Decision, run: &RunView<'_>) -> Decision {
    let has_recovered = decision.unmet.iter().all(|unmet| unmet.obligation != Obligation::Recovery);
    if decision.results.class != Some(Class::Unavailable)
        || decision.results.verdict != Verdict::Unknown
        || !has_recovered
    {
        return decision;
    }
    let Some(error) = incomplete_final_read(run) else { return decision };
    let cause = format!(" The target answered, but the read ended with {error:?}.");
    let mut reports = std::mem::take(&mut decision.results.reports);
    for report in reports.iter_mut().filter(|report| report.class == Some(Class::Unavailable)) {
        report.class = Some(Class::Inconclusive);
        report.summary += &cause;
    }
    for unmet in decision.unmet.iter_mut().filter(|unmet| unmet.class == Class::Unavailable) {
        unmet.class = Class::Inconclusive;
        unmet.reason += &cause;
        unmet.remedy =
            "Check `pages` in the client's `read`, and the link that the server puts on its last page.".into();
    }
    decision.results = Results::from_reports(reports);
    decision
}

/// The error of a final read whose pages the target served, and the client could not join.
fn incomplete_final_read(run: &RunView<'_>) -> Option<String> {
    let (.., start) = run.phases.iter().find(|(phase, ..)| *phase == Phase::Final)?;
    for index in run.invoked_before(*start)..run.operation_count() {
        let operation = run.operation(index);
        let error = operation.error_name().map(|error| error.to_string());
        if operation.outcome != Outcome::Ok && was_served(operation.outcome, error.as_deref()) {
            return error;
        }
    }
    None
}

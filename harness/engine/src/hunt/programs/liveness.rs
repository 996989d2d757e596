//! Collects the evidence that a simulated cluster failed to recover through its own fault.

use duress_checker_api::evidence::{CausalLink, Evidence};
use duress_checker_api::text::{between, without_numbers};
use duress_checker_api::{Obligation, Report, Run};
use duress_core::history::{Event, EventKind, Host, Outcome, Phase};
use duress_fault::Kind;
use duress_health::liveness::{self, Diagnosis};
use duress_health::{crashes, log_patterns};
use duress_hunt::Property;
use duress_scenario::Scenario;

use crate::real::BatchRun;
use crate::{RunDir, node_logs, program_sim};

/// The outage in a simulated run, if it has one. `control` runs the same scenario without faults, and is
/// called only if the run alone cannot tell.
pub(super) fn examine(
    run: &BatchRun,
    history: &Run<'_>,
    scenario: &Scenario,
    control: &dyn Fn() -> BatchRun,
) -> Option<Report> {
    let directory = run.directory.as_ref()?;
    let checked = run.outcome.as_ref().ok()?;
    // A target that never served may only be misconfigured, unless a fault in its start-up makes the difference.
    let has_served = history.operations.iter().any(|operation| operation.outcome == Outcome::Ok)
        || (scenario.workload.is_idle() && !has_startup_fault(history));
    if !has_served {
        if !has_startup_fault(history) {
            return None;
        }
        let without_faults = control();
        if !serves(without_faults) {
            return None;
        }
    }
    let Diagnosis { signature, summary, excused_crash, .. } = if let Some(record) = run.simulation.as_ref()
        && record.aborted.is_some()
    {
        program_sim::storm(record, history).filter(|_| is_calm(control(), None))?
    } else if checked.unmet.iter().any(|unmet| unmet.obligation == Obligation::Recovery) {
        // Final operations that cannot be repeated may fail long before the limit.
        if history.phase_start(Phase::Final).is_some_and(|start| between(start, history.end) < scenario.limits.recovery)
        {
            return None;
        }
        let logs = node_logs::tails(directory);
        let last_crash =
            |node: &Host| log_patterns::last_crash(&logs.iter().find(|(name, _)| name == node.as_str())?.1);
        liveness::outage(history, &last_crash)
    } else {
        let repetition = liveness::repetition(history).zip(liveness::repeated_error(history));
        let repetition = repetition.filter(|(_, (_, line))| is_calm(control(), Some(line)));
        let heavy_work = || liveness::heavy_work(history).filter(|_| works_less(control(), history));
        repetition.map(|(diagnosis, _)| diagnosis).or_else(heavy_work)?
    };
    let mut outage = Report::silent(Property::Unavailable.name());
    let consequence = (Property::Unavailable.name(), signature.as_str());
    if let Some(crash) = crashes::repeating(history) {
        outage = outage.with_link(CausalLink::new((crashes::NAME, &crash), consequence));
    }
    if let Some(crash) = excused_crash {
        outage = outage.with_link(CausalLink::new((log_patterns::NAME, &crash), consequence));
    }
    Some(outage.with(Evidence::simulated_outage(signature, summary)))
}

/// Whether a run reached its end without logging anything like `line`. Deletes the run.
fn is_calm(control: BatchRun, line: Option<&str>) -> bool {
    let Some(directory) = &control.directory else { return false };
    let is_logged = line.map(without_numbers).is_some_and(|template| {
        node_logs::records(directory)
            .any(|one| one.lines().iter().any(|line| without_numbers(line.headline()) == template))
    });
    directory.discard();
    control.outcome.is_ok() && control.simulation.is_some_and(|record| record.aborted.is_none()) && !is_logged
}

/// Whether the idle nodes of a run work far less than the busy node in `history`. Deletes the run.
fn works_less(control: BatchRun, history: &Run<'_>) -> bool {
    let works_less = control.outcome.is_ok_and(|checked| liveness::exceeds_idle_work(history, checked.events()));
    control.directory.inspect(RunDir::discard);
    works_less
}

/// Whether an injected fault began before the main phase.
fn has_startup_fault(history: &Run<'_>) -> bool {
    let mut startup = history.events.iter().take_while(|event| !matches!(event.kind, EventKind::Phase { .. }));
    startup.any(|event| matches!(&event.kind, EventKind::Fault(fault) if Kind::named(&fault.kind).is_some()))
}

/// Whether an operation succeeded in a run. Deletes the run.
fn serves(control: BatchRun) -> bool {
    let is_ok = |event: &Event| matches!(&event.kind, EventKind::Complete(done) if done.outcome == Outcome::Ok);
    let serves = control.outcome.is_ok_and(|checked| checked.events().iter().any(is_ok));
    control.directory.inspect(RunDir::discard);
    serves
}

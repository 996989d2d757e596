//! Turns a simulated cluster's failure to recover into a violation. In a simulation, the machine cannot be its cause.

use duress_checker_api::text::without_numbers;
use duress_checker_api::{Class, Obligation, Run};
use duress_core::history::{Host, Outcome};
use duress_health::liveness::{self, Diagnosis};
use duress_health::log_patterns;
use duress_hunt::{FailedCheck, Property};

use crate::real::BatchRun;
use crate::{node_logs, program_sim};

/// The violation of liveness in a simulated run, if it has one. `control` runs the same scenario without faults, and is
/// called only for a storm or a loop.
pub(super) fn check(run: &BatchRun, history: &Run<'_>, control: &dyn Fn() -> BatchRun) -> Option<FailedCheck> {
    let (directory, checked) = (run.directory.as_ref()?, run.outcome.as_ref().ok()?);
    // A target that never served may only be misconfigured.
    history.operations.iter().find(|operation| operation.outcome == Outcome::Ok)?;
    let Diagnosis { signature, summary, .. } = if let Some(record) = run.simulation.as_ref()
        && record.aborted.is_some()
    {
        program_sim::storm(record, history).filter(|_| is_calm(control(), None))?
    } else if checked.unmet.iter().any(|unmet| unmet.obligation == Obligation::Recovery) {
        let logs = node_logs::tails(directory);
        let last_crash =
            |node: &Host| log_patterns::last_crash(&logs.iter().find(|(name, _)| name == node.as_str())?.1);
        liveness::outage(history, &last_crash)
    } else {
        let (_, line) = liveness::repeated_error(history)?;
        liveness::repetition(history).filter(|_| is_calm(control(), Some(line)))?
    };
    let checker = Property::Unavailable.name().into();
    Some(FailedCheck { checker, signatures: vec![signature], class: Class::Unavailable, summary })
}

/// Whether a run reached its end without logging anything like `line`. Deletes the run.
fn is_calm(control: BatchRun, line: Option<&str>) -> bool {
    let Some(directory) = &control.directory else { return false };
    let is_logged = line.map(without_numbers).is_some_and(|template| {
        node_logs::tails(directory).iter().flat_map(|(_, log)| log.lines()).any(|one| without_numbers(one) == template)
    });
    directory.discard();
    control.outcome.is_ok() && control.simulation.is_some_and(|record| record.aborted.is_none()) && !is_logged
}

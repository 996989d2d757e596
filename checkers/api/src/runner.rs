//! Runs checkers, so that a checker's own failure is never blamed on the target.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::checker::{Checker, Settings};
use crate::evidence::Examination;
use crate::nil_reads;
use crate::report::{Class, Report};
use crate::run::{Run, RunView};

/// Runs one checker. A panic yields an unknown verdict of class [`Class::Infrastructure`].
pub fn run_checker(checker: &dyn Checker, run: &Run<'_>, settings: &Settings) -> Report {
    examine(checker, run, settings).into_report()
}

/// Like [`run_checker`], with the typed findings.
pub fn examine(checker: &dyn Checker, run: &Run<'_>, settings: &Settings) -> Examination {
    examine_view(checker, &run.into(), settings)
}

#[doc(hidden)]
pub fn examine_view(checker: &dyn Checker, run: &RunView<'_>, settings: &Settings) -> Examination {
    let examination = guarded(checker, || checker.examine_view(run, settings)).unwrap_or_else(|crash| *crash);
    let examination = examination.with_edits();
    let core = examination.core.iter().filter_map(|at| run.get(*at));
    let end = core.map(|operation| operation.completed_at().unwrap_or(operation.invoked_at())).max();
    examination.at(end)
}

/// Calls [`Checker::examine_events`].
pub(crate) fn examine_events(checker: &dyn Checker, run: &Run<'_>, settings: &Settings) -> Option<Examination> {
    guarded(checker, || checker.examine_events(run, settings)).unwrap_or_else(|crash| Some(*crash))
}

/// The error reports a panic. Checkers keep no state between runs, so a panic leaves none inconsistent.
fn guarded<T>(checker: &dyn Checker, call: impl FnOnce() -> T) -> Result<T, Box<Examination>> {
    catch_unwind(AssertUnwindSafe(call))
        .map_err(|panic| Box::new(panic_report(checker.name(), panic.as_ref()).with_input(checker.name())))
}

fn panic_report(checker: &str, panic: &(dyn std::any::Any + Send)) -> Examination {
    let message = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&'static str>().copied())
        .unwrap_or("no message");
    let mut report = Examination::unknown(checker, Class::Infrastructure, format!("The {checker} checker crashed."));
    report.explanation.push(format!("Panic message: {message}"));
    report.explanation.push("This is a bug in Duress, not in the target.".into());
    report
}

/// Checks the workload's operations, excluding the harness's probes.
pub fn check_workload(history: &Run<'_>, check: impl FnOnce(&Run<'_>) -> Report) -> Report {
    examine_workload(history, |run| Examination::new(check(run))).into_report()
}

/// Like [`check_workload`], with the typed findings.
pub fn examine_workload(history: &Run<'_>, check: impl FnOnce(&Run<'_>) -> Examination) -> Examination {
    let without_probes = history.without_probes();
    let own = without_probes.as_ref().map_or(history, |(own, _)| own);
    let mut report = check(own);
    nil_reads::account(own, &mut report);
    report.cover_operations(own.operations.len());
    if let Some((_, indices)) = &without_probes {
        report.renumber(indices);
    }
    report
}

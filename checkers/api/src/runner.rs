//! Runs checkers, so that a checker's own failure is never blamed on the target.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::budget::Limit;
use crate::checker::{Checker, Reads, Settings};
use crate::nil_reads;
use crate::obligation::Obligation;
use crate::report::Report;
use crate::run::{Run, RunView};
use crate::verdict::Class;

/// Gives a checker the part of a run that it [reads](Checker::reads). A panic yields an unknown verdict of class
/// [`Class::Infrastructure`].
pub fn run_checker<'a>(checker: &dyn Checker, run: impl Into<RunView<'a>>, settings: &Settings) -> Report {
    run_guarded(checker, &run.into(), settings)
}

fn run_guarded(checker: &dyn Checker, run: &RunView<'_>, settings: &Settings) -> Report {
    let check = || check_expanded(checker.name(), checker.reads(), run, settings, &|run| checker.check(run, settings));
    // Checkers keep no state between runs, so a panic leaves none inconsistent.
    let report = catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|panic| panic_report(checker.name(), &*panic));
    let inputs = checker.obligations().into_iter().filter(|owed| matches!(owed, Obligation::Input { .. }));
    let report = inputs.fold(report, Report::with_input);
    let core = report.core.iter().filter_map(|at| run.get(*at));
    let end = core.map(|operation| operation.completed_at().unwrap_or(operation.invoked_at())).max();
    report.at(end)
}

/// Calls `check` with a part of a run, if that fits in the memory budget.
#[doc(hidden)]
pub fn check_expanded(
    checker: &str,
    reads: Reads,
    run: &RunView<'_>,
    settings: &Settings,
    check: &dyn Fn(&Run<'_>) -> Report,
) -> Report {
    let workload = match reads {
        Reads::Packed => return run.with_packed_run(check),
        Reads::OtherEvents => return check(&run.without_operations()),
        Reads::Workload if !run.foreign => Some(run.filter(|one| !one.op.is_probe())),
        _ => None,
    };
    let part = workload.as_ref().map_or(run, |(part, _)| part);
    match part.with_run(reads == Reads::All, settings.budget.history_bytes(), check) {
        Ok(mut report) => {
            if let Some((_, indices)) = &workload {
                report.renumber(indices);
            }
            report
        }
        Err(bytes) => {
            let mebibytes = bytes >> 20;
            let summary =
                format!("The history needs about {mebibytes} MiB for this checker, which exceeds the memory budget.");
            let mut report = Report::unknown(checker, Class::Inconclusive, summary);
            report.give_up(Limit::Memory);
            report
        }
    }
}

fn panic_report(checker: &str, panic: &(dyn std::any::Any + Send)) -> Report {
    let message = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&'static str>().copied())
        .unwrap_or("no message");
    let mut report = Report::unknown(checker, Class::Infrastructure, format!("The {checker} checker crashed."));
    report.explanation.push(format!("Panic message: {message}"));
    report.explanation.push("This is a bug in Duress, not in the target.".into());
    report
}

/// Checks the workload's operations, excluding the harness's probes.
pub fn check_workload(history: &Run<'_>, check: impl FnOnce(&Run<'_>) -> Report) -> Report {
    let without_probes = history.without_probes();
    let own = without_probes.as_ref().map_or(history, |(own, _)| own);
    let mut report = check(own);
    nil_reads::account(&own.view(), &mut report);
    report.cover_operations(own.operations.len());
    if let Some((_, indices)) = &without_probes {
        report.renumber(indices);
    }
    report
}

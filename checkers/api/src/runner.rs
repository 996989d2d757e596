//! Runs checkers, so that a checker's own failure is never blamed on the target.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::checker::{Checker, Settings};
use crate::evidence::Examination;
use crate::nil_reads;
use crate::report::{Class, Report};
use crate::run::Run;

/// Runs one checker. A panic yields an unknown verdict of class [`Class::Infrastructure`].
pub fn run_checker(checker: &dyn Checker, run: &Run<'_>, settings: &Settings) -> Report {
    examine(checker, run, settings).into_report()
}

pub(crate) fn examine(checker: &dyn Checker, run: &Run<'_>, settings: &Settings) -> Examination {
    // Checkers keep no state between runs, so a panic leaves none inconsistent.
    catch_unwind(AssertUnwindSafe(|| checker.examine(run, settings)))
        .unwrap_or_else(|panic| Examination::from_report(checker.name(), panic_report(checker.name(), panic.as_ref())))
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
    nil_reads::account(own, &mut report);
    report.cover_operations(own.operations.len());
    if let Some((_, indices)) = &without_probes {
        report.renumber(indices);
    }
    report
}

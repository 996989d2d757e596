//! Runs checkers, so that a checker's own failure is never blamed on the target.

use std::panic::{AssertUnwindSafe, catch_unwind};

use duress_core::history::{Outcome, Phase};

use crate::budget::{Budget, Deadline};
use crate::checker::{Checker, Settings};
use crate::report::{Class, Report, Results};
use crate::run::Run;
use crate::{nil_reads, read_back, text};

/// Runs one checker. A panic yields an unknown verdict of class [`Class::Infrastructure`].
pub fn run_checker(checker: &dyn Checker, run: &Run<'_>, settings: &Settings) -> Report {
    // The checker is not used again, so inconsistent state after a panic is unobservable.
    catch_unwind(AssertUnwindSafe(|| checker.judge(run, settings)))
        .unwrap_or_else(|panic| panic_report(checker.name(), panic.as_ref()))
}

/// Runs all checkers in order under one shared time budget and combines their reports. A run with final reads also gets
/// a `read-back` report. An [unfinished] run is never valid.
pub fn check_all(run: &Run<'_>, checkers: &[Box<dyn Checker>], settings: &Settings) -> Results {
    let deadline = Deadline::after(settings.budget.time);
    let check = |one: &dyn Checker| {
        let budget = Budget { time: deadline.remaining(), ..settings.budget };
        run_checker(one, run, &Settings { budget, ..settings.clone() })
    };
    let reports = checkers.iter().map(|checker| check(checker.as_ref()));
    Results::from_reports(reports.chain(read_back::check(run)).chain(unfinished(run)).collect())
}

/// Returns an `unknown` report if the run ended early or the target did not recover after healing. Returns `None`
/// otherwise, and for other tools' histories, which do not record this.
pub fn unfinished(run: &Run<'_>) -> Option<Report> {
    if run.foreign {
        return None;
    }
    if !run.complete {
        let message = format!("The run was interrupted after {}, so its history is incomplete.", run.end);
        return Some(Report::unknown("complete", Class::Inconclusive, message));
    }
    // Recovery cannot be assessed without phases.
    run.phases.iter().find(|(phase, ..)| matches!(phase, Phase::Main | Phase::Recovery))?;
    let last = run.phases.iter().find(|(phase, ..)| *phase == Phase::Final).map(|(_, _, at)| *at);
    let message = match last {
        None => "some nodes did not recover".to_string(),
        Some(last) => {
            let final_operations =
                run.operations.iter().zip(&run.spans).rev().take_while(|(_, span)| span.invoked > last);
            let outcomes: Vec<Outcome> = final_operations.map(|(operation, _)| operation.outcome).collect();
            if outcomes.is_empty() || outcomes.contains(&Outcome::Ok) {
                return None;
            }
            format!("none of {} succeeded", text::count(outcomes.len(), "final operation"))
        }
    };
    let message = format!("The final state is unknown: all faults were healed, but {message}.");
    Some(Report::unknown("complete", Class::Unavailable, message))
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

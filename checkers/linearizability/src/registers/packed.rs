//! Checks long register histories in packed form.

use std::mem::take;

use duress_checker_api::nil_reads::Reads;
use duress_checker_api::{Initial, Report, Run, Settings, Verdict, coverage, text};
use duress_core::history::packed::{HistorySubset, NumericHistory, NumericOperations};
use duress_core::history::registers::{Action, History, PENDING};
use duress_core::history::{Function, NilRead};

use crate::checker::Linearizable;
use crate::engine;
use crate::object::Object;
use crate::objects::register::Registers;
use crate::pipeline::{PartitionTotals, Wording};
use crate::search::Outcome;

/// The result of examining a packed history.
#[non_exhaustive]
pub enum PackedOutcome {
    /// Valid or out of budget. The report equals the ordinary checker's, except that it names no keys.
    Examined(Box<Report>),
    /// The IDs of the non-linearizable registers. [`examine_invalid`] explains them from their expanded operations.
    Invalid(Vec<u32>),
}

/// Examines a packed history against the named register model. Returns `None` if the model or settings need the
/// expanded history.
pub fn examine_packed(name: &str, packed: &NumericHistory, settings: &Settings) -> Option<PackedOutcome> {
    let cas = packed.examples.operations.iter().any(|operation| operation.op.f == Function::Cas);
    let is_supported = name == Registers { cas: true }.name() || (name == Registers { cas: false }.name() && !cas);
    if !is_supported || settings.certify || settings.initial != Initial::Usual {
        return None;
    }
    let NumericOperations::Registers(history) = &packed.history else { return None };
    let answers = engine::check(history, &settings.budget, false);
    let invalid = (0..).zip(&answers).filter(|(_, answer)| matches!(answer.outcome, Outcome::NotLinearizable { .. }));
    let invalid: Vec<u32> = invalid.map(|(key, _)| key).collect();
    if !invalid.is_empty() {
        return Some(PackedOutcome::Invalid(invalid));
    }
    let completed = answers.iter().map(|answer| answer.completed).sum();
    let undecided = answers.iter().filter_map(|answer| match answer.outcome {
        Outcome::Unknown { valid_up_to, limit } => Some((limit, answer.completed.saturating_sub(valid_up_to))),
        _ => None,
    });
    let observed =
        history.operations.iter().any(|call| call.returned != PENDING && call.action.required_value().is_some());
    let is_blank = |action| matches!(action, Action::Read(value) | Action::Write(value) if value == history.initial);
    let observed = observed && !history.operations.iter().all(|call| is_blank(call.action));
    let totals = PartitionTotals { partitions: packed.parts, completed, undecided: undecided.collect(), observed };
    let mut report = totals.report(name, Wording::Parts { already_valid: 0 });
    add_metrics(&mut report, packed, history, completed);
    Some(PackedOutcome::Examined(Box::new(report)))
}

/// Explains the `invalid` registers whose operations are in `part`, as the named checker would for the whole history.
pub fn examine_invalid(
    name: &str,
    part: &HistorySubset,
    packed: &NumericHistory,
    invalid: usize,
    settings: &Settings,
) -> Report {
    let run = Run { besides: packed.parts.saturating_sub(invalid), ..Run::imported(&part.history) };
    let mut report = Linearizable(Registers { cas: name == Registers { cas: true }.name() }).check_run(&run, settings);
    if report.gave_up() {
        // The engine has already found the violation; only finding it again for the explanation failed.
        let summary = format!("{invalid} of {} not linearizable.", text::count(packed.parts, "part"));
        report = Report::invalid(name, summary);
        report.explanation.push("The budget ran out before a counterexample was found.".into());
    }
    let number = |at: usize| part.numbers.get(at).copied();
    report.core = take(&mut report.core).into_iter().filter_map(number).collect();
    report.orders = take(&mut report.orders).into_iter().filter_map(|one| one.map_indices(number)).collect();
    if let NumericOperations::Registers(history) = &packed.history {
        let completed = history.operations.iter().filter(|operation| operation.returned != PENDING).count();
        add_metrics(&mut report, packed, history, completed);
    }
    report
}

fn add_metrics(report: &mut Report, packed: &NumericHistory, history: &History, completed: usize) {
    if packed.examples.conventions.nil_read == NilRead::Unknown {
        // A successful operation is missing from the compact history only if it read nil.
        let returned = history.operations.iter().filter(|call| call.returned != PENDING);
        let succeeded = returned.clone().filter(|call| !matches!(call.action, Action::Differs(_))).count();
        let used = returned.filter(|call| matches!(call.action, Action::Read(_))).count();
        Reads { used, discarded: packed.operations[1].saturating_sub(succeeded) }.account(report);
    }
    if report.verdict != Verdict::Unknown {
        // The report may be about the invalid registers only; the others were checked too.
        report.cover(coverage::OPERATIONS, completed, completed);
    }
    report.cover_operations(completed);
    report.set_metric("parts", packed.parts as f64);
    report.set_metric("parts_monitored", 0.0);
    report.set_metric("operations", completed as f64);
    report.set_metric("indeterminate", (history.operations.len() - completed) as f64);
    report.set_metric("without_information", packed.silent as f64);
}

//! The `kv` checker: chooses the dialect of a key-value history, and the meaning of its appends' results.

use duress_checker_api::appends::reported_by_append;
use duress_checker_api::initial::INITIAL;
use duress_checker_api::{Budget, Checker, Class, Deadline, Initial, Reads, Report, Run, Settings, Verdict};
use duress_core::history::{Function, Operation, Value};
use duress_core::plugin::{Opt, Opts};

use super::kv::{AppendResult, KeyValue};
use super::kv_versions::{PUT_VERSION, VersionedKeyValue};
use crate::checker::Linearizable;
use crate::initial::with_initial;

pub(crate) struct KeyValueDispatch;

impl Checker for KeyValueDispatch {
    fn name(&self) -> &'static str {
        KeyValue::NAME
    }

    fn about(&self) -> &'static str {
        KeyValue::DESCRIPTION
    }

    fn supports(&self, _: &Initial) -> bool {
        true
    }

    fn options(&self) -> &'static [Opt] {
        &[INITIAL]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        with_initial(Box::new(KeyValueDispatch), options)
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.dispatch(run, settings)
    }
}

impl KeyValueDispatch {
    fn dispatch(&self, run: &Run<'_>, settings: &Settings) -> Report {
        if run.operations.iter().any(|operation| operation.op.name() == PUT_VERSION) {
            return Linearizable(VersionedKeyValue).check_run(run, settings);
        }
        let deadline = Deadline::after(settings.budget.time);
        let check = |appends| {
            let budget = Budget { time: deadline.remaining(), ..settings.budget };
            Linearizable(KeyValue(appends)).check_run(run, &Settings { budget, ..settings.clone() })
        };
        let likeliest = likeliest_meaning(&run.operations);
        let report = check(likeliest);
        if report.verdict != Verdict::Invalid {
            return report;
        }
        match likeliest {
            // Appends of one repeated string return values that end with it under either meaning.
            AppendResult::NewValue => {
                Some(check(AppendResult::OldValue)).filter(|old| old.verdict != Verdict::Invalid).unwrap_or(report)
            }
            // The numbers may as well be offsets or revisions.
            AppendResult::NewLength => match check(AppendResult::Nothing) {
                other if other.verdict == Verdict::Valid => {
                    let summary = "The gets are linearizable, but the numbers that appends return are not the new \
                                   lengths; remove those numbers if they mean something else.";
                    Report::unknown(self.name(), Class::Inconclusive, summary).with_explanation(report.explanation)
                }
                other => other,
            },
            AppendResult::Nothing | AppendResult::OldValue => report,
        }
    }
}

/// One meaning holds for all appends of a history. Unless it is `NewValue`, the results cannot be new values.
fn likeliest_meaning(operations: &[Operation]) -> AppendResult {
    let appends = operations.iter().filter(|operation| operation.op.f == Function::Append);
    let mut numbers = appends.clone().filter_map(|append| append.result.as_ref()?.as_int());
    // A number that never changes is a status code.
    if numbers.next().is_some_and(|first| numbers.any(|number| number != first)) {
        return AppendResult::NewLength;
    }
    let texts = appends.clone().filter_map(|append| match (&append.result, &append.op.value) {
        (Some(Value::Text(result)), Value::Text(argument)) => Some((result, argument)),
        _ => None,
    });
    // Clients that record no result write either the empty string or the argument, but not both.
    let is_mixed = texts.clone().any(|(result, argument)| result.is_empty() && !argument.is_empty())
        && texts.clone().any(|(result, argument)| result == argument && !argument.is_empty());
    if !is_mixed && !appends.clone().any(|append| reported_by_append(append).is_some()) {
        return AppendResult::Nothing;
    }
    let new = texts.clone().filter(|(result, argument)| result.ends_with(argument.as_str())).count();
    if new * 2 > texts.count() { AppendResult::NewValue } else { AppendResult::OldValue }
}

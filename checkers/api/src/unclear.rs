//! Finds violations that are complete before a history becomes unclear.
//!
//! An operation cannot affect anything that ended before it began. A prefix of a history, with the operations in
//! progress at its end made indeterminate, is therefore a history that the target could have produced by itself.

use std::borrow::Cow;

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::{Operation, Outcome};

use crate::anomaly::AnomalyKind;
use crate::budget::{Budget, Deadline};
use crate::checker::Settings;
use crate::coverage;
use crate::report::Report;
use crate::run::Run;
use crate::runner::check_workload;
use crate::verdict::Verdict;

/// How far a property can be decided on a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Property {
    /// No later operation can repair a violation.
    Safety,
    /// A later read may find an element that seems lost. All other violations are final.
    NoLoss,
    /// Only the last reads count.
    Convergence,
}

/// Like [`check_workload`]. If `check` meets an unsupported operation, a violation in an earlier part is still
/// reported, with the [mark](Report::is_unsupported) of the unsupported operation.
pub fn check_supported(
    history: &Run<'_>,
    settings: &Settings,
    property: Property,
    check: &dyn Fn(&Run<'_>, &Settings) -> Report,
) -> Report {
    let deadline = Deadline::after(settings.budget.time);
    check_workload(history, |run| {
        let mut whole = check(run, settings);
        if !whole.is_unsupported() {
            return whole;
        }
        // The first `supported` operations are supported, and the first `unsupported` are not. Doubling before
        // bisecting keeps the cost low for a model that does not fit the history at all.
        let mut supported = 0;
        let mut unsupported = run.operations.len();
        let mut violation = None;
        while unsupported - supported > 1 && !deadline.passed() {
            let length = (supported * 2 + 1).min(supported.midpoint(unsupported));
            let mut part = prefix(run, length);
            let is_open = property != Property::Safety && is_observed_later(run, &part);
            if is_open {
                // Without acknowledgements, no update has to be visible yet.
                let is_acknowledged = |o: &&mut Operation| o.outcome == Outcome::Ok && !takes_no_argument(&o.op.f);
                part.operations.to_mut().iter_mut().filter(is_acknowledged).for_each(make_indeterminate);
            }
            let budget = Budget { time: deadline.remaining(), ..settings.budget };
            let report = check(&part, &Settings { budget, ..settings.clone() });
            if report.is_unsupported() {
                unsupported = length;
                continue;
            }
            supported = length;
            let is_premature = is_open && (report.has(&AnomalyKind::Lost) || property == Property::Convergence);
            if report.verdict == Verdict::Invalid && !is_premature {
                violation = violation.or(Some(report));
            }
        }
        if let Some(mut report) = violation {
            report.explanation.push(format!("The violation precedes an unchecked operation. {}", whole.summary));
            report.cover(coverage::OPERATIONS, supported, run.operations.len());
            whole = report;
        }
        whole.supported_operations = Some(supported);
        whole
    })
}

/// The history as it was just before operation `length` began.
fn prefix<'r>(run: &Run<'r>, length: usize) -> Run<'r> {
    let cut = run.spans[length].invoked;
    let mut operations = run.operations[..length].to_vec();
    let mut spans = run.spans[..length].to_vec();
    for (operation, span) in operations.iter_mut().zip(&mut spans) {
        if span.completed.is_none_or(|end| end >= cut) {
            make_indeterminate(operation);
            (operation.completed, span.completed) = (None, None);
        }
    }
    Run {
        events: &run.events
            [..cut.min(run.events.partition_point(|event| event.time <= run.operations[length].invoked_at()))],
        operations: Cow::Owned(operations),
        spans,
        header: run.header.clone(),
        faults: run.faults.clone(),
        phases: run.phases.clone(),
        end: run.operations[length].invoked_at(),
        before: run.before.clone(),
        ..*run
    }
}

fn make_indeterminate(operation: &mut Operation) {
    (operation.outcome, operation.result, operation.committed) = (Outcome::Info, None, None);
}

/// Whether an operation that does not end within `part` may have observed the state.
fn is_observed_later(run: &Run<'_>, part: &Run<'_>) -> bool {
    let is_later = |at: usize| part.spans.get(at).is_none_or(|span| span.completed.is_none());
    let observes = |operation: &Operation| {
        takes_no_argument(&operation.op.f)
            || operation.result.as_ref().is_some_and(|result| !result.is_nil() && *result != operation.op.value)
    };
    run.operations.iter().enumerate().rev().any(|(at, operation)| is_later(at) && observes(operation))
}

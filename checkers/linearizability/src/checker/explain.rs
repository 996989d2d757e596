//! Describes a counterexample, with the lines of the input.

use std::collections::BTreeSet;

use duress_checker_api::operation::written_value;
use duress_checker_api::{Deadline, RunView, text};
use duress_core::history::{Function, Operation, OperationRef, Outcome as Ended, Value};
use duress_core::text::shorten;

use super::shrink::{Core, MAX_LISTED, SHRINK_TIMEOUT, operations};

/// Renders a counterexample as a summary and a list of operations with their input lines.
pub(super) fn render(
    history: &RunView<'_>,
    key: &Option<Value>,
    sources: &[u32],
    core: &Core,
    deadline: Deadline,
) -> (String, Vec<String>) {
    let core_operations = operations(sources, core);
    let on = key.as_ref().map_or(String::new(), |key| format!(" on key {key}"));
    let n = text::count(core_operations.len(), "operation");
    let blocking = core.blocking.map(|at| history.expanded_operation(sources[at] as usize));
    let failed_writers = failed_writers(history, key, &core_operations);
    let mut sentence = match (&core.rule, &blocking) {
        (Some(rule), _) => {
            let rule = if failed_writers.is_empty() { rule.clone() } else { failed(rule) };
            format!("{}{on}.", text::capitalize(&rule))
        }
        (None, Some(op)) => {
            let at = match (&op.client, op.completed_at()) {
                (Some(_), Some(end)) => format!("{end}"),
                _ => op.completed.unwrap_or(op.invoked).location(),
            };
            format!("{} at {at} is not linearizable{on}.", text::capitalize(&describe_operation(op)))
        }
        (None, None) => format!("{n}{on} cannot be linearized."),
    };
    let mut lines = Vec::new();
    // A counting argument involves all operations, and the summary fully describes it.
    let counted = core.rule.is_some() && core_operations.len() > MAX_LISTED;
    let skipped = if counted { core_operations.len() } else { core_operations.len().saturating_sub(MAX_LISTED) };
    let note = match core.minimal {
        true => String::new(),
        false if deadline.passed() => " (minimizing stopped at the time limit)".into(),
        false => format!(" (minimizing stopped at its limit of {} s)", SHRINK_TIMEOUT.as_secs()),
    };
    lines.push(match core_operations.len() {
        1 => format!("This operation{on} cannot be linearized{note}:"),
        _ if counted => format!("The counterexample has {n}{on}{note}, too many to list."),
        _ => format!("These {n}{on} cannot be linearized{note}:"),
    });
    if skipped > 0 && !counted {
        lines.push(format!("  ({skipped} earlier operations omitted)"));
    }
    for at in &core_operations[skipped..] {
        lines.push(format!("  {}", line(&history.expanded_operation(*at))));
    }
    lines.extend(failed_writers.iter().map(|at| format!("  failed write: {}", line(&history.expanded_operation(*at)))));
    if let (Some(_), [_, .., last]) = (&core.rule, &core_operations[..]) {
        let first = &history.expanded_operation(core_operations[0]);
        let last = &history.expanded_operation(*last);
        let location = match (&first.client, last.completed_at()) {
            (Some(_), Some(end)) => format!("{} to {end}", first.invoked_at()),
            _ => text::lines(first.invoked, last.completed.unwrap_or(last.invoked)),
        };
        sentence = format!("{} ({location})", sentence.trim_end_matches('.'));
        sentence.push('.');
    }
    if let (Some(first), Some(last)) = (core_operations.first(), core_operations.last()) {
        let first = &history.expanded_operation(*first);
        let last = &history.expanded_operation(*last);
        lines.extend(text::faults(
            &history.without_operations(),
            first.invoked_at(),
            last.completed_at().unwrap_or(history.end),
        ));
    }
    (sentence, lines)
}

/// Failed operations that are the only possible source of an observed value.
fn failed_writers(history: &RunView<'_>, key: &Option<Value>, core_operations: &[usize]) -> Vec<usize> {
    let mut seen: BTreeSet<&Value> = BTreeSet::new();
    for operation in core_operations.iter().map(|at| history.operation(*at)) {
        match operation.result {
            // An append returns an offset, not an element.
            Some(_) if *operation.op.f == Function::Append => {}
            Some(result) if result != operation.op.value && !result.is_nil() => {
                seen.insert(result);
                seen.extend(result.as_elements().unwrap_or_default());
            }
            _ => {}
        }
    }
    if seen.is_empty() {
        return Vec::new();
    }
    let writes_key = |operation: &OperationRef<'_>| operation.op.key == key.as_ref() && !operation.op.f.is_read();
    for operation in history.operations().filter(writes_key).filter(|o| o.outcome != Ended::Fail) {
        seen.remove(written_value(operation.op));
    }
    let all = history.operations().enumerate();
    let failed = all.filter(|(_, o)| o.outcome == Ended::Fail && writes_key(o) && seen.contains(written_value(o.op)));
    failed.map(|(at, _)| at).take(3).collect()
}

/// Rewords a "never written" rule for a value whose write failed.
fn failed(rule: &str) -> String {
    let replacements = [
        ("that was never added", "whose add failed"),
        ("that was never inserted", "whose insertion failed"),
        ("that was never written", "whose write failed"),
    ];
    replacements.iter().fold(rule.to_string(), |rule, (original, failed)| rule.replace(original, failed))
}

/// The maximum number of characters shown per value.
const MAX_VALUE_CHARS: usize = 60;

/// Formats a value, eliding the middle if it is long.
fn abbreviate(value: &Value) -> String {
    let whole = value.to_string();
    let length = whole.chars().count();
    if length <= MAX_VALUE_CHARS {
        return whole;
    }
    let end: String = whole.chars().skip(length - MAX_VALUE_CHARS / 3).collect();
    format!("{}{end}", shorten(&whole, MAX_VALUE_CHARS / 2))
}

/// "the dequeue by process 3 that returned 7".
pub(super) fn describe_operation(operation: &Operation) -> String {
    let argument =
        if operation.op.value == Value::Nil { String::new() } else { format!(" {}", abbreviate(&operation.op.value)) };
    let returned = match &operation.result {
        Some(result) if *result != operation.op.value => format!(" that returned {}", abbreviate(result)),
        _ => String::new(),
    };
    format!("the {}{argument} by process {}{returned}", operation.op.f, operation.process.0)
}

/// Formats "lines 3-7: process 2: enqueue 5 -> ok". Duress runs show hosts and times instead of lines.
fn line(operation: &Operation) -> String {
    let lines = text::location(operation).unwrap_or_else(|| operation.location().replace(" to ", "-"));
    let key = operation.op.key.as_ref().map_or(String::new(), |key| format!(" {key}"));
    let argument =
        if operation.op.value == Value::Nil { String::new() } else { format!(" {}", abbreviate(&operation.op.value)) };
    let ended = match (&operation.result, operation.outcome) {
        (Some(result), Ended::Ok) if *result == operation.op.value => "ok".into(),
        (Some(result), Ended::Ok) => abbreviate(result),
        (None, Ended::Ok) => "ok".into(),
        (_, Ended::Fail) => "failed".into(),
        (_, Ended::Info) => "indeterminate".into(),
    };
    format!("{lines}: process {}: {}{key}{argument} -> {ended}", operation.process.0, operation.op.f)
}

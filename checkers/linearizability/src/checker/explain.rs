//! Describes a counterexample, with the lines of the input.

use std::collections::BTreeSet;

use duress_checker_api::operation::sets;
use duress_checker_api::{Deadline, Run, text};
use duress_core::history::{Function, Operation, Outcome as Ended, Value};

use super::shrink::{Core, LIMIT, LISTED, operations};

/// Renders a counterexample as a summary and a list of operations with their input lines.
pub(super) fn tell(
    history: &Run<'_>,
    key: &Option<Value>,
    sources: &[u32],
    core: &Core,
    deadline: Deadline,
) -> (String, Vec<String>) {
    let of_core = operations(sources, core);
    let on = key.as_ref().map_or(String::new(), |key| format!(" on {key}"));
    let n = text::count(of_core.len(), "operation");
    let blocking = core.blocking.map(|at| &history.operations[sources[at] as usize]);
    let tried = tried(history, key, &of_core);
    let mut sentence = match (&core.rule, blocking) {
        (Some(rule), _) => {
            let rule = if tried.is_empty() { rule.clone() } else { failed(rule) };
            format!("{}{on}.", text::capital(&rule))
        }
        (None, Some(op)) => {
            let at = match (&op.client, op.ended()) {
                (Some(_), Some(end)) => format!("{end}"),
                _ => op.completed.unwrap_or(op.invoked).place(),
            };
            format!("No order of {n}{on} explains {}, which returned at {at}.", what(op))
        }
        (None, None) => format!("No order of {n}{on} explains every result."),
    };
    let mut lines = Vec::new();
    // A counting argument involves all operations, and the summary fully describes it.
    let counted = core.rule.is_some() && of_core.len() > LISTED;
    let skipped = if counted { of_core.len() } else { of_core.len().saturating_sub(LISTED) };
    let note = match core.minimal {
        true => String::new(),
        false if deadline.passed() => " (there was no time to look for fewer)".into(),
        false => format!(" (minimizing stopped at its limit of {} s)", LIMIT.as_secs()),
    };
    lines.push(match of_core.len() {
        1 => format!("No order explains this operation{on}{note}:"),
        _ if counted => format!("It takes {n}{on} to see that{note}, too many to list."),
        _ => format!("These {n}{on} can't be put in any order{note}:"),
    });
    if skipped > 0 && !counted {
        lines.push(format!("  ({skipped} before these)"));
    }
    for at in &of_core[skipped..] {
        lines.push(format!("  {}", line(&history.operations[*at])));
    }
    lines.extend(tried.iter().map(|at| format!("  but: {}", line(&history.operations[*at]))));
    if let (Some(_), [_, .., last]) = (&core.rule, &of_core[..]) {
        let first = &history.operations[of_core[0]];
        let last = &history.operations[*last];
        let place = match (&first.client, last.ended()) {
            (Some(_), Some(end)) => format!("{} to {end}", first.began()),
            _ => text::lines(first.invoked, last.completed.unwrap_or(last.invoked)),
        };
        sentence = format!("{} ({place})", sentence.trim_end_matches('.'));
        sentence.push('.');
    }
    if let (Some(first), Some(last)) = (of_core.first(), of_core.last()) {
        let (first, last) = (&history.operations[*first], &history.operations[*last]);
        lines.extend(text::faults(history, first.began(), last.ended().unwrap_or(history.end)));
    }
    (sentence, lines)
}

/// Failed operations that are the only possible source of an observed value.
fn tried(history: &Run<'_>, key: &Option<Value>, of_core: &[usize]) -> Vec<usize> {
    let mut seen: BTreeSet<&Value> = BTreeSet::new();
    for operation in of_core.iter().map(|at| &history.operations[*at]) {
        match &operation.result {
            // An append returns an offset, not an element.
            Some(_) if operation.op.f == Function::Append => {}
            Some(result) if *result != operation.op.value && !result.is_nil() => {
                seen.insert(result);
                seen.extend(result.as_elements().unwrap_or_default());
            }
            _ => {}
        }
    }
    if seen.is_empty() {
        return Vec::new();
    }
    let on_it = |operation: &&Operation| operation.op.key == *key && !operation.op.f.reads();
    for operation in history.operations.iter().filter(on_it).filter(|o| o.outcome != Ended::Fail) {
        seen.remove(sets(operation));
    }
    let all = history.operations.iter().enumerate();
    let failed = all.filter(|(_, o)| o.outcome == Ended::Fail && on_it(o) && seen.contains(sets(o)));
    failed.map(|(at, _)| at).take(3).collect()
}

/// Rewords a "never written" rule for a value whose write failed.
fn failed(rule: &str) -> String {
    let words = [
        ("that nobody added", "whose add had failed"),
        ("that nobody had put in", "whose insertion had failed"),
        ("that nobody had written", "whose write had failed"),
    ];
    words.iter().fold(rule.to_string(), |rule, (nobody, failed)| rule.replace(nobody, failed))
}

/// The maximum number of characters shown per value.
const SHOWN: usize = 60;

/// Formats a value, eliding the middle if it is long.
fn short(value: &Value) -> String {
    let whole = value.to_string();
    let length = whole.chars().count();
    if length <= SHOWN {
        return whole;
    }
    let start: String = whole.chars().take(SHOWN / 2).collect();
    let end: String = whole.chars().skip(length - SHOWN / 3).collect();
    format!("{start} ... {end}")
}

/// "the dequeue of process 3 that gave 7".
pub(super) fn what(operation: &Operation) -> String {
    let asked =
        if operation.op.value == Value::Nil { String::new() } else { format!(" {}", short(&operation.op.value)) };
    let gave = match &operation.result {
        Some(result) if *result != operation.op.value => format!(" that gave {}", short(result)),
        _ => String::new(),
    };
    format!("the {}{asked} of process {}{gave}", operation.op.f, operation.process.0)
}

/// Formats "lines 3-7: process 2: enqueue 5 -> ok". Duress runs show hosts and times instead of lines.
fn line(operation: &Operation) -> String {
    let lines = text::place(operation).unwrap_or_else(|| operation.place().replace(" to ", "-"));
    let key = operation.op.key.as_ref().map_or(String::new(), |key| format!(" {key}"));
    let asked =
        if operation.op.value == Value::Nil { String::new() } else { format!(" {}", short(&operation.op.value)) };
    let ended = match (&operation.result, operation.outcome) {
        (Some(result), Ended::Ok) if *result == operation.op.value => "ok".into(),
        (Some(result), Ended::Ok) => short(result),
        (None, Ended::Ok) => "ok".into(),
        (_, Ended::Fail) => "failed".into(),
        (_, Ended::Info) => "unknown".into(),
    };
    format!("{lines}: process {}: {}{key}{asked} -> {ended}", operation.process.0, operation.op.f)
}

//! Compares the elements enqueued with those dequeued.
//!
//! Follows Jepsen's `checker/total-queue`, but accounts for indeterminacy. An element is:
//!
//! - *unexpected* if it was removed before any enqueue of it that did not fail was invoked;
//! - *duplicated* if it was removed more often than it may have been enqueued;
//! - *lost* if it was acknowledged more often than removed, and an operation invoked afterwards found the queue empty
//!   (a drain, or a dequeue that returned `nil` or failed as empty);
//! - *left* if it is missing likewise, but no later operation found the queue empty;
//! - *recovered* if its enqueue was indeterminate and it was removed;
//! - *overtaken* if an element enqueued strictly later was removed strictly earlier. Only elements enqueued once count.
//!
//! Lost and unexpected elements are violations, as are duplicates under `exactly-once-queue`. An indeterminate removal
//! may have taken an element, so the verdict is unknown unless losses outnumber such removals. It is also unknown if
//! elements are left.
//!
//! Jepsen counts every acknowledged element that was never removed as lost, and failed enqueues as attempts. Its
//! metrics are also reported under its names (`lost-count`, …). O(n log n).

mod packed;

use std::collections::BTreeMap;

use duress_checker_api::AnomalyKind::{Duplicated, Lost, Unexpected};
use duress_checker_api::{Initial, Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};

use crate::describe::{describe_op, list_values, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, end, initial_elements, may_be_initial};

pub use self::packed::examine_packed;

pub(crate) const TOTAL_QUEUE: InvariantChecker = InvariantChecker {
    name: "total-queue",
    description: "Jepsen's total-queue: no lost or unexpected elements: enqueue v, dequeue -> v, drain -> all",
    check: |history, settings| check(history, settings, false),
};

pub(crate) const EXACTLY_ONCE_QUEUE: InvariantChecker = InvariantChecker {
    name: "exactly-once-queue",
    description: "like total-queue, and no element is dequeued twice",
    check: |history, settings| check(history, settings, true),
};

/// Stands in for the enqueue of an initial element.
const INITIAL: usize = usize::MAX;

/// The operations on one value.
#[derive(Default)]
struct QueueElement {
    /// Occurrences in the initial state.
    initial: usize,
    /// How many enqueues failed.
    failed: usize,
    /// Enqueues that did not fail. `acknowledged` holds those that succeeded.
    attempted: Vec<usize>,
    acknowledged: Vec<usize>,
    /// Removing operations, once per copy removed.
    removals: Vec<usize>,
}

/// Maps aliases such as `push` and `pop` to the canonical function.
fn canonical(function: &Function) -> &Function {
    match function.name() {
        "enq" | "offer" | "push" => &Function::Enqueue,
        "deq" | "poll" | "pop" => &Function::Dequeue,
        _ => function,
    }
}

fn check(history: &Run<'_>, settings: &Settings, once: bool) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut jepsen_counts = [0; 7];
    let mut totals = [0; 8];
    for (key, operations) in by_key(history) {
        let counts =
            check_key(history, key, &operations, &settings.initial, once, (&mut findings, &mut jepsen_counts))?;
        totals.iter_mut().zip(counts).for_each(|(total, count)| *total += count);
    }
    let [enqueued, dequeued, unexpected, duplicated, lost, left, recovered, overtaken] = totals;
    findings.anomalies = vec![(Unexpected, unexpected), (Duplicated, duplicated), (Lost, lost)];
    let names = ["enqueued", "dequeued", "left", "recovered", "overtaken"];
    for (name, total) in names.into_iter().zip([enqueued, dequeued, left, recovered, overtaken]) {
        findings.metric(name, total);
    }
    let names = [
        "attempt-count",
        "acknowledged-count",
        "ok-count",
        "unexpected-count",
        "duplicated-count",
        "lost-count",
        "recovered-count",
    ];
    names.into_iter().zip(jepsen_counts).for_each(|(name, count)| findings.metric(name, count));
    let [enqueued, dequeued, _, duplicated, .., overtaken] = totals;
    if enqueued + dequeued == 0 {
        findings.unknown_reasons.push("No element was successfully enqueued or dequeued.".into());
    }
    findings.valid_summary = format!("None of {} lost, {dequeued} dequeued.", text::count(enqueued, "element"));
    if duplicated > 0 && !once {
        findings.remarks.push(format!("{} dequeued more often than enqueued.", text::count(duplicated, "element")));
    }
    if overtaken > 0 {
        findings.remarks.push(format!("{} dequeued out of order.", text::count(overtaken, "element")));
    }
    Ok(findings)
}

fn check_key<'h>(
    history: &'h Run<'_>,
    key: Option<&Value>,
    operations: &[usize],
    initial: &'h Initial,
    once: bool,
    (findings, jepsen_counts): (&mut Findings, &mut [usize; 7]),
) -> Result<[usize; 8], UnsupportedInput> {
    let key_suffix = of_key(key);
    let at = |at: usize| &history.operations[at];
    let mut elements: BTreeMap<&Value, QueueElement> = BTreeMap::new();
    for value in initial_elements(initial, key) {
        elements.entry(value).or_default().initial += 1;
    }
    // The last operation that found the queue empty, and the number of indeterminate removals.
    let mut found_empty: Option<usize> = None;
    let mut indeterminate = 0;
    let mut indeterminate_drain = false;
    let mut dequeued = 0;
    for number in operations {
        let operation = at(*number);
        match (canonical(&operation.op.f), operation.outcome) {
            (Function::Enqueue, Outcome::Fail) => elements.entry(&operation.op.value).or_default().failed += 1,
            (Function::Enqueue, outcome) => {
                let element = elements.entry(&operation.op.value).or_default();
                element.attempted.push(*number);
                element.acknowledged.extend((outcome == Outcome::Ok).then_some(*number));
            }
            (Function::Dequeue, Outcome::Ok) if operation.result.as_ref().is_some_and(|value| *value != Value::Nil) => {
                elements.entry(operation.result.as_ref().unwrap_or(&Value::Nil)).or_default().removals.push(*number);
                dequeued += 1;
            }
            // Other failures reveal nothing about the queue.
            (Function::Dequeue, Outcome::Fail) if !indicates_empty(operation.error.as_ref()) => {}
            (Function::Dequeue, Outcome::Ok | Outcome::Fail) => found_empty = found_empty.max(Some(*number)),
            (Function::Dequeue, Outcome::Info) => indeterminate += 1,
            (Function::Drain, Outcome::Ok) => {
                let taken = operation.result.as_ref().and_then(Value::as_elements);
                for value in
                    taken.ok_or_else(|| UnsupportedInput::new(operation, "the drain did not return a collection"))?
                {
                    elements.entry(value).or_default().removals.push(*number);
                    dequeued += 1;
                }
                found_empty = found_empty.max(Some(*number));
            }
            (Function::Drain, Outcome::Fail) => {}
            (Function::Drain, Outcome::Info) => indeterminate_drain = true,
            _ => return Err(UnsupportedInput::function(operation, "enqueue, dequeue and drain")),
        }
    }
    let empty_at = found_empty.map_or(0, |number| at(number).invoked.index);
    let mut unexpected = Vec::new();
    let mut duplicated = Vec::new();
    let mut lost = Vec::new();
    let mut left = 0;
    let mut recovered = 0;
    for (value, element) in &elements {
        let first_out = element.removals.iter().map(|out| end(at(*out))).min();
        let possible = element.initial > 0
            || element.attempted.iter().any(|add| first_out.is_none_or(|out| at(*add).invoked.index < out));
        match (element.removals.first(), element.acknowledged.first()) {
            (Some(_), _) if !possible && may_be_initial(initial, key, value) => {}
            (Some(out), _) if !possible => unexpected.push((*out, *value)),
            (first_out, acknowledged) => {
                recovered += usize::from(first_out.is_some() && acknowledged.is_none() && element.initial == 0);
                duplicated.extend(
                    element.removals.get(element.attempted.len() + element.initial).map(|again| (*again, *value)),
                );
                // Copies are interchangeable, so each removal accounts for one enqueue.
                let first = if found_empty.is_some() { element.initial } else { 0 };
                let before = element.acknowledged.iter().copied().filter(|add| end(at(*add)) < empty_at);
                let expected: Vec<usize> = std::iter::repeat_n(INITIAL, first).chain(before).collect();
                let missing = expected.len().saturating_sub(element.removals.len());
                lost.extend(expected[expected.len() - missing..].iter().map(|add| (*add, *value)));
                left += (element.acknowledged.len() + element.initial).saturating_sub(element.removals.len() + missing);
            }
        }
    }
    for found in [&mut unexpected, &mut duplicated, &mut lost] {
        found.sort_unstable();
    }
    let values = |found: &[(usize, &Value)]| {
        let values: Vec<Value> = found.iter().map(|(_, value)| (*value).clone()).collect();
        list_values(&values.iter().collect::<Vec<_>>())
    };
    if let Some((out, _)) = unexpected.first() {
        let n = text::count(unexpected.len(), "element");
        let lines =
            vec![format!("unexpected: {}", values(&unexpected)), format!("for example by {}", describe_op(at(*out)))];
        let tried = unexpected.iter().filter(|(_, value)| elements[*value].failed > 0).count();
        let reason = match tried {
            0 => "but never enqueued",
            tried if tried == unexpected.len() => "although the enqueue failed",
            _ => "without a successful enqueue",
        };
        findings.add_explained_violation(Unexpected, format!("{n}{key_suffix} dequeued {reason}."), lines, vec![*out]);
    }
    if let (true, Some((out, value))) = (once, duplicated.first()) {
        let n = text::count(duplicated.len(), "element");
        let lines = vec![
            format!("duplicated: {}", values(&duplicated)),
            format!("{value} was dequeued again by {}", describe_op(at(*out))),
        ];
        let core = elements[*value].removals.iter().chain(&elements[*value].attempted).copied().collect();
        findings.add_explained_violation(
            Duplicated,
            format!("{n}{key_suffix} dequeued more often than enqueued."),
            lines,
            core,
        );
    }
    if let (Some((add, value)), Some(empty)) = (lost.first(), found_empty) {
        let put_in = if *add == INITIAL { "the initial state".into() } else { describe_op(at(*add)) };
        let n = text::count(lost.len(), "acknowledged element");
        let by = format!("{} found no more elements", describe_op(at(empty)));
        if lost.len() > indeterminate && !indeterminate_drain {
            let lines = vec![format!("lost: {}", values(&lost)), format!("{value} came from {put_in}; {by}")];
            let core = [*add, empty].into_iter().filter(|at| *at != INITIAL).collect();
            findings.add_explained_violation(Lost, format!("{n}{key_suffix} lost."), lines, core);
        } else {
            let doubt = format!("{n}{key_suffix} missing, possibly removed by indeterminate dequeues; {by}.");
            findings.unknown_reasons.push(doubt);
        }
    }
    if left > 0 {
        let n = text::count(left, "acknowledged element");
        findings
            .unknown_reasons
            .push(format!("{n}{key_suffix} never dequeued, and the queue was not drained afterwards."));
    }
    for element in elements.values() {
        // Jepsen counts failed enqueues as attempts that may have taken effect.
        let attempts = element.attempted.len() + element.failed;
        let acknowledged = element.acknowledged.len();
        let out = element.removals.len();
        let ok = out.min(attempts);
        let counts = [
            attempts,
            acknowledged,
            ok,
            if attempts == 0 { out } else { 0 },
            if attempts == 0 { 0 } else { out.saturating_sub(attempts) },
            acknowledged.saturating_sub(out),
            ok.saturating_sub(acknowledged),
        ];
        jepsen_counts.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
    }
    let overtaken = overtaken(history, &elements);
    let enqueued = elements.values().map(|element| element.acknowledged.len()).sum();
    Ok([enqueued, dequeued, unexpected.len(), duplicated.len(), lost.len(), left, recovered, overtaken])
}

/// Whether a failed dequeue found the queue empty: it has no error, or the whole error is a name for that. Errors such
/// as `:no-leader` or "pool exhausted" say nothing about the queue.
fn indicates_empty(error: Option<&Value>) -> bool {
    const NAMES: [&str; 10] = [
        "empty",
        "empty-queue",
        "exhausted",
        "no-element",
        "no-item",
        "no-job",
        "no-message",
        "not-found",
        "nothing",
        "queue-empty",
    ];
    match error {
        None | Some(Value::Nil) => true,
        Some(Value::Keyword(name) | Value::Text(name) | Value::Symbol(name)) => {
            NAMES.contains(&name.to_lowercase().replace(['_', ' '], "-").as_str())
        }
        Some(_) => false,
    }
}

/// How many elements were overtaken.
fn overtaken(history: &Run<'_>, elements: &BTreeMap<&Value, QueueElement>) -> usize {
    // The enqueue and dequeue intervals of elements with exactly one of each.
    let mut once: Vec<(u64, u64, u64, u64)> = Vec::new();
    for element in elements.values() {
        if let ([add], [out]) = (&element.attempted[..], &element.removals[..]) {
            let add = &history.operations[*add];
            let out = &history.operations[*out];
            if *canonical(&out.op.f) == Function::Dequeue {
                once.push((add.invoked.index, end(add), out.invoked.index, end(out)));
            }
        }
    }
    // Suffix minima of dequeue completions, in enqueue order.
    once.sort_unstable();
    let mut earliest: Vec<u64> = once.iter().map(|(.., out)| *out).collect();
    for at in (1..earliest.len()).rev() {
        earliest[at - 1] = earliest[at - 1].min(earliest[at]);
    }
    let is_overtaken = |(_, added, out, _): &&(u64, u64, u64, u64)| {
        let later = once.partition_point(|(from, ..)| from <= added);
        earliest.get(later).is_some_and(|first| first < out)
    };
    once.iter().filter(is_overtaken).count()
}

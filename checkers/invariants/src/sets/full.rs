//! Tracks every element of a set across repeated reads.
//!
//! Follows Jepsen's `checker/set-full`. An element is *known* once its add succeeds or a read containing it completes.
//! With reads ordered by invocation, an element is:
//!
//! - *stable* if the last read containing it began after the last read missing it;
//! - *lost* if it was known before the last read missing it began, and no later read contains it;
//! - *never read* otherwise: it was added too late, or never.
//!
//! A stable element is *stale* if a read that began after it was known missed it. Its latency runs from becoming known
//! to the start of the last such read. Lost elements, elements whose add failed or never happened, and duplicates
//! within a read are violations; stale elements are only counted. Without a stable element the verdict is unknown.
//! Jepsen's metrics are also reported under its names (`stable-count`, …). Linear in the total size of the reads, apart
//! from hashing and sorting.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::AnomalyKind::{Duplicated, Lost, Stale, Unexpected};
use duress_checker_api::{Initial, Run, Settings, text};
use duress_core::history::{Function, Moment, Outcome, Value};

use super::unexpected_reason;
use crate::describe::{describe_op, list_values, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{self, by_key, initial_elements, may_be_initial, nanos};

pub(crate) const SET_FULL: InvariantChecker = InvariantChecker {
    name: "set-full",
    description: "Jepsen's set-full: each element is stable, lost or never read: add x, read -> all elements",
    check,
};

/// The observations of one element.
#[derive(Default)]
struct SetElement {
    /// The moment the element became known, and the add or read responsible (`None` for an initial element).
    known: Option<(Moment, Option<usize>)>,
    /// Its first add that may have happened.
    added: Option<usize>,
    /// The last read, by invocation, that contains the element. `absent` is the last that misses it.
    present: Option<usize>,
    absent: Option<usize>,
}

#[derive(Default)]
struct Totals {
    attempted: usize,
    stable: usize,
    lost: usize,
    never_read: usize,
    stale: usize,
    unexpected: usize,
    duplicated: usize,
    stable_after: Vec<u64>,
    lost_after: Vec<u64>,
}

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut totals = Totals::default();
    for (key, operations) in by_key(history) {
        check_key(history, key, &operations, &settings.initial, &mut totals, &mut findings)?;
    }
    if totals.stable == 0 {
        findings.unknown_reasons.push("Nothing to check: no element became stable.".into());
    }
    let Totals { attempted, stable, lost, never_read, stale, unexpected, duplicated, stable_after, lost_after } =
        totals;
    for (name, value) in [
        ("attempt-count", attempted),
        ("stable-count", stable),
        ("lost-count", lost),
        ("never-read-count", never_read),
        ("stale-count", stale),
        ("duplicated-count", duplicated),
    ] {
        findings.metric(name, value);
    }
    findings.metric("stable", stable);
    findings.metric("never_read", never_read);
    findings.anomalies = vec![(Lost, lost), (Stale, stale), (Unexpected, unexpected), (Duplicated, duplicated)];
    findings.coverage.push(("elements read back", stable + lost, stable + lost + never_read));
    let latencies = stable_latencies(&stable_after, &mut findings).filter(|_| !history.foreign).unwrap_or_default();
    findings.latencies("time until stable", ["stable_p50_ms", "stable_p99_ms", "stable_max_ms"], stable_after);
    findings.latencies("time until lost", ["lost_p50_ms", "lost_p99_ms", "lost_max_ms"], lost_after);
    findings.valid_summary =
        format!("{} stable, none lost, {never_read} never read.{latencies}", text::count(stable, "element"));
    if stale > 0 {
        findings.remarks.push(format!(
            "{} {} missing from some later read.",
            text::count(stale, "stable element"),
            text::pluralize(stale, "was", "were")
        ));
    }
    Ok(findings)
}

/// Records the quantiles that Jepsen reports besides the median, p99 and maximum, and returns a sentence for the summary.
fn stable_latencies(nanos: &[u64], findings: &mut Findings) -> Option<String> {
    let mut sorted = nanos.to_vec();
    sorted.sort_unstable();
    let quantile = |percent: usize| Some(*sorted.get((sorted.len() * percent).div_ceil(100).max(1) - 1)? as f64 / 1e6);
    let median = quantile(50)?;
    let p95 = quantile(95)?;
    let max = quantile(100)?;
    findings.metrics.extend([("stable_min_ms", quantile(0)?), ("stable_p95_ms", p95)]);
    Some(format!(" Stable latency: median {median:.0} ms, p95 {p95:.0} ms, max {max:.0} ms."))
}

fn check_key<'h>(
    history: &'h Run<'h>,
    key: Option<&Value>,
    operations: &[usize],
    initial: &'h Initial,
    totals: &mut Totals,
    findings: &mut Findings,
) -> Result<(), UnsupportedInput> {
    let mut elements: BTreeMap<&'h Value, SetElement> = BTreeMap::new();
    let mut failed: BTreeSet<&Value> = BTreeSet::new();
    // In the order of their invocations.
    let mut reads: Vec<(usize, Vec<&'h Value>)> = Vec::new();
    let mut twice: Vec<(usize, &Value)> = Vec::new();
    for at in operations {
        let operation = &history.operations[*at];
        match (&operation.op.f, operation.outcome) {
            (_, Outcome::Fail) if super::adds(operation)? => drop(failed.insert(&operation.op.value)),
            (_, outcome) if super::adds(operation)? => {
                let element = elements.entry(&operation.op.value).or_default();
                element.added.get_or_insert(*at);
                if let (Outcome::Ok, Some(end)) = (outcome, operation.completed)
                    && element.known.is_none_or(|(known, _)| end.index < known.index)
                {
                    element.known = Some((end, Some(*at)));
                }
            }
            (Function::Read, Outcome::Ok) if operation.completed.is_some() => {
                let Some(read) = operations::elements(history, operation)? else { continue };
                let mut read: Vec<&Value> = read.iter().collect();
                read.sort_unstable();
                twice.extend(read.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| (*at, pair[0])));
                read.dedup();
                reads.push((*at, read));
            }
            (Function::Read, _) => {}
            _ => return Err(UnsupportedInput::function(operation, "add and read")),
        }
    }
    for element in initial_elements(initial, key) {
        elements.entry(element).or_default().known = Some((Moment { index: 0, time_ns: None, line: 0 }, None));
    }
    let mut unexpected: BTreeMap<&Value, usize> = BTreeMap::new();
    for (number, (at, read)) in reads.iter().enumerate() {
        let Some(end) = history.operations[*at].completed else { continue };
        for value in read {
            let element = match elements.get_mut(*value) {
                Some(element) => element,
                None if may_be_initial(initial, key, value) => elements.entry(value).or_default(),
                None => {
                    unexpected.entry(value).or_insert(*at);
                    continue;
                }
            };
            element.present = Some(number);
            // An element cannot be read before its add is invoked.
            let possible = element.added.is_some_and(|add| history.operations[add].invoked.index < end.index);
            if !(possible || may_be_initial(initial, key, value)) {
                unexpected.entry(value).or_insert(*at);
            } else if element.known.is_none_or(|(known, _)| end.index < known.index) {
                element.known = Some((end, Some(*at)));
            }
        }
    }
    last_absences(&reads, &mut elements);
    report_unexpected(history, key, &unexpected, &failed, findings);
    totals.attempted += elements.values().filter(|element| element.added.is_some()).count()
        + failed.iter().filter(|element| !elements.contains_key(*element)).count();
    totals.unexpected += unexpected.len();
    totals.duplicated += twice.len();
    if let Some((at, element)) = twice.first() {
        let n = text::count(twice.len(), "time");
        let read = describe_op(&history.operations[*at]);
        findings.add_violation(
            Duplicated,
            format!("A read returned a duplicate element{} ({n}): {element} in {read}.", of_key(key)),
            vec![*at],
        );
    }
    let invoked = |read: usize| history.operations[reads[read].0].invoked;
    let mut lost: Vec<(Option<usize>, usize, &Value)> = Vec::new();
    for (value, element) in &elements {
        let after =
            |moment: Moment| element.known.is_some_and(|(known, by)| by.is_none() || known.index < moment.index);
        match (element.present, element.absent) {
            (Some(present), absent) if absent.is_none_or(|absent| absent < present) => {
                totals.stable += 1;
                let late = absent.map(invoked).filter(|moment| after(*moment));
                totals.stale += usize::from(late.is_some());
                let known = element.known.and_then(|(known, _)| known.time_ns);
                totals.stable_after.extend(match late {
                    Some(late) => nanos(known, late.time_ns),
                    None => known.map(|_| 0),
                });
            }
            (present, Some(absent)) if after(invoked(absent)) => {
                totals.lost += 1;
                let since = present.map_or(element.known.map(|(known, _)| known), |present| Some(invoked(present)));
                let known = element.known.and_then(|(known, _)| known.time_ns);
                totals.lost_after.extend(nanos(known, since.and_then(|since| since.time_ns)));
                lost.push((element.known.and_then(|(_, by)| by), reads[absent].0, value));
            }
            _ => totals.never_read += 1,
        }
    }
    lost.sort_unstable();
    if let Some((by, absent, value)) = lost.first() {
        let all: Vec<&Value> = lost.iter().map(|(.., value)| *value).collect();
        let read = describe_op(&history.operations[*absent]);
        let known = by.map_or("the initial state".into(), |by| describe_op(&history.operations[by]));
        let lines = vec![
            format!("lost: {}", list_values(&all)),
            format!("{value} was present according to {known}."),
            format!("It is missing from {read} and from all later reads."),
        ];
        let n = text::count(lost.len(), "element");
        let key_suffix = of_key(key);
        let core = elements[*value].added.into_iter().chain(*by).chain([*absent]).collect();
        findings.add_explained_violation(Lost, format!("{n}{key_suffix} lost."), lines, core);
    }
    Ok(())
}

/// Sets `absent` for each element, given `present`. Scans the reads backwards while keeping their intersection, which is
/// linear in their total size.
fn last_absences<'h>(reads: &[(usize, Vec<&'h Value>)], elements: &mut BTreeMap<&'h Value, SetElement>) {
    let mut everywhere: Option<Vec<&Value>> = None;
    for (number, (_, read)) in reads.iter().enumerate().rev() {
        everywhere = Some(match everywhere {
            None => {
                for element in elements.values_mut().filter(|element| element.present != Some(number)) {
                    element.absent = Some(number);
                }
                read.clone()
            }
            Some(before) => {
                // Both lists are sorted.
                let mut rest = read.iter().peekable();
                let (kept, missing): (Vec<&Value>, Vec<&Value>) = before.into_iter().partition(|value| {
                    while rest.next_if(|other| *other < value).is_some() {}
                    rest.peek().is_some_and(|other| *other == value)
                });
                for value in missing {
                    if let Some(element) = elements.get_mut(value) {
                        element.absent = Some(number);
                    }
                }
                kept
            }
        });
    }
}

fn report_unexpected(
    history: &Run<'_>,
    key: Option<&Value>,
    unexpected: &BTreeMap<&Value, usize>,
    failed: &BTreeSet<&Value>,
    findings: &mut Findings,
) {
    let Some((_, first)) = unexpected.iter().min_by_key(|(value, at)| (**at, **value)) else { return };
    let values: Vec<&Value> = unexpected.keys().copied().collect();
    let tried = values.iter().filter(|value| failed.contains(*value)).count();
    let n = text::count(unexpected.len(), "element");
    findings.add_explained_violation(
        Unexpected,
        format!("{n}{} read {}.", of_key(key), unexpected_reason(unexpected.len(), tried)),
        vec![
            format!("unexpected: {}", list_values(&values)),
            format!("first in {}", describe_op(&history.operations[*first])),
        ],
        vec![*first],
    );
}

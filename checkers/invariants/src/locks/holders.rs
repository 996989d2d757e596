//! Hold intervals for semaphores, read/write locks and fair mutexes.
//!
//! A lock is definitely held from a successful acquire's completion until the process next invokes a release that does
//! not fail, or forever if there is none. This interval is minimal, so a linearization (Herlihy and Wing, 1990) exists
//! exactly if the intervals obey the lock's rule. Failed and indeterminate acquires give no interval. Acquires may
//! nest; each release ends the latest one. A release by a process that cannot hold the lock is a violation, but an
//! indeterminate release may be retried.
//!
//! - `semaphore`: at most *n* permits are held at once. An operation's value is its number of permits; by default an
//!   acquire takes one and a release returns the whole last acquisition. If *n* is not configured, the peak is measured
//!   and the verdict is unknown.
//! - `rw-lock`: an exclusive holder excludes all other processes. `:read`, `:shared`, `acquire-read` and `read-lock`
//!   are shared; anything else is exclusive.
//! - `mutex-fair`: a first-come, first-served mutex (Lamport, *A New Solution of Dijkstra's Concurrent Programming
//!   Problem*, 1974). A *bypassed* request (invoked earlier, granted later) is a violation. Requests are ordered by
//!   invocation, since clients cannot observe arrival. Wait times are measured. A lock that is free at the end but has
//!   pending requests is *deadlocked*; a request that stays pending while a later one is granted is *starved*.
//!
//! O(n log n).

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{AnomalyKind, Run, operation};
use duress_core::history::{Function, Operation, Outcome, Value};

use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::UnsupportedInput;
use crate::operations::end;

/// The interval in which a successful acquire definitely held the lock.
#[derive(Clone, Copy)]
pub(super) struct HoldInterval {
    pub(super) acquire: usize,
    pub(super) release: Option<usize>,
    process: u64,
    pub(super) permits: u64,
    pub(super) exclusive: bool,
    pub(super) from: u64,
    to: u64,
}

pub(super) fn acquires(operation: &Operation) -> Option<bool> {
    match &operation.op.f {
        Function::Other(name) => match name.as_str() {
            "read-lock" | "write-lock" | "acquire-read" | "acquire-write" | "acquire-shared" | "acquire-exclusive" => {
                Some(true)
            }
            "read-unlock" | "write-unlock" | "release-read" | "release-write" | "release-shared"
            | "release-exclusive" => Some(false),
            _ => operation::acquires(&operation.op.f),
        },
        function => operation::acquires(function),
    }
}

/// Whether the mode is exclusive, if the function name or the value specifies a mode.
fn exclusive(operation: &Operation) -> Option<bool> {
    let parse_mode = |name: &str| match name {
        "read" | "shared" | "r" | "s" => Some(false),
        "write" | "exclusive" | "w" | "x" => Some(true),
        _ => None,
    };
    let value = match &operation.op.value {
        Value::Keyword(mode) | Value::Text(mode) | Value::Symbol(mode) => parse_mode(mode),
        _ => None,
    };
    operation.op.f.name().split('-').find_map(parse_mode).or(value)
}

fn permits(operation: &Operation) -> u64 {
    operation.op.value.as_int().and_then(|n| u64::try_from(n).ok()).filter(|n| *n > 0).unwrap_or(1)
}

/// The hold intervals and unmatched releases of one lock. With `counted`, a release may return part of an acquisition,
/// or several.
pub(super) fn holdings(
    history: &Run<'_>,
    operations: &[usize],
    counted: bool,
) -> Result<(Vec<HoldInterval>, Vec<usize>), UnsupportedInput> {
    let mut holdings: Vec<HoldInterval> = Vec::new();
    // The definite holds of each process, and its number of indeterminate ones.
    let mut held: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    let mut indeterminate: BTreeMap<u64, usize> = BTreeMap::new();
    let mut unmatched = Vec::new();
    for &at in operations {
        let operation = &history.operations[at];
        let process = operation.process.0;
        let acquires =
            acquires(operation).ok_or_else(|| UnsupportedInput::function(operation, "acquire and release"))?;
        if operation.outcome == Outcome::Ok {
            operation::validate_lock_result(operation)
                .map_err(|reason| UnsupportedInput::new(operation, reason.to_string()))?;
        }
        match (acquires, operation.outcome) {
            (_, Outcome::Fail) => {}
            (true, Outcome::Ok) => {
                held.entry(process).or_default().push(holdings.len());
                let permits = permits(operation);
                let exclusive = exclusive(operation) != Some(false);
                let from = end(operation);
                holdings.push(HoldInterval {
                    acquire: at,
                    release: None,
                    process,
                    permits,
                    exclusive,
                    from,
                    to: u64::MAX,
                });
            }
            (true, Outcome::Info) => *indeterminate.entry(process).or_default() += 1,
            (false, outcome) => {
                let mine = held.entry(process).or_default();
                let mut left = if counted && operation.op.value.as_int().is_some() { permits(operation) } else { 0 };
                let mut released = false;
                // A release that names a mode ends the latest hold in that mode.
                let meant = exclusive(operation).filter(|_| !counted);
                let meant = meant.and_then(|mode| mine.iter().rposition(|number| holdings[*number].exclusive == mode));
                if let Some(position) = meant {
                    let number = mine.remove(position);
                    mine.push(number);
                }
                while let Some(number) = mine.pop() {
                    released = true;
                    let holding = &mut holdings[number];
                    let rest = if left == 0 { 0 } else { holding.permits.saturating_sub(left) };
                    left = left.saturating_sub(holding.permits);
                    (holding.to, holding.release) = (operation.invoked.index, Some(at));
                    if rest > 0 {
                        // The remaining permits stay held.
                        let kept = HoldInterval { permits: rest, to: u64::MAX, release: None, ..*holding };
                        holding.permits -= rest;
                        mine.push(holdings.len());
                        holdings.push(kept);
                    }
                    if left == 0 {
                        break;
                    }
                }
                if released {
                    // An indeterminate release may be retried.
                    *indeterminate.entry(process).or_default() += usize::from(outcome == Outcome::Info);
                    continue;
                }
                match indeterminate.get_mut(&process).filter(|n| **n > 0) {
                    Some(n) => *n -= 1,
                    None if outcome == Outcome::Ok => unmatched.push(at),
                    None => {}
                }
            }
        }
    }
    Ok((holdings, unmatched))
}

pub(super) fn report_unmatched(history: &Run<'_>, key: Option<&Value>, unmatched: &[usize], findings: &mut Findings) {
    for at in unmatched {
        let description = describe_op(&history.operations[*at]);
        findings.add_violation(
            AnomalyKind::named("foreign_release"),
            format!("A release{} succeeded for a process that was not a holder: {description}.", of_key(key)),
            vec![*at],
        );
    }
}

/// Interval endpoints in order, as (history index, is start, interval index).
pub(super) fn endpoints(holdings: &[HoldInterval]) -> BTreeSet<(u64, bool, usize)> {
    let mut endpoints = BTreeSet::new();
    for (number, holding) in holdings.iter().enumerate() {
        endpoints.insert((holding.from, true, number));
        endpoints.insert((holding.to, false, number));
    }
    endpoints
}

/// Describes the given holds and returns their operations.
pub(super) fn holders(
    history: &Run<'_>,
    holdings: &[HoldInterval],
    indices: impl Iterator<Item = usize>,
) -> (Vec<String>, Vec<usize>) {
    let mut lines = Vec::new();
    let mut core = Vec::new();
    for holding in indices.map(|number| &holdings[number]) {
        let until = holding
            .release
            .map_or("never released".into(), |at| format!("until {}", describe_op(&history.operations[at])));
        lines.push(format!("{}, {until}", describe_op(&history.operations[holding.acquire])));
        core.extend([Some(holding.acquire), holding.release].into_iter().flatten());
    }
    (lines, core)
}

/// Conflicting pairs of overlapping holds, as (earlier, later).
fn conflicts(holdings: &[HoldInterval]) -> Vec<(usize, usize)> {
    // process → its current holds
    type Held = BTreeMap<u64, BTreeSet<usize>>;
    let mut found = Vec::new();
    let mut any = Held::new();
    let mut exclusive = Held::new();
    for (_, begins, number) in endpoints(holdings) {
        let own = &holdings[number];
        let both = [Some(&mut any), own.exclusive.then_some(&mut exclusive)];
        if !begins {
            for held in both.into_iter().flatten() {
                if let Some(mine) = held.get_mut(&own.process) {
                    mine.remove(&number);
                    if mine.is_empty() {
                        held.remove(&own.process);
                    }
                }
            }
            continue;
        }
        for held in both.into_iter().flatten() {
            held.entry(own.process).or_default().insert(number);
        }
        let against = if own.exclusive { &any } else { &exclusive };
        let others = against.iter().find(|(process, _)| **process != own.process);
        found.extend(others.and_then(|(_, held)| held.first()).map(|other| (*other, number)));
    }
    found
}

pub(super) fn report_conflicts(
    history: &Run<'_>,
    key: Option<&Value>,
    holdings: &[HoldInterval],
    findings: &mut Findings,
) -> usize {
    let found = conflicts(holdings);
    for (a, b) in &found {
        let (lines, core) = holders(history, holdings, [*a, *b].into_iter());
        let p = holdings[*a].process;
        let q = holdings[*b].process;
        let message = format!(
            "Processes {p} and {q} held the lock{} at the same time, at least one of them exclusively.",
            of_key(key)
        );
        findings.add_explained_violation(AnomalyKind::named("too_many_holders"), message, lines, core);
    }
    found.len()
}

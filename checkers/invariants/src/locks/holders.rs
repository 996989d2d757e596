//! Locks that several may hold: semaphores and read/write locks; and how fairly a lock is granted.
//!
//! An acquisition surely holds from its successful completion to the invocation of the same
//! process's next release that doesn't fail; for good, if there is none. That is also the shortest
//! that it can have held, so there is an order that agrees with real time (Herlihy and Wing, 1990)
//! if and only if these spans never break the rule. Acquisitions that failed hold nothing; of those
//! of unknown outcome, nothing is certain. A process may hold several times; each release ends the
//! acquisition before it. A release by a process that can't hold anything is a violation; one whose outcome
//! nobody knows may be repeated.
//!
//! - `semaphore`: at most *n* permits are held at once, where *n* is the setting. An acquisition takes as
//!   many as its value says (one if it says none), and a release gives back as many, or all of the last acquisition. Without the
//!   setting, how many were surely held at once is measured, and the verdict is unknown.
//! - `rw-lock`: while a process holds exclusively, no other holds. The value, or the function's name,
//!   says how: `:read`, `:shared`, `acquire-read`, `read-lock`; anything else is exclusive.
//! - `mutex-fair`: as a mutex, and an acquisition is granted before one that was invoked after it:
//!   if one is *bypassed* (invoked earlier, granted later), that is a violation, as first come first
//!   served asks it (Lamport, *A New Solution of Dijkstra's Concurrent Programming Problem*, 1974;
//!   requests count as made when invoked, since a client can't know when they arrive). Waits are
//!   measured. A lock with requests that never ended, which nobody can have held when the history
//!   ended, is *deadlocked*; a request that never ended though a later one was granted *starved*.
//!
//! O(n log n).

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{Run, operation};
use duress_core::history::{Function, Operation, Outcome, Value};

use crate::describe::{of_key, told};
use crate::findings::Findings;
use crate::invariant::Unfit;
use crate::operations::end;

/// One acquisition that succeeded, and what of it is certain.
#[derive(Clone, Copy)]
pub(super) struct Holding {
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

/// Whether it is about holding exclusively, or shared, where the function's name or the value says.
fn exclusive(operation: &Operation) -> Option<bool> {
    let says = |name: &str| match name {
        "read" | "shared" | "r" | "s" => Some(false),
        "write" | "exclusive" | "w" | "x" => Some(true),
        _ => None,
    };
    let value = match &operation.op.value {
        Value::Keyword(mode) | Value::Text(mode) | Value::Symbol(mode) => says(mode),
        _ => None,
    };
    operation.op.f.name().split('-').find_map(says).or(value)
}

fn permits(operation: &Operation) -> u64 {
    operation.op.value.as_int().and_then(|n| u64::try_from(n).ok()).filter(|n| *n > 0).unwrap_or(1)
}

/// The holdings of one lock, and releases of nothing. If they are `counted`, releases may give back a part of one, or several.
pub(super) fn holdings(
    history: &Run<'_>,
    operations: &[usize],
    counted: bool,
) -> Result<(Vec<Holding>, Vec<usize>), Unfit> {
    let mut holdings: Vec<Holding> = Vec::new();
    // What each process holds, and how often it may hold besides.
    let mut held: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    let mut perhaps: BTreeMap<u64, usize> = BTreeMap::new();
    let mut strange = Vec::new();
    for &at in operations {
        let operation = &history.operations[at];
        let process = operation.process.0;
        let acquires = acquires(operation).ok_or_else(|| Unfit::function(operation, "acquire and release"))?;
        if operation.outcome == Outcome::Ok {
            operation::says_done(operation).map_err(|why| Unfit::new(operation, why))?;
        }
        match (acquires, operation.outcome) {
            (_, Outcome::Fail) => {}
            (true, Outcome::Ok) => {
                held.entry(process).or_default().push(holdings.len());
                let (permits, exclusive) = (permits(operation), exclusive(operation) != Some(false));
                let from = end(operation);
                holdings.push(Holding { acquire: at, release: None, process, permits, exclusive, from, to: u64::MAX });
            }
            (true, Outcome::Info) => *perhaps.entry(process).or_default() += 1,
            (false, outcome) => {
                let mine = held.entry(process).or_default();
                let mut left = if counted && operation.op.value.as_int().is_some() { permits(operation) } else { 0 };
                let mut gave = false;
                // Who says which one it gives back doesn't mean the last.
                let meant = exclusive(operation).filter(|_| !counted);
                let meant = meant.and_then(|mode| mine.iter().rposition(|number| holdings[*number].exclusive == mode));
                if let Some(place) = meant {
                    let number = mine.remove(place);
                    mine.push(number);
                }
                while let Some(number) = mine.pop() {
                    gave = true;
                    let holding = &mut holdings[number];
                    let rest = if left == 0 { 0 } else { holding.permits.saturating_sub(left) };
                    left = left.saturating_sub(holding.permits);
                    (holding.to, holding.release) = (operation.invoked.index, Some(at));
                    if rest > 0 {
                        // The others are held on.
                        let kept = Holding { permits: rest, to: u64::MAX, release: None, ..*holding };
                        holding.permits -= rest;
                        mine.push(holdings.len());
                        holdings.push(kept);
                    }
                    if left == 0 {
                        break;
                    }
                }
                if gave {
                    // It may not have happened, and be asked for again.
                    *perhaps.entry(process).or_default() += usize::from(outcome == Outcome::Info);
                    continue;
                }
                match perhaps.get_mut(&process).filter(|n| **n > 0) {
                    Some(n) => *n -= 1,
                    None if outcome == Outcome::Ok => strange.push(at),
                    None => {}
                }
            }
        }
    }
    Ok((holdings, strange))
}

pub(super) fn tell_strange(history: &Run<'_>, key: Option<&Value>, strange: &[usize], findings: &mut Findings) {
    for at in strange {
        let said = told(&history.operations[*at]);
        findings.wrong(format!("A release{} succeeded by who held nothing: {said}.", of_key(key)), vec![*at]);
    }
}

/// Beginnings and ends of holdings, in order: (place, begins, number).
pub(super) fn moments(holdings: &[Holding]) -> BTreeSet<(u64, bool, usize)> {
    let mut moments = BTreeSet::new();
    for (number, holding) in holdings.iter().enumerate() {
        moments.insert((holding.from, true, number));
        moments.insert((holding.to, false, number));
    }
    moments
}

/// Who holds, told once.
pub(super) fn holders(
    history: &Run<'_>,
    holdings: &[Holding],
    who: impl Iterator<Item = usize>,
) -> (Vec<String>, Vec<usize>) {
    let mut lines = Vec::new();
    let mut core = Vec::new();
    for holding in who.map(|number| &holdings[number]) {
        let until =
            holding.release.map_or("never released".into(), |at| format!("until {}", told(&history.operations[at])));
        lines.push(format!("{}, {until}", told(&history.operations[holding.acquire])));
        core.extend([Some(holding.acquire), holding.release].into_iter().flatten());
    }
    (lines, core)
}

/// Pairs of holdings that overlap and must not; each with the one that began later.
fn conflicts(holdings: &[Holding]) -> Vec<(usize, usize)> {
    // process → what it holds
    type Held = BTreeMap<u64, BTreeSet<usize>>;
    let mut found = Vec::new();
    let (mut any, mut exclusive) = (Held::new(), Held::new());
    for (_, begins, number) in moments(holdings) {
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

pub(super) fn tell_conflicts(
    history: &Run<'_>,
    key: Option<&Value>,
    holdings: &[Holding],
    findings: &mut Findings,
) -> usize {
    let found = conflicts(holdings);
    for (a, b) in &found {
        let (lines, core) = holders(history, holdings, [*a, *b].into_iter());
        let (p, q) = (holdings[*a].process, holdings[*b].process);
        let sentence = format!("Processes {p} and {q} held the lock{} at once, not both shared.", of_key(key));
        findings.wrong_because(sentence, lines, core);
    }
    found.len()
}

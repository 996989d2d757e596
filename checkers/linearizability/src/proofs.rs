//! Short proofs of violations, for histories that shrinking cannot reduce.
//!
//! In a chain of CAS or lock operations, each call depends on all earlier ones. The contradiction is often local
//! nonetheless: a read of an overwritten value, or more acquisitions than releases. A proof usually only explains a
//! verdict, but it decides one when indeterminate calls make the search expensive.

use std::collections::BTreeMap;

use duress_checker_api::RegisterOp;
use duress_checker_api::values::NIL;

use crate::models::counter::{Counter, CounterOp, CounterRet};
use crate::models::locks::{Lock, LockOp};
use crate::models::register::{Register, RegisterRet};
use crate::search::entry::Entries;
use crate::search::{Entry, Outcome};

/// A non-linearizable set of calls and an explanation.
pub(crate) struct ViolationProof {
    /// The calls, as indices.
    pub(crate) calls: Vec<usize>,
    /// The violation, phrased as the start of a sentence.
    pub(crate) reason: String,
}

impl ViolationProof {
    fn new(calls: impl IntoIterator<Item = usize>, reason: impl Into<String>) -> ViolationProof {
        let mut calls: Vec<usize> = calls.into_iter().collect();
        calls.sort_unstable();
        calls.dedup();
        ViolationProof { calls, reason: reason.into() }
    }

    /// The equivalent search outcome: a failure no later than the last return of these calls.
    pub(crate) fn outcome<O, R>(&self, entries: &[Entry<O, R>]) -> Option<Outcome> {
        let ends = self.calls.iter().filter_map(|at| Some((entries[*at].returned.as_ref()?.0, *at)));
        ends.max().map(|(_, stuck)| Outcome::NotLinearizable { stuck })
    }
}

/// Longer lock histories do not try every call as a proof's start, which takes quadratic time.
const MAX_EXHAUSTIVE_CALLS: usize = 4_000;

/// The number of calls before the first failure that are searched for a shorter proof.
const LOOKBACK_CALLS: usize = 96;

/// The maximum number of calls in a short proof.
const MAX_PROOF_CALLS: usize = 12;

/// After everything else.
const NEVER: u64 = u64::MAX;

/// Finds the earliest register violation of these kinds: a read of an unwritten or overwritten value, or more
/// successful CAS operations from a value than writes of it. O(n log n).
pub(crate) fn register(entries: &Entries<Register<u32>>) -> Option<ViolationProof> {
    let end = |at: usize| entries[at].returned.as_ref().map_or(NEVER, |(end, _)| *end);
    let sets = |at: usize| match (&entries[at].op, &entries[at].returned) {
        (RegisterOp::Write(value), _) => Some(*value),
        (RegisterOp::Cas { .. }, Some((_, RegisterRet::Mismatch))) => None,
        (RegisterOp::Cas { to, .. }, _) => Some(*to),
        (RegisterOp::Read, _) => None,
    };
    let observed = |at: usize| match (&entries[at].op, &entries[at].returned) {
        (RegisterOp::Read, Some((_, RegisterRet::Value(value)))) => Some(*value),
        (RegisterOp::Cas { from, .. }, Some((_, RegisterRet::Done))) => Some(*from),
        _ => None,
    };
    let mut setters: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    let mut changes: Vec<(u64, usize, u32)> = Vec::new();
    let mut observations: Vec<(u64, usize, u32)> = Vec::new();
    // Successful cas that replaced a value.
    let mut taken: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for at in 0..entries.len() {
        if let Some(value) = sets(at) {
            setters.entry(value).or_default().push(at);
            changes.extend((end(at) != NEVER).then_some((end(at), at, value)));
        }
        if let Some(value) = observed(at) {
            observations.push((end(at), at, value));
            if sets(at).is_some_and(|to| to != value) {
                taken.entry(value).or_default().push(at);
            }
        }
    }
    changes.sort_unstable();
    observations.sort_unstable();
    // For each prefix of completed updates: the two invoked last that set different values.
    let mut latest: Vec<[Option<(u64, usize, u32)>; 2]> = Vec::with_capacity(changes.len());
    for (_, at, value) in &changes {
        let this = Some((entries[*at].invoked, *at, *value));
        let [first, second] = latest.last().copied().unwrap_or_default();
        latest.push(match first {
            Some((.., known)) if known == *value => [first.max(this), second],
            _ if this > first => [this, first],
            _ => [first, second.max(this)],
        });
    }
    // For each value and each invocation that sets it: the two setters so far that return last.
    let running = |setters: &[usize]| {
        let mut setters = setters.to_vec();
        setters.sort_by_key(|at| entries[*at].invoked);
        let mut last = [None; 2];
        let add = |at: usize| {
            let this = Some((end(at), at));
            last = [last[0].max(this), last[1].max(last[0].min(this))];
            (entries[at].invoked, last)
        };
        setters.into_iter().map(add).collect::<Vec<_>>()
    };
    let last_setters: BTreeMap<u32, _> = setters.iter().map(|(value, setters)| (*value, running(setters))).collect();
    let replaced = |(_, at, value): &(u64, usize, u32)| {
        let by =
            last_setters.get(value).and_then(|by| by[..by.partition_point(|(invoked, _)| *invoked <= end(*at))].last());
        let source =
            by.and_then(|(_, last)| last.iter().flatten().map(|(_, setter)| *setter).find(|setter| setter != at));
        let set = match source {
            Some(source) => end(source),
            None if *value == NIL => 0,
            None => return Some(ViolationProof::new([*at], "an operation observed a value that was never written")),
        };
        let completed = changes.partition_point(|(ended, ..)| *ended < entries[*at].invoked);
        let last = latest.get(completed.checked_sub(1)?)?;
        let (began, change, _) = last.iter().flatten().find(|(.., other)| other != value)?;
        let after = set != NEVER && (source.is_none() || *began > set);
        after.then(|| {
            ViolationProof::new(
                source.into_iter().chain([*change, *at]),
                "an operation observed a value that had already been overwritten",
            )
        })
    };
    let stale = observations.iter().find_map(|look| Some((look.0, replaced(look)?)));
    let twice = taken.iter().filter_map(|(value, taken)| {
        let setters = setters.get(value).map_or(&[][..], Vec::as_slice);
        let occurrences = setters.len() + usize::from(*value == NIL);
        let mut taken = taken.clone();
        taken.sort_by_key(|at| end(*at));
        taken.truncate(occurrences + 1);
        let calls = taken.iter().chain(setters).copied();
        let reason = if occurrences == 1 {
            "two cas operations replaced a value that the register held only once".to_string()
        } else {
            format!(
                "{} cas operations replaced a value that the register held only {occurrences} times",
                occurrences + 1
            )
        };
        let proof = ViolationProof::new(calls, reason);
        (taken.len() > occurrences && proof.calls.len() <= MAX_PROOF_CALLS)
            .then(|| (taken.last().map_or(0, |at| end(*at)), proof))
    });
    stale
        .into_iter()
        .chain(twice)
        .min_by_key(|(completed, proof)| (*completed, proof.calls.len()))
        .map(|(_, proof)| proof)
}

/// The projection of a call onto one register of a larger object.
pub(crate) type RegisterView = Entry<RegisterOp<u32>, RegisterRet<u32>>;

/// Finds the earliest proof on any single register of a composite object. A linearization of the object projects to one
/// of each register. `views` projects a call onto the registers that it accesses.
pub(crate) fn per_register<'e, O: 'e, R: 'e>(
    entries: &'e [Entry<O, R>],
    views: impl Fn(&'e Entry<O, R>) -> Vec<(u32, RegisterView)>,
) -> Option<ViolationProof> {
    let mut registers: BTreeMap<u32, (Vec<usize>, Vec<RegisterView>)> = BTreeMap::new();
    for (at, entry) in entries.iter().enumerate() {
        for (register, view) in views(entry) {
            let (calls, seen) = registers.entry(register).or_default();
            calls.push(at);
            seen.push(view);
        }
    }
    let proofs = registers.into_values().filter_map(|(calls, seen)| {
        let ViolationProof { calls: found, reason } = register(&seen)?;
        let completed = found.iter().filter_map(|at| seen[*at].returned.as_ref()).map(|(end, _)| *end).max();
        Some((completed, ViolationProof::new(found.into_iter().map(|at| calls[at]), reason)))
    });
    proofs.min_by_key(|(completed, proof)| (*completed, proof.calls.len())).map(|(_, proof)| proof)
}

/// Finds an interval in which an unowned lock's definite acquisitions exceed its possible releases by at least two, or
/// vice versa.
pub(crate) fn lock(entries: &Entries<Lock>) -> Option<ViolationProof> {
    let end = |at: usize| entries[at].returned.as_ref().map_or(NEVER, |(end, _)| *end);
    let takes = |at: usize| matches!(entries[at].op, LockOp::Acquire(_));
    let sorted_events = sorted_events(entries);
    let since = |from: u64| {
        // [releases, acquires] that definitely and that possibly took effect since `from`.
        let mut definite = [0i64; 2];
        let mut possible = [0i64; 2];
        for at in (0..entries.len()).filter(|at| entries[*at].invoked < from && end(*at) >= from) {
            possible[usize::from(takes(at))] += 1;
        }
        for (now, returns, at) in sorted_events.iter().filter(|(now, ..)| *now >= from) {
            let kind = usize::from(takes(*at));
            match returns {
                false => possible[kind] += 1,
                true => definite[kind] += i64::from(entries[*at].invoked >= from),
            }
            if !returns {
                continue;
            }
            let taken = definite[1] - possible[0];
            let given = definite[0] - possible[1];
            // The lock starts free, so one excess release suffices.
            let least_given = if from == 0 { 1 } else { 2 };
            if taken >= 2 || given >= least_given {
                let size = (definite[usize::from(taken >= 2)] + possible[usize::from(taken < 2)]) as usize;
                return Some((size, from, *now, taken >= 2));
            }
        }
        None
    };
    let whole = since(0);
    let (until, max_starts) =
        if entries.len() > MAX_EXHAUSTIVE_CALLS { (whole?.2, LOOKBACK_CALLS) } else { (NEVER, MAX_EXHAUSTIVE_CALLS) };
    let starts = sorted_events.iter().rev().filter(|(from, returns, _)| !returns && *from < until).take(max_starts);
    let (_, from, to, taken) = starts.filter_map(|(from, ..)| since(*from)).chain(whole).min()?;
    let is_involved = |at: &usize| match takes(*at) == taken {
        true => entries[*at].invoked >= from && end(*at) <= to,
        false => entries[*at].invoked <= to && end(*at) >= from,
    };
    let calls: Vec<usize> = (0..entries.len()).filter(is_involved).collect();
    let acquires = calls.iter().filter(|at| takes(**at)).count();
    let releases = calls.iter().filter(|at| !takes(**at)).count();
    let times = |n: usize| if n == 1 { "once".to_string() } else { format!("{n} times") };
    let describe = |verb: &str, n: usize| match n {
        0 => format!("not {verb}"),
        n => format!("{verb} at most {}", times(n)),
    };
    let reason = if taken {
        format!("the lock was acquired {} but {} in between", times(acquires), describe("released", releases))
    } else {
        format!("the lock was released {} but {} in between", times(releases), describe("acquired", acquires))
    };
    Some(ViolationProof::new(calls, reason))
}

/// Finds a counter read outside the range reachable from the start or from an earlier read. O(n log n).
pub(crate) fn counter(entries: &Entries<Counter>) -> Option<ViolationProof> {
    let end = |at: usize| entries[at].returned.as_ref().map_or(NEVER, |(end, _)| *end);
    let count = |at: usize| match &entries[at].returned {
        Some((end, CounterRet::Count(count))) => Some((*end, at, *count)),
        _ => None,
    };
    let mut reads: Vec<(u64, usize, i128)> = (0..entries.len()).filter_map(count).collect();
    reads.sort_unstable();
    let between = |first: Option<&(u64, usize, i128)>, last: &(u64, usize, i128), among: &[usize]| {
        let (from_sure, from_may, base) =
            first.map_or((0, 0, 0), |(end, at, count)| (*end, entries[*at].invoked, *count));
        let to_sure = entries[last.1].invoked;
        let to_may = last.0;
        let mut low = base;
        let mut high = base;
        let mut adds = Vec::new();
        for (at, entry) in among.iter().map(|at| (*at, &entries[*at])) {
            let CounterOp::Add(amount) = entry.op else { continue };
            let amount = i128::from(amount);
            let definite = (first.is_none() || entry.invoked > from_sure) && end(at) < to_sure;
            let possible = entry.invoked <= to_may && (first.is_none() || end(at) >= from_may);
            adds.extend((definite || possible).then_some(at));
            low += if amount > 0 {
                if definite { amount } else { 0 }
            } else if possible {
                amount
            } else {
                0
            };
            high += if amount < 0 {
                if definite { amount } else { 0 }
            } else if possible {
                amount
            } else {
                0
            };
        }
        if (low..=high).contains(&last.2) {
            return None;
        }
        let range = if low == high { low.to_string() } else { format!("{low} to {high}") };
        let since = first.map_or(String::new(), |(.., count)| format!(" after {count} had been read"));
        let reason = format!("a read returned {}{since}, but only {range} was possible", last.2);
        Some(ViolationProof::new(first.map(|(_, at, _)| *at).into_iter().chain(adds).chain([last.1]), reason))
    };
    let last = first_miscount(entries).and_then(|wrong| reads.iter().position(|read| read.1 == wrong));
    let mut among: Vec<usize> = (0..entries.len()).collect();
    let whole = last.and_then(|at| between(None, &reads[at], &among));
    let until = last.map_or(reads.len(), |at| at + 1);
    let near = &reads[until.saturating_sub(LOOKBACK_CALLS)..until];
    let from = near.iter().map(|read| entries[read.1].invoked).min()?;
    let to = near.last()?.0;
    among.retain(|at| end(*at) >= from && entries[*at].invoked <= to);
    let shorter = near.iter().rev().take(LOOKBACK_CALLS / 2).flat_map(|read| {
        let before = near.iter().rev().filter(|first| first.0 < entries[read.1].invoked).take(MAX_PROOF_CALLS);
        before.filter_map(|first| between(Some(first), read, &among))
    });
    whole.into_iter().chain(shorter).min_by_key(|proof| proof.calls.len())
}

/// The first read to return a count outside the range reachable from the start.
fn first_miscount(entries: &Entries<Counter>) -> Option<usize> {
    // Sums of [increments, decrements] over invoked calls and over completed calls.
    let mut started = [0i128; 2];
    let mut completed = [0i128; 2];
    let mut sure_at_call = BTreeMap::new();
    for (_, returns, at) in sorted_events(entries) {
        match (entries[at].op, returns, entries[at].returned) {
            (CounterOp::Add(amount), false, _) => started[usize::from(amount < 0)] += i128::from(amount),
            (CounterOp::Add(amount), true, _) => completed[usize::from(amount < 0)] += i128::from(amount),
            (_, true, Some((_, CounterRet::Count(count)))) => {
                let [added, taken]: [i128; 2] = sure_at_call.remove(&at)?;
                if !(added + started[1]..=started[0] + taken).contains(&count) {
                    return Some(at);
                }
            }
            _ => _ = sure_at_call.insert(at, completed),
        }
    }
    None
}

/// All invocations and returns in order, as (time, is return, call index).
fn sorted_events<O, R>(entries: &[Entry<O, R>]) -> Vec<(u64, bool, usize)> {
    let mut sorted_events = Vec::with_capacity(entries.len() * 2);
    for (at, entry) in entries.iter().enumerate() {
        sorted_events.push((entry.invoked, false, at));
        sorted_events.extend(entry.returned.as_ref().map(|(end, _)| (*end, true, at)));
    }
    sorted_events.sort_unstable();
    sorted_events
}

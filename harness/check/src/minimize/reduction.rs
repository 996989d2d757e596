//! Removes operations from an invalid history for as long as it stays invalid.
//!
//! An operation may only be left out if that can't make a valid history invalid, or the result would show
//! something that never happened. These may: all operations on a key; whatever came after; an operation that
//! only looks, or had no effect; and, where values mean nothing but themselves, a change that nobody who is left
//! has seen. Where the end of a history decides, nothing is cut off, and reads stay.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use duress_checker_api::{Budget, Run, Settings, Verdict};
use duress_core::history::{EventKind, Failed, Imported, Operation, Outcome, Value};

use crate::Model;

/// Models to which values mean nothing but themselves.
const OPAQUE: [&str; 7] =
    ["register", "cas-register", "multi-register", "linearizable", "set", "list-append", "rw-register"];

/// The model whose values are texts that are read one behind the other.
const TEXTS: &str = "kv";

/// Models that ask for something to have happened in the end: the beginning of a valid history may be invalid.
const EVENTUAL: [&str; 8] =
    ["set-final", "set-full", "set-replicas", "pn-counter", "total-queue", "exactly-once-queue", "kafka", "mutex-fair"];

pub(super) fn judged(judge: &Model, history: &Imported, time: Duration) -> Verdict {
    let settings = Settings { budget: Budget { time, ..Budget::default() }, ..Settings::default() };
    duress_checker_api::judge(judge.checker(), &Run::imported(history), &settings).verdict
}

pub(super) struct Reduction<'a> {
    judge: &'a Model,
    whole: &'a Imported,
    /// Whether values mean nothing but themselves.
    pub(super) opaque: bool,
    /// Which operations are left.
    kept: Vec<bool>,
    /// What ended at this entry or later has no end.
    cut: u64,
    until: Instant,
    pub(super) tries: u64,
}

impl<'a> Reduction<'a> {
    pub(super) fn new(judge: &'a Model, whole: &'a Imported, time: Duration) -> Self {
        let (opaque, kept) =
            (judge.built_in_name().is_some_and(|name| OPAQUE.contains(&name)), vec![true; whole.operations.len()]);
        Reduction { judge, whole, opaque, kept, cut: u64::MAX, until: Instant::now() + time, tries: 0 }
    }

    /// Whether it came to its end.
    pub(super) fn all(&mut self) -> bool {
        self.keys();
        if EVENTUAL.contains(&self.judge.name()) {
            return true;
        }
        self.end();
        let count = self.kept.len();
        let mut size = count.div_ceil(2).max(1);
        loop {
            let mut smaller = false;
            // From the end: what was seen last frees what was written before.
            for from in (0..count).step_by(size).collect::<Vec<_>>().into_iter().rev() {
                if Instant::now() >= self.until {
                    return false;
                }
                smaller |= self.without(from..(from + size).min(count));
            }
            if size == 1 && !smaller {
                return true;
            }
            size = if smaller && size == 1 { 1 } else { (size / 2).max(1) };
        }
    }

    /// Leaves only the key on which it goes wrong, where one does.
    fn keys(&mut self) {
        let operations = &self.whole.operations;
        if operations.iter().any(|operation| operation.op.key.is_none()) {
            return;
        }
        let keys: BTreeSet<&Value> = operations.iter().filter_map(|operation| operation.op.key.as_ref()).collect();
        let mut keys: Vec<&Value> = keys.into_iter().collect();
        while keys.len() > 1 && Instant::now() < self.until {
            let half = keys.split_off(keys.len() / 2);
            let on = |keys: &[&Value]| -> Vec<bool> {
                operations
                    .iter()
                    .map(|operation| operation.op.key.as_ref().is_some_and(|key| keys.contains(&key)))
                    .collect()
            };
            if self.attempt(on(&keys), self.cut) {
                continue;
            }
            if !self.attempt(on(&half), self.cut) {
                return;
            }
            keys = half;
        }
    }

    /// Leaves out what came after it had gone wrong.
    fn end(&mut self) {
        let (mut low, mut high) = (0, self.whole.entries + 1);
        while high - low > 1 && Instant::now() < self.until {
            let middle = low + (high - low) / 2;
            let kept = self.whole.operations.iter().zip(&self.kept);
            let kept = kept.map(|(operation, kept)| *kept && operation.invoked.index < middle).collect();
            if self.attempt(kept, middle) { high = middle } else { low = middle }
        }
    }

    /// Leaves out those of these operations that may be, if it is still invalid then.
    fn without(&mut self, range: std::ops::Range<usize>) -> bool {
        let mut kept = self.kept.clone();
        let free = |operation: &Operation| {
            let looks = operation.op.f.reads() || matches!(operation.op.f.name(), "contains" | "peek" | "size");
            looks || operation.outcome == Outcome::Fail
        };
        range.clone().filter(|at| free(&self.whole.operations[*at])).for_each(|at| kept[at] = false);
        // Who saw that a value was not there may have seen any other.
        let asserts = |(operation, kept): (&Operation, &bool)| *kept && operation.outcome == Outcome::Fail;
        let asserted =
            self.whole.conventions.failed == Failed::Assert && self.whole.operations.iter().zip(&kept).any(asserts);
        let texts = self.judge.built_in_name() == Some(TEXTS);
        if (self.opaque || texts) && !asserted {
            // In reverse: a cas has seen what was written before it.
            let mut seen = self.seen(&kept);
            for at in range.clone().rev().filter(|at| self.kept[*at]) {
                let operation = &self.whole.operations[at];
                // What takes away is seen by those who see nothing.
                if !kept[at] || matches!(operation.op.name(), "remove" | "delete") {
                    continue;
                }
                let own = observed(operation, self.cut);
                let written = written(operation);
                // Keywords are not followed, and nil may be read as anything empty.
                let unseen = written.iter().any(|value| !value.is_nil())
                    && written.iter().all(|value| {
                        if let (true, Value::Text(part)) = (texts, value) {
                            let shows =
                                |whole: &Value| matches!(whole, Value::Text(whole) if whole.contains(part.as_str()));
                            return !part.is_empty() && !seen.keys().any(shows);
                        }
                        let own = own.iter().filter(|one| *one == value).count();
                        seen.get(value).copied().unwrap_or(0) <= own
                    });
                if unseen {
                    kept[at] = false;
                    own.iter().for_each(|value| *seen.entry(value.clone()).or_default() -= 1);
                }
            }
        }
        kept != self.kept && self.attempt(kept, self.cut)
    }

    /// How often each value was seen by those that are left.
    fn seen(&self, kept: &[bool]) -> BTreeMap<Value, usize> {
        let mut seen = BTreeMap::new();
        for (operation, _) in self.whole.operations.iter().zip(kept).filter(|(_, kept)| **kept) {
            observed(operation, self.cut).into_iter().for_each(|value| *seen.entry(value).or_default() += 1);
        }
        seen
    }

    fn attempt(&mut self, kept: Vec<bool>, cut: u64) -> bool {
        let before = (std::mem::replace(&mut self.kept, kept), std::mem::replace(&mut self.cut, cut));
        self.tries += 1;
        let left = self.until.saturating_duration_since(Instant::now());
        let invalid = judged(self.judge, &self.history(), left) == Verdict::Invalid;
        if !invalid {
            (self.kept, self.cut) = before;
        }
        invalid
    }

    /// What is left.
    pub(super) fn history(&self) -> Imported {
        let cut = |operation: &Operation| {
            let mut operation = operation.clone();
            if operation.completed.is_some_and(|end| end.index >= self.cut) {
                (operation.completed, operation.outcome, operation.result) = (None, Outcome::Info, None);
            }
            operation
        };
        let kept = self.whole.operations.iter().zip(&self.kept).filter(|(_, kept)| **kept);
        let operations: Vec<Operation> = kept.map(|(operation, _)| cut(operation)).collect();
        let places =
            operations.iter().flat_map(|o| [Some(o.invoked), o.completed]).flatten().map(|moment| moment.index);
        let places: BTreeSet<u64> = places.collect();
        let stays = |(at, event): (usize, &duress_core::history::Event)| {
            let ours = matches!(event.kind, EventKind::Invoke(_) | EventKind::Complete(_));
            let stays = if ours {
                places.contains(&(at as u64))
            } else {
                matches!(event.kind, EventKind::Header(_) | EventKind::Phase { .. })
            };
            stays.then(|| event.clone())
        };
        Imported {
            format: self.whole.format,
            conventions: self.whole.conventions,
            operations,
            nemesis: Vec::new(),
            entries: self.whole.entries,
            independent: self.whole.independent,
            events: self.whole.events.iter().enumerate().filter_map(stays).collect(),
            truncated: self.whole.truncated,
            account: self.whole.account.clone(),
        }
    }
}

/// The numbers, texts and nils in a value.
fn leaves(value: &Value, found: &mut Vec<Value>) {
    match value {
        Value::Vector(items) | Value::Set(items) => items.iter().for_each(|item| leaves(item, found)),
        Value::Map(entries) => entries.iter().for_each(|(key, value)| {
            leaves(key, found);
            leaves(value, found);
        }),
        Value::Tagged(_, inner) => leaves(inner, found),
        Value::Keyword(_) => {}
        leaf => found.push(leaf.clone()),
    }
}

/// What an operation may have put there.
fn written(operation: &Operation) -> Vec<Value> {
    let mut found = Vec::new();
    leaves(&operation.op.value, &mut found);
    found
}

/// What an operation has seen: its result and, of a cas, what it compared with.
fn observed(operation: &Operation, cut: u64) -> Vec<Value> {
    let mut found = Vec::new();
    let over = operation.completed.is_some_and(|end| end.index < cut);
    let looked = operation.op.f.reads() || operation.result.as_ref() != Some(&operation.op.value);
    if let (true, true, Some(result)) = (over, looked, &operation.result) {
        // Yes or no is said of what was asked for.
        if matches!(result, Value::Bool(_)) {
            leaves(&operation.op.value, &mut found);
        }
        leaves(result, &mut found);
    }
    if let ("cas", Some([from, _])) = (operation.op.name(), operation.op.value.as_sequence()) {
        leaves(from, &mut found);
    }
    found
}

//! Removes operations from an invalid history for as long as it stays invalid.
//!
//! A removal must never make a valid history invalid, or the counterexample would show a violation that did not happen.
//! Safe removals are: all operations on a key; a suffix; a read-only or failed operation; and, if values are opaque, a
//! write that no remaining operation observed. Models that check the final state keep the suffix and the final reads.
//! Collections and transactions also lose whole elements; see [`Projection`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use duress_checker_api::{Budget, Run, Settings, Verdict};
use duress_core::ddmin;
use duress_core::history::{EventKind, FailureSemantics, Function, Imported, Operation, Outcome, Value};

use super::projection::{Projection, Removable};
use crate::Model;

/// Models that only compare values for equality.
const OPAQUE: [&str; 7] =
    ["register", "cas-register", "multi-register", "linearizable", "set", "list-append", "rw-register"];

/// The model whose reads return concatenated strings.
const STRING_MODEL: &str = "kv";

/// Models with eventual properties, for which a prefix of a valid history may be invalid.
const EVENTUAL: [&str; 8] =
    ["set-final", "set-full", "set-replicas", "pn-counter", "total-queue", "exactly-once-queue", "kafka", "mutex-fair"];

pub(super) fn check_verdict(model: &Model, history: &Imported, time: Duration) -> Verdict {
    let settings = Settings { budget: Budget { time, ..Budget::default() }, ..Settings::default() };
    duress_checker_api::run_checker(model.checker(), &Run::imported(history), &settings).verdict
}

pub(super) struct Reduction<'a> {
    model: &'a Model,
    original: &'a Imported,
    /// Whether the model only compares values for equality.
    pub(super) opaque: bool,
    /// Whether appends return values of the store, which may happen to equal their arguments.
    appends_observe: bool,
    /// For each operation, whether it is retained.
    kept: Vec<bool>,
    /// Completions at or after this entry index are dropped.
    cut: u64,
    projection: Option<Projection<'a>>,
    deadline: Instant,
    pub(super) tries: u64,
}

impl<'a> Reduction<'a> {
    pub(super) fn new(model: &'a Model, original: &'a Imported, time: Duration) -> Self {
        let opaque = model.built_in_name().is_some_and(|name| OPAQUE.contains(&name));
        let kept = vec![true; original.operations.len()];
        let projection = model.built_in_name().and_then(|name| Projection::new(name, &original.operations));
        Reduction {
            model,
            original,
            opaque,
            appends_observe: original.operations.iter().any(|o| {
                is_append(o)
                    && o.result.as_ref().is_some_and(|result| result.as_text().is_some() && *result != o.op.value)
            }),
            kept,
            cut: u64::MAX,
            projection,
            deadline: Instant::now() + time,
            tries: 0,
        }
    }

    /// Runs all reduction passes. Returns whether they finished before the deadline.
    pub(super) fn run(&mut self) -> bool {
        self.keys();
        self.project();
        if EVENTUAL.contains(&self.model.name()) {
            return Instant::now() < self.deadline;
        }
        self.truncate_suffix();
        let deadline = self.deadline;
        // Go backwards: removing a read makes earlier writes removable.
        let mut left: Vec<usize> = (0..self.kept.len()).rev().filter(|at| self.kept[*at]).collect();
        loop {
            let before = left.len();
            ddmin::minimize(left, |cuts| {
                cuts.take_while(|_| Instant::now() < deadline).position(|cut| {
                    let chunk = cut.removed();
                    // Only some operations of a chunk may be removable.
                    self.try_remove(chunk[chunk.len() - 1]..chunk[0] + 1);
                    chunk.iter().all(|at| !self.kept[*at])
                })
            });
            left = (0..self.kept.len()).rev().filter(|at| self.kept[*at]).collect();
            if left.len() == before {
                return Instant::now() < deadline;
            }
        }
    }

    /// Bisects the keys to find one that is invalid on its own.
    fn keys(&mut self) {
        let operations = &self.original.operations;
        if operations.iter().any(|operation| operation.op.key.is_none()) {
            return;
        }
        let keys: BTreeSet<&Value> = operations.iter().filter_map(|operation| operation.op.key.as_ref()).collect();
        let mut keys: Vec<&Value> = keys.into_iter().collect();
        while keys.len() > 1 && Instant::now() < self.deadline {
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

    /// Removes reads and then elements, in chunks of decreasing size.
    fn project(&mut self) {
        let Some(projection) = &self.projection else { return };
        for mut parts in projection.removable(&self.kept) {
            parts.reverse();
            ddmin::minimize(parts, |mut cuts| cuts.position(|cut| self.try_project(cut.removed())));
        }
    }

    /// Removes `parts`, provided that the history stays invalid.
    fn try_project(&mut self, parts: &[Removable<'a>]) -> bool {
        let Some(projection) = self.projection.as_mut().filter(|_| Instant::now() < self.deadline) else {
            return false;
        };
        projection.removed.extend(parts);
        let kept = self.kept.iter().enumerate().map(|(at, kept)| *kept && projection.keeps(at)).collect();
        let invalid = self.attempt(kept, self.cut);
        if let (false, Some(projection)) = (invalid, &mut self.projection) {
            parts.iter().for_each(|part| _ = projection.removed.remove(part));
        }
        invalid
    }

    /// Removes the suffix after the violation.
    fn truncate_suffix(&mut self) {
        let mut low = 0;
        let mut high = self.original.entries + 1;
        while high - low > 1 && Instant::now() < self.deadline {
            let middle = low + (high - low) / 2;
            let kept = self.original.operations.iter().zip(&self.kept);
            let kept = kept.map(|(operation, kept)| *kept && operation.invoked.index < middle).collect();
            if self.attempt(kept, middle) { high = middle } else { low = middle }
        }
    }

    /// Removes the removable operations in `range`, provided that the history stays invalid.
    fn try_remove(&mut self, range: std::ops::Range<usize>) -> bool {
        let mut kept = self.kept.clone();
        let is_removable = |operation: &Operation| {
            let is_read_only =
                operation.op.f.is_read() || matches!(operation.op.f.name(), "contains" | "peek" | "size");
            // A failed write that projection has left explains a value that was read.
            is_read_only || (operation.outcome == Outcome::Fail && self.projection.is_none())
        };
        range.clone().filter(|at| is_removable(&self.original.operations[*at])).for_each(|at| kept[at] = false);
        // A failure that asserts the absence of one value may have observed any other.
        let asserts = |(operation, kept): (&Operation, &bool)| *kept && operation.outcome == Outcome::Fail;
        let asserted = self.original.conventions.failed == FailureSemantics::Assert
            && self.original.operations.iter().zip(&kept).any(asserts);
        // Versions and lengths count even the updates that nothing has read.
        let counts_updates = |o: &Operation| {
            o.op.name() == "put-version" || (o.op.f == Function::Append && matches!(o.result, Some(Value::Int(_))))
        };
        let texts =
            self.model.built_in_name() == Some(STRING_MODEL) && !self.original.operations.iter().any(counts_updates);
        if (self.opaque || texts) && !asserted {
            // Go backwards, because a cas observes earlier writes.
            let mut seen = self.seen(&kept);
            for at in range.clone().rev().filter(|at| self.kept[*at]) {
                let operation = &self.original.operations[at];
                // Empty reads observe removals implicitly.
                if !kept[at] || matches!(operation.op.name(), "remove" | "delete") {
                    continue;
                }
                let own = self.observed(operation);
                let written = written(operation);
                // Keywords are not tracked, and nil may be read as any empty value.
                let unseen = written.iter().any(|value| !value.is_nil())
                    && written.iter().all(|value| {
                        if let (true, Value::Text(part)) = (texts, value) {
                            let shows =
                                |original: &Value| matches!(original, Value::Text(original) if original.contains(part.as_str()));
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

    fn observed(&self, operation: &Operation) -> Vec<Value> {
        observed(operation, self.cut, self.appends_observe)
    }

    /// The number of times that the retained operations observed each value.
    fn seen(&self, kept: &[bool]) -> BTreeMap<Value, usize> {
        let mut seen = BTreeMap::new();
        for (operation, _) in self.original.operations.iter().zip(kept).filter(|(_, kept)| **kept) {
            self.observed(operation).into_iter().for_each(|value| *seen.entry(value).or_default() += 1);
        }
        seen
    }

    fn attempt(&mut self, kept: Vec<bool>, cut: u64) -> bool {
        let before = (std::mem::replace(&mut self.kept, kept), std::mem::replace(&mut self.cut, cut));
        self.tries += 1;
        let left = self.deadline.saturating_duration_since(Instant::now());
        let invalid = check_verdict(self.model, &self.history(), left) == Verdict::Invalid;
        if !invalid {
            (self.kept, self.cut) = before;
        }
        invalid
    }

    /// The reduced history.
    pub(super) fn history(&self) -> Imported {
        let project = |at: usize, value: &mut Value| self.projection.iter().for_each(|one| one.apply(at, value));
        // The operation that each remaining entry belongs to.
        let mut owners = BTreeMap::new();
        let reduced = |at: usize| {
            let mut operation = self.original.operations[at].clone();
            project(at, &mut operation.op.value);
            operation.result.iter_mut().for_each(|result| project(at, result));
            if operation.completed.is_some_and(|completion| completion.index >= self.cut) {
                (operation.completed, operation.outcome, operation.result) = (None, Outcome::Info, None);
            }
            owners.extend([operation.invoked].into_iter().chain(operation.completed).map(|moment| (moment.index, at)));
            operation
        };
        let mut operations: Vec<Operation> = (0..self.kept.len()).filter(|at| self.kept[*at]).map(reduced).collect();
        let stays = |(index, event): (usize, &duress_core::history::Event)| {
            if matches!(event.kind, EventKind::Header(_) | EventKind::Phase { .. }) {
                return Some((index as u64, event.clone()));
            }
            let at = *owners.get(&(index as u64))?;
            let mut event = event.clone();
            match &mut event.kind {
                EventKind::Invoke(invocation) => project(at, &mut invocation.op.value),
                EventKind::Complete(completion) => {
                    project(at, &mut completion.op.value);
                    project(at, &mut completion.result);
                }
                _ => return None,
            }
            Some((index as u64, event))
        };
        let (indices, events): (Vec<u64>, Vec<_>) = self.original.events.iter().enumerate().filter_map(stays).unzip();
        // Checkers compare the positions of operations with those of phases, so both must count the remaining events.
        for operation in operations.iter_mut().filter(|_| !events.is_empty()) {
            for moment in [&mut operation.invoked].into_iter().chain(&mut operation.completed) {
                moment.index = indices.partition_point(|index| *index < moment.index) as u64;
            }
        }
        Imported {
            format: self.original.format,
            conventions: self.original.conventions,
            operations,
            nemesis: Vec::new(),
            entries: self.original.entries,
            independent: self.original.independent,
            events,
            truncated: self.original.truncated,
            account: self.original.account.clone(),
        }
    }
}

fn is_append(operation: &Operation) -> bool {
    matches!(operation.op.name(), "append" | "fetch-append")
}

/// Collects the numbers, strings and nils in a value.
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

/// The values that an operation may have written.
fn written(operation: &Operation) -> Vec<Value> {
    let mut found = Vec::new();
    leaves(&operation.op.value, &mut found);
    found
}

/// The values that an operation observed: its result, and the expected value of a cas.
fn observed(operation: &Operation, cut: u64, appends_observe: bool) -> Vec<Value> {
    let mut found = Vec::new();
    let is_complete = operation.completed.is_some_and(|completion| completion.index < cut);
    let observes = operation.op.f.is_read()
        || (appends_observe && is_append(operation))
        || operation.result.as_ref() != Some(&operation.op.value);
    if let (true, true, Some(result)) = (is_complete, observes, &operation.result) {
        // A boolean result is an observation of the argument.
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

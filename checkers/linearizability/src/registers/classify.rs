//! Tells apart the ways in which a register is not linearizable, so that accepting one does not accept another.
//!
//! | kind | an operation saw a value |
//! |---|---|
//! | unexpected | that nothing had written |
//! | lost | older than an acknowledged write, and that write is [gone](Classifier::is_gone) |
//! | stale | older than another write, in any other case |
//! | undone | older than an unacknowledged write that had been read, and that is never read again |
//!
//! Such operations are found by comparing when values were current, as in Gibbons and Korach, *Testing Shared Memories*,
//! SIAM J. Comput. 1997, §4.2. A search then checks the history without them, so no other violation goes unnamed.

use duress_checker_api::{AnomalyKind, Deadline, Report, RunView};
use duress_core::history::{OperationRef, takes_down};

use super::history::{KeyEntry, KeyHistory, Symbol, observed_value, written_value};
use super::shrink::Member;
use crate::engine;
use crate::pipeline::NO_ORDER;
use crate::search::Outcome;

const UNDONE: AnomalyKind = AnomalyKind::named("undone");
/// How many earlier operations each one is compared with.
const MAX_COMPARED: usize = 1_000;
/// The position of a return that never came.
const NEVER: u64 = u64::MAX;

/// States the kinds of anomaly in the invalid registers. The kind of the report's counterexample is the main one.
pub(super) fn add_kinds<'r>(
    mut report: Report,
    run: &RunView<'_>,
    histories: impl Iterator<Item = KeyHistory<'r>>,
    deadline: Deadline,
    memory: usize,
) -> Report {
    let mut kinds: Vec<(AnomalyKind, String)> = Vec::new();
    for history in histories {
        let mut classifier = Classifier::new(run, &history);
        let mut found = classifier.wrong_observations(deadline);
        found.sort_by_key(|(entry, _)| !report.core.contains(&history.operations[*entry]));
        for (entry, kind) in found {
            if kinds.iter().all(|(known, _)| *known != kind) {
                let summary = classifier.describe(entry, &kind);
                kinds.push((kind, summary));
            }
        }
        if kinds.iter().all(|(known, _)| *known != NO_ORDER) && !classifier.is_rest_linearizable(deadline, memory) {
            kinds.push((NO_ORDER, format!("No order of the other operations on {} was found.", history.key)));
        }
    }
    // A stale read must not distract from a loss.
    let is_severe = |(kind, _): &&(AnomalyKind, String)| *kind <= AnomalyKind::Lost;
    report.explanation.extend(kinds.iter().skip(1).filter(is_severe).map(|(_, summary)| summary.clone()));
    report.with_kinds(kinds)
}

fn returned_at(entry: &KeyEntry) -> u64 {
    entry.returned.as_ref().map_or(NEVER, |(at, _)| *at)
}

/// The value that an operation has certainly seen.
fn seen_by(entry: &KeyEntry) -> Option<Symbol> {
    entry.returned.as_ref().and(observed_value(entry))
}

/// What the history shows about one value. Times are positions in the history.
#[derive(Clone, Default)]
struct ValueUse {
    /// The entries that write it, by invocation, each with the latest return among it and the earlier ones.
    writes: Vec<(usize, u64)>,
    /// The first and the last return of an operation that saw it.
    seen: Option<(u64, u64)>,
}

struct Classifier<'c> {
    run: &'c RunView<'c>,
    history: &'c KeyHistory<'c>,
    /// Indexed by symbol.
    values: Vec<ValueUse>,
    /// For each entry, whether it saw a value that it cannot have seen.
    is_wrong: Vec<bool>,
    /// The last invocation of an acknowledged write.
    last_write: u64,
}

impl<'c> Classifier<'c> {
    fn new(run: &'c RunView<'c>, history: &'c KeyHistory<'c>) -> Classifier<'c> {
        let mut values = vec![ValueUse::default(); history.values.len()];
        let mut last_write = 0;
        for (at, entry) in history.entries.iter().enumerate() {
            let returned = returned_at(entry);
            if let Some(value) = written_value(entry) {
                let writes = &mut values[value as usize].writes;
                writes.push((at, writes.last().map_or(0, |(_, latest)| *latest).max(returned)));
                if returned != NEVER {
                    last_write = entry.invoked;
                }
            }
            if let Some(value) = seen_by(entry) {
                let (first, last) = values[value as usize].seen.get_or_insert((returned, returned));
                (*first, *last) = (returned.min(*first), returned.max(*last));
            }
        }
        Classifier { run, history, values, is_wrong: vec![false; history.entries.len()], last_write }
    }

    fn operation(&self, entry: usize) -> OperationRef<'c> {
        self.run.operation(self.history.operations[entry])
    }

    /// The writes of a value that were invoked before `time`.
    fn writes_before(&self, value: Symbol, time: u64) -> &[(usize, u64)] {
        let writes = &self.values[value as usize].writes;
        &writes[..writes.partition_point(|(entry, _)| self.history.entries[*entry].invoked < time)]
    }

    /// The latest moment at which the register can have got the value that it has before `time`. `None` if it never has.
    fn written_by(&self, value: Symbol, time: u64) -> Option<u64> {
        let is_initial = value == self.history.initial;
        match (self.writes_before(value, time), self.values[value as usize].seen) {
            ([], _) => is_initial.then_some(0),
            ([(only, returned)], Some((first_seen, _)))
                if !is_initial && first_seen > self.history.entries[*only].invoked =>
            {
                Some(first_seen.min(*returned))
            }
            ([.., (_, latest)], _) => Some(*latest),
        }
    }

    /// Finds the entries that saw an impossible value, in order.
    fn wrong_observations(&mut self, deadline: Deadline) -> Vec<(usize, AnomalyKind)> {
        let mut found = Vec::new();
        for at in 0..self.history.entries.len() {
            if at % MAX_COMPARED == 0 && deadline.passed() {
                break;
            }
            if let Some(kind) = self.classify(at) {
                self.is_wrong[at] = true;
                found.push((at, kind));
            }
        }
        found
    }

    fn classify(&self, at: usize) -> Option<AnomalyKind> {
        let entries = &self.history.entries;
        let observer = &entries[at];
        let value = seen_by(&entries[at])?;
        let Some(written) = self.written_by(value, returned_at(observer)) else {
            return Some(AnomalyKind::Unexpected);
        };
        let missed = self.missed_writes(at, value, written);
        if missed.is_empty() {
            return None;
        }
        if missed.iter().any(|write| self.is_seen_after(*write, observer.invoked)) {
            return Some(AnomalyKind::Stale);
        }
        let acknowledged = missed.iter().copied().filter(|write| entries[*write].returned.is_some()).max();
        Some(match acknowledged {
            None => UNDONE,
            Some(write) if self.is_gone(write, at) => AnomalyKind::Lost,
            Some(_) => AnomalyKind::Stale,
        })
    }

    /// The writes whose values had replaced `value`, which was `written` by then, before the entry `at` was invoked.
    fn missed_writes(&self, at: usize, value: Symbol, written: u64) -> Vec<usize> {
        let entries = &self.history.entries;
        let mut missed = Vec::new();
        for earlier in (0..at).rev().take(MAX_COMPARED) {
            let entry = &entries[earlier];
            if entry.invoked <= written {
                break;
            }
            let seen = if self.is_wrong[earlier] { None } else { seen_by(entry) };
            let returned = returned_at(entry);
            for other in [written_value(entry), seen].into_iter().flatten() {
                let current_by = self.written_by(other, returned).unwrap_or(NEVER).min(returned);
                if other != value && current_by < entries[at].invoked {
                    missed.extend(self.writes_before(other, returned).last().map(|(write, _)| *write));
                }
            }
        }
        missed
    }

    /// Whether the value of a write is seen after `time`, and no other write accounts for that.
    fn is_seen_after(&self, write: usize, time: u64) -> bool {
        let Some(value) = written_value(&self.history.entries[write]) else { return false };
        let Some((_, last_seen)) = self.values[value as usize].seen else { return false };
        let source = self.writes_before(value, last_seen).last().map(|(entry, _)| *entry);
        last_seen > time && source == Some(write) && value != self.history.initial
    }

    /// Whether an acknowledged write that `observer` missed, and that is never seen again, counts as lost. It may also
    /// have been overwritten before any read of an up-to-date replica. So it must be missing at the end of the history,
    /// for an update, or after a crash or a heal.
    fn is_gone(&self, write: usize, observer: usize) -> bool {
        let entry = &self.history.entries[observer];
        if self.last_write < entry.invoked || written_value(entry).is_some() {
            return true;
        }
        let between = Some(self.operation(write).invoked_at())..=self.operation(observer).completed_at();
        let mut faults = self.run.faults.iter().filter(|fault| fault.is_injected());
        faults.any(|fault| between.contains(&fault.end) || (takes_down(&fault.kind) && between.contains(&fault.start)))
    }

    fn is_rest_linearizable(&self, deadline: Deadline, memory: usize) -> bool {
        let mut rest = Vec::new();
        for (entry, is_wrong) in self.is_wrong.iter().copied().enumerate() {
            if !is_wrong || written_value(&self.history.entries[entry]).is_some() {
                rest.push(self.history.entry(&Member { entry, blind: is_wrong, open: false }));
            }
        }
        self.is_wrong.contains(&true)
            && matches!(
                engine::search_until(self.history.initial, &rest, deadline, memory, false),
                Outcome::Linearizable { .. }
            )
    }

    fn describe(&self, entry: usize, kind: &AnomalyKind) -> String {
        let problem = match kind {
            AnomalyKind::Unexpected => "A value was read that nothing had written",
            AnomalyKind::Lost => "An acknowledged write was lost",
            AnomalyKind::Stale => "A read was stale",
            _ => "An unacknowledged write was read and then undone",
        };
        let value = seen_by(&self.history.entries[entry]).unwrap_or(self.history.initial);
        let key = self.history.key;
        let value = &self.history.values[value as usize];
        let operation = self.operation(entry);
        format!("{problem}: process {} found {key} = {value} at {}.", operation.process.0, operation.invoked_at())
    }
}

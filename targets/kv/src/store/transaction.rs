//! Atomic multi-key transactions.
//!
//! Below serializable isolation, a transaction has two phases: it reads the leader's applied state when it begins, and
//! commits at its log position. The isolation level determines which changes are allowed in between.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use smol_str::ToSmolStr;

use super::{Command, Outcome, Store};
use crate::api::{Held, Key, Op, Refusal, Reply, Step};
use crate::bugs::Bug;

/// The isolation level of read-write transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// All steps execute atomically at the log position.
    #[default]
    Serializable,
    /// Reads see the state at the start of the transaction. Write-write conflicts abort it: the first committer wins.
    Snapshot,
    /// Like `Snapshot`, but without write-write conflict detection, so updates may be lost.
    ReadAtomic,
    /// Reads before the first write see the state at the start. Later reads see the state at commit.
    ReadCommitted,
}

/// The result of a transaction's read phase.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Begun {
    /// The index of the last command visible to the transaction.
    index: u64,
    /// The result of each step, or `None` for steps evaluated at commit.
    told: Vec<Option<Held>>,
    /// The keys whose modification before commit aborts the transaction.
    guarded: BTreeSet<Key>,
}

impl Begun {
    /// The approximate encoded size in bytes.
    pub fn size(&self) -> usize {
        let held = |held: &Option<Held>| match held {
            Some(Held::Text(text)) => text.len(),
            Some(Held::List(list)) => list.iter().map(|text| text.len() + 1).sum(),
            _ => 0,
        };
        16 + self.told.iter().map(|result| held(result) + 2).sum::<usize>()
            + self.guarded.iter().map(|key| key.len() + 1).sum::<usize>()
    }
}

impl Store {
    /// An empty store that tracks the last write to each key, as [`begin`](Store::begin) requires.
    pub fn with_write_tracking() -> Store {
        Store { changed: Some(BTreeMap::new()), ..Store::default() }
    }

    /// Begins a transaction by evaluating its reads on the current state.
    pub fn begin(&self, steps: &[(Key, Step)], isolation: Isolation) -> Begun {
        let mut snapshot = Store::default();
        for (key, _) in steps {
            put(&mut snapshot.entries, key, self.entries.get(key).cloned());
            put(&mut snapshot.lists, key, self.lists.get(key).cloned());
        }
        let mut written = BTreeSet::new();
        let mut updated_in_place = BTreeSet::new();
        let mut guarded = BTreeSet::new();
        let mut results = Vec::with_capacity(steps.len());
        for (key, step) in steps {
            // An invalid step is rejected at commit.
            let held = snapshot.step(key, step);
            let reads = *step == Step::Read;
            if !reads {
                written.insert(key);
                match step {
                    Step::Write(_) => updated_in_place.remove(key),
                    _ => updated_in_place.insert(key),
                };
            }
            let guards = match isolation {
                Isolation::Snapshot => !reads,
                // A read of the transaction's own update must match the value eventually written.
                Isolation::ReadAtomic => reads && updated_in_place.contains(key),
                Isolation::Serializable | Isolation::ReadCommitted => false,
            };
            if guards {
                guarded.insert(key.clone());
            }
            let early = reads && (isolation != Isolation::ReadCommitted || written.is_empty());
            results.push(held.filter(|_| early));
        }
        Begun { index: self.index, told: results, guarded }
    }

    /// [`begin`](Store::begin) for [`Bug::UncommittedRead`]: also sees proposed transactions, which may never commit.
    pub(crate) fn begin_with_dirty_reads<'c>(
        &self,
        proposed: impl Iterator<Item = &'c Command>,
        steps: &[(Key, Step)],
        isolation: Isolation,
    ) -> Begun {
        let mut ahead = self.clone();
        for request in proposed.filter_map(Command::request) {
            if let Op::Txn { steps } = &request.op {
                let _ = ahead.transact(steps);
            }
        }
        ahead.begin(steps, isolation)
    }

    /// Commits a transaction that began earlier.
    pub(super) fn commit(&mut self, steps: &[(Key, Step)], begun: &Begun, bug: Option<Bug>) -> Outcome {
        let changed = |key: &Key| self.changed.as_ref().and_then(|changed| changed.get(key));
        let has_conflict = begun.guarded.iter().any(|key| changed(key).is_some_and(|index| *index > begun.index));
        if has_conflict && bug != Some(Bug::LostUpdateAtRetry) {
            return Err(Refusal::Conflict);
        }
        let Reply::Held(mut results) = self.transact(steps)? else { return Err(Refusal::NotSupported) };
        for (results, early) in results.iter_mut().zip(&begun.told) {
            if let Some(early) = early {
                results.clone_from(early);
            }
        }
        Ok(Reply::Held(results))
    }

    /// Records the current index as the last write to each key that `op` modifies.
    pub(super) fn record_writes(&mut self, op: &Op) {
        let Some(changed) = &mut self.changed else { return };
        match op {
            Op::Write { key, .. } | Op::Cas { key, .. } => drop(changed.insert(key.clone(), self.index)),
            Op::Txn { steps } => {
                let keys = steps.iter().filter(|(_, step)| *step != Step::Read).map(|(key, _)| key);
                changed.extend(keys.map(|key| (key.clone(), self.index)));
            }
            _ => {}
        }
    }

    /// The value of a key.
    pub(super) fn held(&self, key: &Key) -> Held {
        match (self.entries.get(key), self.lists.get(key)) {
            (Some(text), _) => Held::Text(text.clone()),
            (None, Some(list)) => Held::List(list.iter().cloned().collect()),
            (None, None) => Held::Nothing,
        }
    }

    /// Executes the steps in order, rolling back if any fails.
    pub(super) fn transact(&mut self, steps: &[(Key, Step)]) -> Outcome {
        let mut results = Vec::with_capacity(steps.len());
        // The undo log. A single step is atomic and needs none.
        let mut undo_log = Vec::new();
        for (key, step) in steps {
            if steps.len() > 1 && !matches!(step, Step::Read) {
                undo_log.push((key, self.entries.get(key).cloned(), self.lists.get(key).cloned()));
            }
            let Some(held) = self.step(key, step) else {
                for (key, text, list) in undo_log.into_iter().rev() {
                    put(&mut self.entries, key, text);
                    put(&mut self.lists, key, list);
                }
                return Err(Refusal::WrongType);
            };
            results.push(held);
        }
        Ok(Reply::Held(results))
    }

    /// Executes one step. Returns `None`, with no changes, if the step is invalid for the key's value.
    fn step(&mut self, key: &Key, step: &Step) -> Option<Held> {
        Some(match step {
            Step::Read => self.held(key),
            Step::Write(value) => {
                self.lists.remove(key);
                self.entries.insert(key.clone(), value.clone());
                Held::Nothing
            }
            Step::Add(_) if self.lists.contains_key(key) => return None,
            Step::Add(amount) => {
                let number: i64 = self.entries.get(key).map_or(Ok(0), |text| text.parse()).ok()?;
                let sum = number.checked_add(*amount)?.to_smolstr();
                self.entries.insert(key.clone(), sum.clone());
                Held::Text(sum)
            }
            Step::Append(_) | Step::Take if self.entries.contains_key(key) => return None,
            Step::Append(value) => {
                let list = self.lists.entry(key.clone()).or_default();
                list.push_back(value.clone());
                Held::Text((list.len() - 1).to_smolstr())
            }
            Step::Take => {
                let Some(list) = self.lists.get_mut(key) else { return Some(Held::Nothing) };
                let first = list.pop_front();
                if list.is_empty() {
                    self.lists.remove(key);
                }
                first.map_or(Held::Nothing, Held::Text)
            }
        })
    }
}

fn put<V>(map: &mut BTreeMap<Key, V>, key: &Key, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key.clone(), value)),
        None => drop(map.remove(key)),
    }
}

//! A node's log and applied state, independent of the view-change protocol.

use std::collections::VecDeque;

use super::Config;
use super::message::{Entry, Position, Record};
use crate::bugs::Bug;
use crate::pieces::piece_size;
use crate::store::{Outcome, Store};

/// Entries `base + 1 ..= last`, of which those up to the store's index have been applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Log {
    store: Store,
    /// The entry preceding the first retained one. Invariant: `base.index <= store.index()`.
    base: Position,
    entries: VecDeque<Entry>,
    /// Everything up to this index is durable.
    durable: u64,
    /// Unsynced writes, as (journal position, last log index covered).
    written: VecDeque<(u64, u64)>,
}

impl Log {
    /// Rebuilds the log from recovered records.
    pub(super) fn recover(records: &[Record], bug: Option<Bug>) -> Log {
        let mut log = Log::default();
        let mut parts = Vec::new();
        for record in records {
            match record {
                Record::Part { bytes } => parts.extend_from_slice(bytes),
                Record::Snapshot { view } => {
                    if let Some(store) = Store::from_bytes(&std::mem::take(&mut parts)) {
                        log = Log::from_snapshot(store, *view);
                    }
                }
                // This node never writes entries that leave a gap.
                Record::Entries { first, entries } if *first > log.base.index && *first <= log.last() + 1 => {
                    let mut stale = Vec::new();
                    if bug == Some(Bug::TruncatedEntriesReappear) {
                        let end = (*first - log.base.index - 1) as usize + entries.len();
                        stale.extend(log.entries.iter().skip(end).cloned());
                    }
                    log.truncate(*first);
                    log.entries.extend(entries.iter().cloned().chain(stale));
                }
                Record::Entries { .. } | Record::Life { .. } | Record::View { .. } | Record::Ruling(_) => {}
            }
        }
        log.durable = log.last();
        log
    }

    /// Creates an empty log that starts after a snapshot.
    pub(super) fn from_snapshot(store: Store, view: u64) -> Log {
        let base = Position { view, index: store.index() };
        Log { store, base, ..Log::default() }
    }

    /// Replaces the log up to the snapshot's last entry, which was created in `view`.
    ///
    /// If the log contains that entry, later entries are retained. They may have been acknowledged in an earlier view
    /// or incarnation and so be committed, and must remain on a majority (as in InstallSnapshot of Ongaro and
    /// Ousterhout's Raft, 2014, figure 13). Otherwise they are discarded: they are absent from the primary's log, which
    /// contains every committed entry.
    pub(super) fn install(&mut self, store: Store, view: u64) {
        let index = store.index();
        if index < self.applied() || self.view_at(index) != Some(view) {
            *self = Log::from_snapshot(store, view);
            return;
        }
        self.entries.drain(..(index - self.base.index) as usize);
        self.base = Position { view, index };
        self.store = store;
    }

    pub(super) fn store(&self) -> &Store {
        &self.store
    }

    /// The index of the last entry applied.
    pub(super) fn applied(&self) -> u64 {
        self.store.index()
    }

    /// The index of the last entry.
    pub(super) fn last(&self) -> u64 {
        self.base.index + self.entries.len() as u64
    }

    /// The index up to which everything is durable.
    pub(super) fn durable(&self) -> u64 {
        self.durable
    }

    /// The position preceding the first retained entry.
    pub(super) fn base(&self) -> Position {
        self.base
    }

    /// The last entry.
    pub(super) fn position(&self) -> Position {
        Position { view: self.view_at(self.last()).unwrap_or(0), index: self.last() }
    }

    /// The view of the entry at `index`, if it is still known.
    pub(super) fn view_at(&self, index: u64) -> Option<u64> {
        if index == self.base.index {
            return Some(self.base.view);
        }
        let offset = index.checked_sub(self.base.index + 1)?;
        self.entries.get(usize::try_from(offset).ok()?).map(|entry| entry.view)
    }

    /// Appends entries that the journal write at `position` will persist.
    pub(super) fn extend(&mut self, entries: &[Entry], position: u64) {
        self.entries.extend(entries.iter().cloned());
        self.written.push_back((position, self.last()));
    }

    /// Drops the unapplied entries starting at `first`. Use [`from_snapshot`](Self::from_snapshot) to discard applied
    /// entries.
    pub(super) fn truncate(&mut self, first: u64) {
        let first = first.max(self.applied() + 1);
        let retained = first.saturating_sub(self.base.index + 1);
        self.entries.truncate(usize::try_from(retained).unwrap_or(usize::MAX));
        self.durable = self.durable.min(first - 1);
        for (_, last) in &mut self.written {
            *last = (*last).min(first - 1);
        }
    }

    /// The journal is durable up to `position`.
    pub(super) fn mark_synced(&mut self, position: u64) {
        while let Some((_, last)) = self.written.front().filter(|(at, _)| *at <= position) {
            self.durable = self.durable.max(*last);
            self.written.pop_front();
        }
    }

    /// Records that the journal write at `position` persists the whole log.
    pub(super) fn mark_rewritten(&mut self, position: u64) {
        self.written.push_back((position, self.last()));
    }

    /// The entries starting at `first` that fit in one message.
    pub(super) fn batch(&self, first: u64, config: &Config) -> Vec<Entry> {
        let skip = usize::try_from(first.saturating_sub(self.base.index + 1)).unwrap_or(usize::MAX);
        let backlog = || self.entries.iter().skip(skip);
        let backlog_bytes = || backlog().map(|entry| entry.command.size()).sum();
        let max_bytes = piece_size(config.message_bytes / 2, Config::MESSAGE_BYTES / 2, backlog_bytes);
        let max_entries = piece_size(config.batch_entries, Config::BATCH_ENTRIES, || backlog().len());
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let room = bytes < max_bytes;
            bytes += entry.command.size();
            room
        };
        backlog().take(max_entries).take_while(fits).cloned().collect()
    }

    /// Applies the next entry and returns its index and outcome, or `None` at the end of the log.
    pub(super) fn apply_next(&mut self, config: &Config) -> Option<(u64, Outcome)> {
        let index = self.applied() + 1;
        let offset = usize::try_from(index - self.base.index - 1).ok()?;
        let outcome = self.store.apply_with(&self.entries.get(offset)?.command, config.max_clock_offset, config.bug);
        Some((index, outcome))
    }

    /// Discards applied entries except the last `keep`, which let slow backups catch up without a snapshot.
    pub(super) fn compact(&mut self, keep: u64) {
        let until = self.applied().saturating_sub(keep);
        if let Some(view) = self.view_at(until).filter(|_| until > self.base.index) {
            self.entries.drain(..(until - self.base.index) as usize);
            self.base = Position { view, index: until };
        }
    }

    /// Serializes the log as a snapshot followed by the unapplied entries.
    pub(super) fn records(&self, config: &Config) -> Vec<Record> {
        let parts = self.store.to_bytes_with(config.bug);
        let mut records: Vec<Record> =
            parts.chunks(config.chunk_bytes(parts.len())).map(|bytes| Record::Part { bytes: bytes.to_vec() }).collect();
        records.push(Record::Snapshot { view: self.view_at(self.applied()).unwrap_or(0) });
        let mut first = self.applied() + 1;
        while first <= self.last() {
            let entries = self.batch(first, config);
            let count = entries.len() as u64;
            records.push(Record::Entries { first, entries });
            first += count;
        }
        records
    }
}

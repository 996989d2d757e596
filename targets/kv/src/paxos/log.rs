//! The in-memory log of accepted entries, which has no gaps.

use std::collections::VecDeque;

use super::{Ballot, Config, count_fitting};
use crate::store::Command;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Entry {
    pub ballot: Ballot,
    pub command: Command,
}

/// The number of entries for which a log first makes room.
const INITIAL_CAPACITY: usize = 128;

/// Entries of slots `base + 1 ..= last`. Slots up to `base` are chosen, applied and compacted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Log {
    base: u64,
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl Log {
    pub(super) fn base(&self) -> u64 {
        self.base
    }

    pub(super) fn last(&self) -> u64 {
        self.base + self.entries.len() as u64
    }

    /// The approximate size of the entries in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, slot: u64) -> Option<&Entry> {
        self.entries.get(usize::try_from(slot.checked_sub(self.base + 1)?).ok()?)
    }

    /// Overwrites or appends an entry. Returns false unless `base < slot <= last + 1`.
    pub(super) fn set(&mut self, slot: u64, entry: Entry) -> bool {
        if slot <= self.base || slot > self.last() + 1 {
            return false;
        }
        self.bytes += entry.command.size();
        match self.entries.get_mut((slot - self.base - 1) as usize) {
            Some(old) => {
                self.bytes -= old.command.size();
                *old = entry;
            }
            None => {
                // Entries are large, and growing from four of them would copy a short log several times.
                if self.entries.capacity() == 0 {
                    self.entries.reserve(INITIAL_CAPACITY);
                }
                self.entries.push_back(entry);
            }
        }
        true
    }

    /// The entries starting at `slot`, which must be after `base`.
    pub(super) fn entries_from(&self, slot: u64) -> impl Iterator<Item = &Entry> {
        let skip = usize::try_from(slot.saturating_sub(self.base + 1)).unwrap_or(usize::MAX);
        self.entries.range(skip.min(self.entries.len())..)
    }

    /// The commands from `slot` through `last` that fit in one message.
    pub(super) fn chunk(&self, slot: u64, last: u64, config: &Config) -> Vec<Command> {
        let backlog = || self.entries_from(slot).zip(slot..=last).map(|(entry, _)| &entry.command);
        let count = count_fitting(backlog(), config.chunk_bytes(|| backlog().map(Command::size).sum()));
        backlog().take(count).cloned().collect()
    }

    /// Discards every slot after `last`. A correct acceptor does this only when its epoch ends.
    pub(super) fn truncate_after(&mut self, last: u64) {
        let retained = usize::try_from(last.saturating_sub(self.base)).unwrap_or(usize::MAX);
        self.bytes -=
            self.entries.range(retained.min(self.entries.len())..).map(|entry| entry.command.size()).sum::<usize>();
        self.entries.truncate(retained);
    }

    /// Discards every slot up to `base`, which may be past the end of the log.
    pub(super) fn compact_through(&mut self, base: u64) {
        while self.base < base {
            match self.entries.pop_front() {
                Some(entry) => {
                    self.bytes -= entry.command.size();
                    self.base += 1;
                }
                None => self.base = base,
            }
        }
    }
}

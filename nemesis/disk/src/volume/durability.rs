//! The ext4 journal and background writeback.
//!
//! Under [`Model::Posix`] only syncs make changes durable. [`Model::Ext4`] adds the behaviour of ext4 with its default
//! mount options (`data=ordered`, `commit=5`, `auto_da_alloc`; see ext4(5)):
//!
//! - All metadata changes join one transaction. Its commit makes them durable, with all data that was written back.
//! - The journal commits by itself after [`COMMIT_INTERVAL`], and data is written back after [`DIRTY_EXPIRY`].
//! - A file is written back when it replaces another by a rename, or is closed after a truncation to zero.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::take;
use std::ops::Range;
use std::time::Duration;

use super::{Model, SyncBehavior, Volume};
use crate::content::{FileContent, WHOLE_FILE, pages};

/// The default of ext4's mount option `commit`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// The default of `vm.dirty_expire_centisecs`.
const DIRTY_EXPIRY: Duration = Duration::from_secs(30);
/// The time between two searches for expired data.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// This many of the latest unsynced writes are remembered, for a power loss to tear or reorder.
const MAX_RECENT: usize = 256;
/// The limit on unsynced bytes. Beyond it, files are made durable, like a kernel's background writeback.
const MAX_UNSYNCED: u64 = 64 << 20;

/// The kind of a change to an inode, which decides whether a sync of that inode commits the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Metadata {
    /// Times, owners and links. `fdatasync` does not wait for these.
    Attributes,
    /// The inode's existence, length and blocks.
    Layout,
}

/// An unsynced write.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) inode: u64,
    pub(super) range: Range<u64>,
}

/// A synchronous or direct write whose caller was killed while it waited for the disk.
#[derive(Clone, Debug)]
pub struct InterruptedWrite {
    pub inode: u64,
    /// `None` for an append.
    pub offset: Option<u64>,
    pub data: Vec<u8>,
}

/// The changes to files that are not durable yet. Changed names are tracked by the tree. The harness's own files are
/// never listed; removed files may be. Times are those of [`Volume::now`].
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// When the oldest uncommitted change of a name or a layout was made.
    uncommitted_since: Option<Duration>,
    /// The inodes in the journal's transaction, each with its greatest change.
    pub(super) transaction: BTreeMap<u64, Metadata>,
    /// The lengths in the transaction that do not wait for their data. A power loss leaves zeros in its place, except in
    /// the page at the optional offset, which the commit writes back.
    pub(super) early_lengths: BTreeMap<u64, (u64, Option<u64>)>,
    /// The files with unsynced data, and since when.
    dirty: BTreeMap<u64, Duration>,
    /// The files that were truncated to zero and not closed since.
    pub(super) emptied: BTreeSet<u64>,
    /// The latest unsynced writes, oldest first.
    pub(super) recent: VecDeque<Write>,
    pub(super) interrupted: Vec<InterruptedWrite>,
    /// For each thread, the files and ranges of the syncs that its current call is about to make.
    pub(super) sync_ranges: BTreeMap<u32, VecDeque<(u64, Range<u64>)>>,
    next_scan: Option<Duration>,
}

impl Pending {
    pub(super) fn metadata_changed(&mut self, now: Duration) {
        self.uncommitted_since.get_or_insert(now);
    }

    pub(super) fn dirtied(&mut self, inode: u64, now: Duration) {
        self.dirty.entry(inode).or_insert(now);
    }

    pub(super) fn remember_write(&mut self, inode: u64, range: Range<u64>) {
        if self.recent.len() == MAX_RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(Write { inode, range });
    }

    /// Forgets a file that is gone.
    pub(super) fn forget(&mut self, inode: u64) {
        self.dirty.remove(&inode);
        self.transaction.remove(&inode);
        self.emptied.remove(&inode);
        self.early_lengths.remove(&inode);
    }
}

impl Volume {
    /// Adds a change of an inode to the journal's transaction. A probe must not make the target's changes durable.
    pub(super) fn journal(&mut self, inode: u64, change: Metadata) {
        if self.is_probe(inode) {
            return;
        }
        let greatest = self.pending.transaction.entry(inode).or_insert(change);
        *greatest = change.max(*greatest);
        if change == Metadata::Layout {
            self.pending.metadata_changed(self.now());
        }
    }

    /// On ext4, adds a length to the transaction ahead of its data. `data=ordered` covers only new blocks whose
    /// writeback succeeds.
    pub(super) fn journal_length(&mut self, inode: u64, length: u64, ordered: Option<u64>) {
        let grows = self.tree.file(inode).is_some_and(|content| content.durable_size() < length);
        if self.model == Model::Ext4 && grows && !self.is_probe(inode) {
            let early = self.pending.early_lengths.entry(inode).or_default();
            *early = (length.max(early.0), ordered.or(early.1));
            self.journal(inode, Metadata::Layout);
        }
    }

    /// The files with unsynced data.
    pub(super) fn dirty_files(&self) -> Vec<u64> {
        self.pending.dirty.keys().copied().collect()
    }

    /// Writes back the pages that overlap a range.
    pub(super) fn submit(&mut self, inode: u64, range: Range<u64>) -> nix::Result<()> {
        self.modify_content(inode, |content, _| Ok(content.submit(pages(range)))).map(drop)
    }

    /// Writes back a range before any sync asks for it, as for `O_DIRECT`. Only ext4's commits make that observable.
    pub(crate) fn submit_early(&mut self, inode: u64, range: Range<u64>) -> nix::Result<()> {
        if self.model == Model::Ext4 && !self.has_sync_fault(inode) { self.submit(inode, range) } else { Ok(()) }
    }

    /// `auto_da_alloc`: writes back a file that replaces older content, unless it already has all of its blocks.
    pub(super) fn write_back_replacement(&mut self, inode: u64) -> nix::Result<()> {
        let applies =
            self.model == Model::Ext4 && self.tree.file(inode).is_some_and(FileContent::has_delayed_allocation);
        if applies { self.submit(inode, WHOLE_FILE) } else { Ok(()) }
    }

    /// Makes the layout and the submitted data of one file durable.
    pub(super) fn commit_file(&mut self, inode: u64) -> nix::Result<()> {
        if let Some(content) = self.tree.file(inode) {
            self.flips.retain(|flip| flip.inode != inode || !content.replaces(flip.offset));
        }
        self.modify_content(inode, FileContent::commit)?;
        let is_pending = |range| self.tree.file(inode).is_some_and(|content| content.has_pending_data(range));
        self.pending.recent.retain(|write| write.inode != inode || is_pending(write.range.clone()));
        if !is_pending(WHOLE_FILE) {
            self.pending.dirty.remove(&inode);
        }
        Ok(())
    }

    /// Commits the journal: all names and layouts become durable, with the data that was written back.
    pub(super) fn commit(&mut self) -> nix::Result<()> {
        for (inode, (length, ordered)) in take(&mut self.pending.early_lengths) {
            self.modify_content(inode, |content, _| {
                content.journal_length(length);
                Ok(ordered.map(|at| content.submit(pages(at..at + 1))))
            })?;
        }
        self.pending.uncommitted_since = None;
        take(&mut self.pending.transaction).into_keys().try_for_each(|inode| self.commit_file(inode))?;
        self.tree.sync_all_names()
    }

    /// Makes a file durable, except for data whose writeback has failed. The caller then commits the journal.
    pub(super) fn flush(&mut self, inode: u64) -> nix::Result<()> {
        self.submit(inode, WHOLE_FILE)?;
        self.commit_file(inode)
    }

    /// Makes all data and names of programs durable, except for data whose writeback has failed.
    pub(crate) fn checkpoint(&mut self) -> nix::Result<()> {
        self.dirty_files().into_iter().try_for_each(|inode| self.flush(inode))?;
        self.commit()
    }

    /// Does the background work that ext4 would have done by `now`. Called before every request and power loss,
    /// which is equivalent to a timer because nothing changes in between.
    pub(crate) fn tick(&mut self, now: Duration) -> nix::Result<()> {
        if self.maintenance || self.model != Model::Ext4 || self.conditions.syncs != SyncBehavior::Work {
            return Ok(());
        }
        if self.pending.next_scan.is_none_or(|scan| scan <= now) {
            self.pending.next_scan = Some(now + SCAN_INTERVAL);
            let expired = self.pending.dirty.iter().filter(|(_, since)| **since + DIRTY_EXPIRY <= now);
            for inode in expired.map(|(inode, _)| *inode).collect::<Vec<_>>() {
                self.flush(inode)?;
                self.commit()?;
            }
        }
        if self.pending.uncommitted_since.is_some_and(|since| since + COMMIT_INTERVAL <= now) {
            self.commit()?;
        }
        Ok(())
    }

    /// Above [`MAX_UNSYNCED`], makes the files with the most unsynced bytes durable until half of that is left.
    pub(super) fn limit_unsynced(&mut self) -> nix::Result<()> {
        if self.unsynced <= MAX_UNSYNCED {
            return Ok(());
        }
        // Recount, because freeing an unreachable file does not subtract its bytes.
        let unsynced = |inode: &u64| Some((self.tree.file(*inode)?.unsynced(), *inode));
        let mut files: Vec<(u64, u64)> = self.tree.inodes.keys().filter_map(unsynced).collect();
        files.sort_unstable();
        self.unsynced = files.iter().map(|(bytes, _)| bytes).sum();
        while self.unsynced > MAX_UNSYNCED / 2
            && let Some((bytes, inode)) = files.pop()
        {
            self.counters.written_back += bytes;
            self.modify_content(inode, FileContent::write_back)?;
        }
        // On ext4 the new lengths can't become durable before earlier metadata does.
        if self.model == Model::Ext4 && self.conditions.syncs == SyncBehavior::Work { self.commit() } else { Ok(()) }
    }
}

//! The sync calls of programs, which may work, fail or lie.

use std::collections::VecDeque;
use std::ops::Range;

use duress_deploy_api::disks::DiskEffect;
use nix::errno::Errno;

use super::{Metadata, Model, Subject, SyncBehavior, Volume};
use crate::content::{WHOLE_FILE, pages};
use crate::tree::ROOT;

/// A sync of one file.
#[derive(Clone, Debug)]
pub(crate) struct SyncRequest {
    pub(crate) inode: u64,
    /// `None` for a [direct call](super::DirectCall), which has no error to report.
    pub(crate) handle: Option<u64>,
    /// The sync covers the pages that overlap this range.
    pub(crate) range: Range<u64>,
    /// Whether it is like `fdatasync`, and not like `fsync`.
    pub(crate) is_data_only: bool,
}

impl Volume {
    /// Sets the files and ranges of a thread's next syncs, because FUSE requests lack the range.
    pub(crate) fn expect_syncs(&mut self, thread: u32, ranges: VecDeque<(u64, Range<u64>)>) {
        // Zero stands for any thread outside the mount's PID namespace.
        if ranges.is_empty() || thread == 0 {
            self.pending.sync_ranges.remove(&thread);
        } else {
            self.pending.sync_ranges.insert(thread, ranges);
        }
    }

    /// Expects the sync that ends a synchronous write. A long write arrives in several parts.
    pub(crate) fn expect_sync_of_write(&mut self, thread: u32, inode: u64, part: Range<u64>) {
        let earlier = self.pending.sync_ranges.get(&thread).and_then(VecDeque::front);
        let start = earlier.map_or(part.start, |(_, earlier)| earlier.start.min(part.start));
        self.expect_syncs(thread, [(inode, start..part.end)].into());
    }

    /// Like [`sync_file`](Self::sync_file), but for the range that is expected of the thread, if any.
    pub(crate) fn sync_expected(&mut self, thread: u32, mut request: SyncRequest) -> nix::Result<()> {
        let mut expected = self.pending.sync_ranges.remove(&thread).unwrap_or_default();
        match expected.pop_front() {
            Some((inode, range)) if inode == request.inode => request.range = range,
            _ => expected.clear(),
        }
        // A call ends with its first failure.
        self.sync_file(request)?;
        self.expect_syncs(thread, expected);
        Ok(())
    }

    /// Syncs a file, and reports any writeback error that the handle has not seen.
    pub(crate) fn sync_file(&mut self, request: SyncRequest) -> nix::Result<()> {
        let SyncRequest { inode, handle, range, is_data_only } = request;
        if let Some(handle) = handle {
            self.handles.check(handle)?;
        }
        let range = pages(range);
        self.apply_pages(inode, range.clone());
        self.count(inode, |counters| &mut counters.syncs);
        let (content, _) = self.tree.content(inode)?;
        if content.has_pending_data(range.clone()) || content.has_pending_layout() {
            self.check_writable(inode, &[Subject::Inode(inode)])?;
        }
        let behavior = self.sync_behavior(inode);
        match behavior {
            SyncBehavior::Fail => self.fail_writeback(inode, range.clone())?,
            SyncBehavior::Work => self.submit_early(inode, range.clone())?,
            SyncBehavior::Lie => {}
        }
        let reported = handle.map_or(Ok(()), |handle| self.take_file_error(inode, handle));
        self.conclude(inode, if reported.is_err() { SyncBehavior::Fail } else { behavior }, |volume| {
            // btrfs does not sync a removed file, although a power loss may undo the removal.
            let file = volume.tree.inode(inode)?;
            if volume.model == Model::Posix && file.names == 0 && file.durable_names > 0 {
                return Ok(());
            }
            volume.submit(inode, range)?;
            volume.commit_file(inode)?;
            let awaited = if is_data_only { Metadata::Layout } else { Metadata::Attributes };
            let commits = volume.pending.transaction.get(&inode).is_some_and(|change| *change >= awaited);
            if commits && volume.model_of(inode) == Model::Ext4 { volume.commit() } else { Ok(()) }
        })
        .map_err(|errno| reported.err().unwrap_or(errno))
    }

    /// `fsync` of a directory.
    pub(crate) fn sync_directory(&mut self, inode: u64) -> nix::Result<()> {
        self.count(inode, |counters| &mut counters.syncs);
        let behavior = self.sync_behavior(inode);
        self.conclude(inode, behavior, |volume| match volume.model_of(inode) {
            Model::Ext4 => volume.commit(),
            Model::Posix => volume.tree.sync_names_in(inode),
        })
    }

    /// `syncfs` or `sync`. Only `syncfs` can report an error. `sync` therefore works even while syncs fail:
    /// otherwise the program would be blamed for a loss that it had no way to notice.
    pub(crate) fn sync_all(&mut self, can_fail: bool) -> nix::Result<()> {
        if self.conditions.syncs == SyncBehavior::Fail && !can_fail {
            return self.checkpoint();
        }
        self.counters.syncs += 1;
        // The files that a fault selects stay behind, and the others are synced.
        let mut outcome = self.conditions.syncs;
        for inode in self.dirty_files() {
            match self.sync_behavior(inode) {
                SyncBehavior::Fail if can_fail => {
                    self.fail_writeback(inode, WHOLE_FILE)?;
                    outcome = SyncBehavior::Fail;
                }
                SyncBehavior::Lie if outcome == SyncBehavior::Fail => {}
                SyncBehavior::Lie => outcome = SyncBehavior::Lie,
                SyncBehavior::Work | SyncBehavior::Fail => self.flush(inode)?,
            }
        }
        if self.conditions.syncs == SyncBehavior::Work {
            self.commit()?;
        }
        self.conclude(ROOT, outcome, |_| Ok(()))
    }

    /// Decides how one sync behaves. A failure takes precedence over a lie.
    fn sync_behavior(&mut self, inode: u64) -> SyncBehavior {
        let [fails, lies] = [DiskEffect::SyncFails, DiskEffect::SyncLies]
            .map(|effect| self.is_selected(effect, &[Subject::Inode(inode)]));
        match self.conditions.syncs {
            _ if fails => SyncBehavior::Fail,
            SyncBehavior::Work if lies => SyncBehavior::Lie,
            whole_disk => whole_disk,
        }
    }

    /// Does the work of a sync, or counts its failure or lie.
    fn conclude(
        &mut self,
        inode: u64,
        behavior: SyncBehavior,
        work: impl FnOnce(&mut Volume) -> nix::Result<()>,
    ) -> nix::Result<()> {
        match behavior {
            SyncBehavior::Work => work(self),
            SyncBehavior::Lie => {
                self.count(inode, |counters| &mut counters.syncs_lied);
                Ok(())
            }
            SyncBehavior::Fail => {
                self.count(inode, |counters| &mut counters.syncs_failed);
                Err(Errno::EIO)
            }
        }
    }

    fn fail_writeback(&mut self, inode: u64, range: Range<u64>) -> nix::Result<()> {
        if let Some(end) = self.modify_content(inode, |content, _| Ok(content.fail_writeback(range)))? {
            self.journal_length(inode, end, None);
            self.record_error(inode, Errno::EIO);
        }
        Ok(())
    }
}

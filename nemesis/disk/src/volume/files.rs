//! Reads, writes, truncations and allocations.

use std::ops::Range;

use duress_deploy_api::disks::DiskEffect;
use nix::errno::Errno;

use super::{InterruptedWrite, Metadata, Model, Subject, Volume};
use crate::content::{MAX_LENGTH, WHOLE_FILE, pages};
use crate::tree::errno;

impl Volume {
    /// Reads from a file.
    pub(crate) fn read(&mut self, inode: u64, handle: u64, offset: u64, length: u64) -> nix::Result<Vec<u8>> {
        self.handles.check(handle)?;
        self.apply_pages(inode, offset..offset.saturating_add(length));
        self.count(inode, |counters| &mut counters.reads);
        if self.is_selected(DiskEffect::ReadError, &[Subject::Inode(inode)]) || self.conditions.read_error {
            self.count(inode, |counters| &mut counters.reads_failed);
            return Err(Errno::EIO);
        }
        let (content, object) = self.tree.content(inode)?;
        content.read(object, offset, length).map_err(|error| errno(&error))
    }

    /// `SEEK_DATA` or `SEEK_HOLE`. Only the harness sees holes, which makes its copies of preallocated files fast. A
    /// running program may have data in mapped pages that the volume has not received yet.
    pub(crate) fn seek(&mut self, inode: u64, offset: u64, whence: i32) -> nix::Result<u64> {
        let (content, object) = self.tree.content(inode)?;
        match whence {
            _ if offset >= content.size() => Err(Errno::ENXIO),
            libc::SEEK_HOLE => Ok(content.size()),
            _ if self.maintenance => content.next_data(object, offset).ok_or(Errno::ENXIO),
            _ => Ok(offset),
        }
    }

    /// Writes to a file, and returns the range that was written.
    pub(crate) fn write(&mut self, inode: u64, handle: u64, offset: u64, data: &[u8]) -> nix::Result<Range<u64>> {
        self.handles.check(handle)?;
        self.apply_pages(inode, offset..offset.saturating_add(data.len() as u64));
        self.store(inode, offset, data)
    }

    /// Writes a page of a mapping. No call waits for the result, so the next sync reports a failure.
    pub(super) fn write_mapped_page(&mut self, inode: u64, handle: u64, offset: u64, page: &[u8]) {
        // The pages of a file that was open at a power loss concern no later program.
        if self.handles.check(handle).is_ok()
            && let Err(errno) = self.store(inode, offset, page)
        {
            self.record_error(inode, errno);
        }
    }

    /// Keeps a write for a power loss that follows at once, which may tear it. Otherwise the write has no effect.
    pub(crate) fn interrupt_write(&mut self, write: InterruptedWrite) {
        self.pending.interrupted.push(write);
    }

    pub(super) fn resume_write(&mut self, InterruptedWrite { inode, offset, data }: &InterruptedWrite) {
        if let Some(content) = self.tree.file(*inode) {
            // If another fault fails the write, there is nothing to tear.
            let _ = self.store(*inode, offset.unwrap_or(content.size()), data);
        }
    }

    pub(super) fn store(&mut self, inode: u64, offset: u64, data: &[u8]) -> nix::Result<Range<u64>> {
        self.count(inode, |counters| &mut counters.writes);
        let range = offset..self.check_write(inode, offset..offset.saturating_add(data.len() as u64))?;
        let (content, _) = self.tree.content(inode)?;
        let extends_last_block = content.extends_last_block(range.end);
        let leaves_gap = offset > content.size();
        self.modify_content(inode, |content, _| {
            content.write(offset, &data[..(range.end - offset) as usize]);
            Ok(())
        })?;
        if extends_last_block {
            // ext4 writes the zeros of a gap before it commits the length.
            self.journal_length(inode, range.end, leaves_gap.then_some(offset));
        }
        self.modified(inode)?;
        if !self.is_probe(inode) {
            self.pending.remember_write(inode, range.clone());
        }
        self.limit_unsynced()?;
        Ok(range)
    }

    /// Counts an attempt to change a file up to the offset `end`, and fails if that is impossible.
    fn check_change(&mut self, inode: u64, end: u64) -> nix::Result<()> {
        self.modifications += u64::from(!self.is_probe(inode));
        if end > MAX_LENGTH {
            return Err(Errno::EFBIG);
        }
        self.check_writable(inode, &[Subject::Inode(inode)])
    }

    /// The end of the part of a write that the faults let through.
    fn check_write(&mut self, inode: u64, range: Range<u64>) -> nix::Result<u64> {
        self.check_change(inode, range.end)?;
        let subjects = [Subject::Inode(inode)];
        if self.is_selected(DiskEffect::WriteError, &subjects) {
            self.count(inode, |counters| &mut counters.syncs_failed);
            return Err(Errno::EIO);
        }
        let Some(unallocated) = self.tree.content(inode)?.0.first_unallocated(range.clone()) else {
            self.note_overwrite(inode);
            return Ok(range.end);
        };
        match self.check_space(inode, &subjects) {
            // As on Linux, the write is short, and leaves part of a record.
            Err(_) if unallocated > range.start => Ok(unallocated),
            result => result.map(|()| range.end),
        }
    }

    /// Updates the times of a file whose content has changed, and schedules its writeback.
    fn modified(&mut self, inode: u64) -> nix::Result<()> {
        self.tree.inode_mut(inode)?.touch();
        self.journal(inode, Metadata::Attributes);
        if !self.is_probe(inode) && self.tree.file(inode).is_some_and(|content| content.has_pending_data(WHOLE_FILE)) {
            self.pending.dirtied(inode, self.now());
        }
        Ok(())
    }

    /// Sets the length of a file. That needs no space, because the new part is a hole.
    pub(crate) fn truncate(&mut self, inode: u64, size: u64) -> nix::Result<()> {
        self.check_change(inode, size)?;
        let is_copy = self.maintenance;
        self.modify_content(inode, |content, _| {
            content.truncate(size);
            // The harness's copies are sparse, although the original may have had all of its space.
            if is_copy {
                content.reserve(0..size, false);
            }
            Ok(())
        })?;
        self.pending.early_lengths.remove(&inode);
        self.pending.emptied.extend((size == 0).then_some(inode));
        self.modified(inode)
    }

    /// `fallocate`: reserves, punches or zeroes a range.
    pub(crate) fn allocate(&mut self, inode: u64, handle: u64, range: Range<u64>, mode: i32) -> nix::Result<()> {
        use libc::{FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};
        self.handles.check(handle)?;
        if mode & !(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE) != 0 {
            return Err(Errno::EOPNOTSUPP);
        }
        let reserves = mode & FALLOC_FL_PUNCH_HOLE == 0;
        let zeroes = mode & !FALLOC_FL_KEEP_SIZE != 0;
        self.check_change(inode, if reserves { range.end } else { 0 })?;
        let content = self.tree.file(inode).ok_or(Errno::ENODEV)?;
        // As on ext4, punching past the end frees all of the last page, but no space that is reserved beyond it.
        let is_past_end = !reserves && range.end > content.size();
        let range = range.start..if is_past_end { pages(0..content.size()).end } else { range.end };
        if !reserves && range.start >= content.size() {
            return self.modified(inode);
        }
        if reserves && content.first_unallocated(range.clone()).is_some() {
            self.check_space(inode, &[Subject::Inode(inode)])?;
        }
        let is_ext4 = self.model == Model::Ext4;
        self.modify_content(inode, |content, object| {
            if zeroes {
                content.punch(object, range.clone())?;
            }
            if reserves {
                content
                    .reserve(range.clone(), mode & FALLOC_FL_KEEP_SIZE == 0 && (is_ext4 || range.end > content.size()));
            }
            Ok(())
        })?;
        self.modified(inode)?;
        if !zeroes {
            self.journal(inode, Metadata::Layout);
        }
        // With `O_DSYNC`, ext4 commits the change, unless it only zeroes whole pages.
        let commits = self.handles.is_synchronous(handle) && !(reserves && zeroes && pages(range.clone()) == range);
        if !is_ext4 || !commits || self.has_sync_fault(inode) {
            return Ok(());
        }
        self.submit(inode, if zeroes { range } else { 0..0 })?;
        self.commit()
    }
}

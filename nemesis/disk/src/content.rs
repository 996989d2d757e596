//! The content of one file: its durable data, the unsynced changes on top, and its allocated blocks.
//!
//! Written data is *dirty* until writeback [submits](FileContent::submit) it, and durable after the next
//! [commit](FileContent::commit). A commit also covers the *layout*: the length, and which blocks hold data.

use std::fs::File;
use std::io;
use std::mem::take;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};

use crate::overlay::Overlay;
use crate::ranges::RangeSet;

/// The unit of atomic disk writes, in bytes.
pub(crate) const SECTOR: u64 = 512;

/// The unit of writeback and of allocation, in bytes.
pub(crate) const PAGE: u64 = 4096;

/// A file keeps at most this many unsynced holes. Beyond that they become durable.
const MAX_HOLES: usize = 1024;

/// The maximum file length, in bytes.
pub(crate) const MAX_LENGTH: u64 = 1 << 40;

/// Every offset of a file.
pub(crate) const WHOLE_FILE: Range<u64> = 0..MAX_LENGTH;

/// Widens a range to whole pages.
pub(crate) fn pages(range: Range<u64>) -> Range<u64> {
    range.start.min(MAX_LENGTH) / PAGE * PAGE..range.end.min(MAX_LENGTH).next_multiple_of(PAGE)
}

/// The pages of a file that have a place on the disk. A dirty page may have none yet, as with delayed allocation.
#[derive(Clone, Debug, Default)]
struct Blocks {
    allocated: RangeSet,
    /// The allocated pages that hold data. The first writeback to any other page changes the layout.
    written: RangeSet,
}

/// The content of a file. The durable data is in an object of the backing store, which callers pass in.
#[derive(Debug, Default)]
pub(crate) struct FileContent {
    /// The length that programs see.
    size: u64,
    /// The durable length.
    durable: u64,
    /// The length of the durable prefix that no unsynced truncation has removed.
    base: u64,
    /// The length after the next commit. Invariant: `base <= journaled <= size`.
    journaled: u64,
    /// Unsynced holes in the durable content.
    holes: Vec<Range<u64>>,
    submitted: Overlay,
    /// Data whose writeback failed. It stays readable but is not retried, because Linux marks such pages clean.
    /// Invariant: it is newer than `submitted`, and shares no page with `dirty`.
    stale: Overlay,
    dirty: Overlay,
    blocks: Blocks,
    /// The blocks at the last commit, if the layout has changed since.
    durable_blocks: Option<Blocks>,
}

impl FileContent {
    /// A file without holes or unsynced changes.
    pub(crate) fn durable(length: u64) -> FileContent {
        let mut all = RangeSet::default();
        all.insert(pages(0..length));
        FileContent::with_blocks(length, Blocks { allocated: all.clone(), written: all })
    }

    fn with_blocks(length: u64, blocks: Blocks) -> FileContent {
        FileContent { size: length, durable: length, base: length, journaled: length, blocks, ..FileContent::default() }
    }

    /// The length that programs see.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// The durable length.
    pub(crate) fn durable_size(&self) -> u64 {
        self.durable
    }

    /// The data that is not durable, oldest first.
    fn layers(&self) -> [&Overlay; 3] {
        [&self.submitted, &self.stale, &self.dirty]
    }

    /// How many written bytes are not durable.
    pub(crate) fn unsynced(&self) -> u64 {
        self.layers().map(Overlay::bytes).iter().sum()
    }

    /// The dirty parts of a range.
    pub(crate) fn dirty(&self, range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        self.dirty.within(range).map(|(at, data)| at..at + data.len() as u64)
    }

    /// Whether a range has data that a sync would make durable.
    pub(crate) fn has_pending_data(&self, range: Range<u64>) -> bool {
        self.dirty.overlaps(range.clone()) || self.submitted.overlaps(range)
    }

    /// Whether a commit would change the layout.
    pub(crate) fn has_pending_layout(&self) -> bool {
        self.durable_blocks.is_some()
    }

    /// Whether a range has its place on the disk.
    fn is_reserved(&self, range: &Range<u64>) -> bool {
        self.blocks.allocated.covers(range)
    }

    /// Whether a write up to `end` would extend the file without needing a new block.
    pub(crate) fn extends_last_block(&self, end: u64) -> bool {
        end > self.size && self.blocks.written.covers(&(self.size..end))
    }

    /// Lets the next commit cover a length, whether or not the data before it is submitted.
    pub(crate) fn journal_length(&mut self, length: u64) {
        if length.min(self.size) > self.journaled {
            self.journaled = length.min(self.size);
            self.change_layout();
        }
    }

    /// Whether some dirty page has no place on the disk yet.
    pub(crate) fn has_delayed_allocation(&self) -> bool {
        self.dirty(WHOLE_FILE).any(|part| !self.is_reserved(&part))
    }

    fn change_layout(&mut self) -> &mut Blocks {
        self.durable_blocks.get_or_insert_with(|| self.blocks.clone());
        &mut self.blocks
    }

    /// Whether the page at this offset has been written to.
    fn has_data(&self, at: u64) -> bool {
        let page = pages(at..at + 1);
        self.blocks.written.covers(&page) || self.layers().iter().any(|layer| layer.overlaps(page.clone()))
    }

    /// The first offset in a range that needs new space, if any.
    pub(crate) fn first_unallocated(&self, range: Range<u64>) -> Option<u64> {
        let mut at = self.blocks.allocated.next_gap(range.start);
        while at < range.end && self.has_data(at) {
            at = self.blocks.allocated.next_gap(pages(at..at + 1).end);
        }
        (at < range.end).then_some(at)
    }

    /// Up to `length` bytes at `offset`, as programs see them.
    pub(crate) fn read(&self, object: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let length = length.min(self.size.saturating_sub(offset));
        let mut out = vec![0; length as usize];
        let visible = self.base.saturating_sub(offset).min(length);
        object.read_exact_at(&mut out[..visible as usize], offset)?;
        for hole in &self.holes {
            let index = |at: u64| (at.clamp(offset, offset + length) - offset) as usize;
            out[index(hole.start)..index(hole.end)].fill(0);
        }
        self.layers().iter().for_each(|layer| layer.read(offset, &mut out));
        Ok(out)
    }

    /// The first position from `offset` that may hold a non-zero byte.
    pub(crate) fn next_data(&self, object: &File, offset: u64) -> Option<u64> {
        let durable = match lseek(object, offset as libc::off_t, Whence::SeekData) {
            Err(Errno::ENXIO) => None,
            found => Some(found.map_or(offset, |at| at as u64)).filter(|at| *at < self.base),
        };
        let unsynced = self.layers().map(|layer| layer.within(offset..MAX_LENGTH).next());
        unsynced.into_iter().flatten().map(|(at, _)| at).chain(durable).min()
    }

    /// Writes at `offset`, which with the data's length is within [`MAX_LENGTH`].
    pub(crate) fn write(&mut self, offset: u64, data: &[u8]) {
        if data.is_empty() {
            return;
        }
        let end = offset + data.len() as u64;
        // The next writeback writes these pages whole.
        self.stale.move_to(&mut self.dirty, pages(offset..end));
        self.dirty.write(offset, data);
        self.size = self.size.max(end);
    }

    /// Truncates the file, or extends it with a hole.
    pub(crate) fn truncate(&mut self, size: u64) {
        if size <= self.size {
            self.deallocate(size..MAX_LENGTH);
        }
        if size != self.journaled {
            self.change_layout();
        }
        self.base = self.base.min(size);
        (self.size, self.journaled) = (size, size);
    }

    /// Drops the unsynced data in a range that ends with a page, and frees its whole pages.
    fn deallocate(&mut self, range: Range<u64>) {
        for layer in [&mut self.submitted, &mut self.stale, &mut self.dirty] {
            layer.cut(range.start, range.end);
        }
        let freed = range.start.next_multiple_of(PAGE)..range.end;
        if self.blocks.allocated.overlaps(&freed) {
            let blocks = self.change_layout();
            blocks.allocated.remove(freed.clone());
            blocks.written.remove(freed);
        }
    }

    /// Reserves space for a range. With `extends`, the file becomes long enough to include it.
    pub(crate) fn reserve(&mut self, range: Range<u64>, extends: bool) {
        if extends {
            self.size = self.size.max(range.end);
            self.journal_length(range.end);
        }
        if !self.is_reserved(&range) {
            self.change_layout().allocated.insert(pages(range));
        }
    }

    /// Makes a range read as zeros, without changing the length. Whole pages are freed, and the rest is overwritten.
    pub(crate) fn punch(&mut self, object: &File, range: Range<u64>) -> io::Result<()> {
        let start = range.start.next_multiple_of(PAGE).min(range.end);
        let end = (range.end / PAGE * PAGE).max(start);
        for part in [range.start..start.min(self.size), end..range.end.min(self.size)] {
            if !part.is_empty() && self.has_data(part.start) {
                self.write(part.start, &[0; PAGE as usize][..(part.end - part.start) as usize]);
            }
        }
        if start == end {
            return Ok(());
        }
        self.deallocate(start..end);
        // The writeback of these pages would have set the length.
        if start < self.size {
            self.journal_length(end);
        }
        if start < self.base {
            self.holes.push(start..end.min(self.base));
        }
        if self.holes.len() > MAX_HOLES { self.commit(object) } else { Ok(()) }
    }

    /// Writes back the dirty data in a range of whole sectors. Returns the number of bytes.
    pub(crate) fn submit(&mut self, range: Range<u64>) -> u64 {
        let parts: Vec<Range<u64>> = self.dirty(range.clone()).collect();
        for bytes in &parts {
            let part = pages(bytes.clone());
            let is_new = !self.blocks.written.covers(bytes);
            let length = if is_new { part.end.min(range.end).min(self.size) } else { bytes.end };
            if is_new || length > self.journaled {
                self.journaled = self.journaled.max(length);
                let blocks = self.change_layout();
                blocks.allocated.insert(part.clone());
                blocks.written.insert(part);
            }
        }
        self.dirty.move_to(&mut self.submitted, range);
        parts.iter().map(|part| part.end - part.start).sum()
    }

    /// Fails the writeback of a range of whole pages. Returns the end of its dirty data, if it had any.
    pub(crate) fn fail_writeback(&mut self, range: Range<u64>) -> Option<u64> {
        let end = self.dirty(range.clone()).last().map(|part| part.end);
        self.dirty.move_to(&mut self.stale, range);
        end
    }

    /// Makes the submitted data dirty again, so that a power loss can keep parts of it.
    pub(crate) fn recall_submitted(&mut self) {
        self.dirty.move_to(&mut self.submitted, WHOLE_FILE);
        self.dirty = take(&mut self.submitted);
    }

    /// Makes the layout and the submitted data durable.
    pub(crate) fn commit(&mut self, object: &File) -> io::Result<()> {
        if self.base < self.durable {
            object.set_len(self.base)?;
            self.durable = self.base;
        }
        for hole in take(&mut self.holes) {
            zero(object, hole.start..hole.end.min(self.base))?;
        }
        for (offset, data) in self.submitted.ranges() {
            object.write_all_at(data, offset)?;
            self.durable = self.durable.max(offset + data.len() as u64);
        }
        if self.journaled > self.durable {
            object.set_len(self.journaled)?;
        }
        (self.durable, self.base) = (self.journaled, self.journaled);
        (self.submitted, self.durable_blocks) = (Overlay::default(), None);
        Ok(())
    }

    /// Makes all content durable, including data whose writeback failed.
    pub(crate) fn write_back(&mut self, object: &File) -> io::Result<()> {
        self.stale.move_to(&mut self.dirty, WHOLE_FILE);
        self.submit(WHOLE_FILE);
        self.commit(object)
    }

    /// Discards all changes that are not durable.
    pub(crate) fn discard_unsynced(&mut self) {
        let blocks = self.durable_blocks.take().unwrap_or_else(|| take(&mut self.blocks));
        *self = FileContent::with_blocks(self.durable, blocks);
    }

    /// Whether a commit would overwrite or truncate the durable byte at this offset.
    pub(crate) fn replaces(&self, at: u64) -> bool {
        at >= self.base || self.submitted.overlaps(at..at + 1) || self.holes.iter().any(|hole| hole.contains(&at))
    }

    /// Whether a read at this offset returns the durable byte.
    pub(crate) fn reads_durable(&self, at: u64) -> bool {
        !self.replaces(at) && !self.layers().iter().any(|layer| layer.overlaps(at..at + 1))
    }
}

/// Zeroes a range of an object, by punching a hole if its file system can.
fn zero(object: &File, range: Range<u64>) -> io::Result<()> {
    let flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    if range.is_empty() || fallocate(object, flags, range.start as i64, (range.end - range.start) as i64).is_ok() {
        return Ok(());
    }
    let zeros = [0; PAGE as usize];
    let end = range.end;
    range.step_by(zeros.len()).try_for_each(|at| object.write_all_at(&zeros[..(end - at).min(PAGE) as usize], at))
}

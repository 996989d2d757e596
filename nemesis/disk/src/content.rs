//! The content of one file: its durable data and the unsynced writes on top.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use duress_core::seed::Seed;
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};

use crate::overlay::Overlay;

/// The unit of atomic disk writes, in bytes.
pub(crate) const SECTOR: u64 = 512;

/// The kernel writes data back in pages of this many bytes.
pub(crate) const PAGE: u64 = 4096;

/// A file keeps at most this many unsynced holes. Beyond that they become durable.
const MAX_HOLES: usize = 1024;

/// The maximum file length, in bytes.
pub(crate) const MAX_LENGTH: u64 = 1 << 40;

/// The content of a file. The durable data is in an object of the backing store, which callers pass in.
#[derive(Debug, Default)]
pub(crate) struct FileContent {
    /// The length that programs see.
    size: u64,
    /// The durable length.
    durable: u64,
    /// The length of the durable prefix that no unsynced truncation has removed.
    base: u64,
    /// The length that the latest unsynced truncation or allocation set; zero if there is none.
    allocated: u64,
    /// Unsynced holes in the durable content.
    holes: Vec<Range<u64>>,
    /// Written, not synced.
    dirty: Overlay,
    /// Data whose sync failed. It stays readable but is never retried, because Linux marks such pages clean.
    stale: Overlay,
}

impl FileContent {
    /// A file without unsynced changes.
    pub(crate) fn durable(length: u64) -> FileContent {
        FileContent { size: length, durable: length, base: length, ..FileContent::default() }
    }

    /// The length that programs see.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// The durable length.
    pub(crate) fn durable_size(&self) -> u64 {
        self.durable
    }

    /// How many bytes are not durable.
    pub(crate) fn unsynced(&self) -> u64 {
        self.dirty.bytes() + self.stale.bytes()
    }

    /// Whether a sync would change the durable state.
    pub(crate) fn is_dirty(&self) -> bool {
        self.dirty.bytes() > 0 || self.is_resized() || !self.holes.is_empty()
    }

    /// Whether the file has grown or was truncated since its last sync.
    pub(crate) fn is_resized(&self) -> bool {
        self.size != self.durable || self.base < self.durable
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
        self.stale.read(offset, &mut out);
        self.dirty.read(offset, &mut out);
        Ok(out)
    }

    /// The first position from `offset` that may hold a non-zero byte.
    pub(crate) fn next_data(&self, object: &File, offset: u64) -> Option<u64> {
        let durable = match lseek(object, offset as libc::off_t, Whence::SeekData) {
            Err(Errno::ENXIO) => None,
            found => Some(found.map_or(offset, |at| at as u64)).filter(|at| *at < self.base),
        };
        let unsynced = self.dirty.ranges().chain(self.stale.ranges());
        let later = unsynced.filter(|(at, data)| at + data.len() as u64 > offset).map(|(at, _)| at.max(offset));
        later.chain(durable).min()
    }

    /// Writes at `offset`, which with the data's length is within [`MAX_LENGTH`].
    pub(crate) fn write(&mut self, offset: u64, data: &[u8]) {
        let end = offset + data.len() as u64;
        self.dirty.write(offset, data);
        self.stale.cut(offset, end);
        if !data.is_empty() {
            self.size = self.size.max(end);
        }
    }

    /// Truncates the file, or extends it with zeros.
    pub(crate) fn truncate(&mut self, size: u64) {
        self.dirty.cut(size, u64::MAX);
        self.stale.cut(size, u64::MAX);
        self.base = self.base.min(size);
        (self.size, self.allocated) = (size, size);
    }

    /// Makes a range read as zeros, without changing the length.
    pub(crate) fn punch(&mut self, object: &File, range: Range<u64>) -> io::Result<()> {
        self.dirty.cut(range.start, range.end);
        self.stale.cut(range.start, range.end);
        if range.start < self.base {
            self.holes.push(range.start..range.end.min(self.base));
        }
        if self.holes.len() > MAX_HOLES { self.commit_length(object) } else { Ok(()) }
    }

    /// Makes truncations, allocations and holes durable, but no data.
    pub(crate) fn commit_length(&mut self, object: &File) -> io::Result<()> {
        if self.base < self.durable {
            object.set_len(self.base)?;
            self.durable = self.base;
        }
        for hole in std::mem::take(&mut self.holes) {
            zero(object, hole.start..hole.end.min(self.base))?;
        }
        if self.allocated > self.durable {
            object.set_len(self.allocated)?;
            (self.durable, self.base) = (self.allocated, self.allocated);
        }
        self.allocated = 0;
        Ok(())
    }

    /// Makes the unsynced data of the pages that `survives` selects durable. Returns how many bytes that is.
    pub(crate) fn keep_pages(&mut self, object: &File, survives: impl Fn(u64) -> bool) -> io::Result<u64> {
        let pages = |(offset, data): (u64, &[u8])| {
            let end = offset + data.len() as u64;
            (offset / PAGE..end.div_ceil(PAGE)).map(move |page| (page * PAGE).max(offset)..((page + 1) * PAGE).min(end))
        };
        let kept: Vec<Range<u64>> =
            self.dirty.ranges().flat_map(pages).filter(|at| survives(at.start / PAGE)).collect();
        if !kept.is_empty() {
            // Otherwise new data would appear among old data that a truncation had removed.
            self.commit_length(object)?;
        }
        // From the end, so that each cut is cheap.
        for range in kept.iter().rev() {
            let mut data = vec![0; (range.end - range.start) as usize];
            self.dirty.read(range.start, &mut data);
            object.write_all_at(&data, range.start)?;
            self.dirty.cut(range.start, range.end);
            self.durable = self.durable.max(range.end);
            self.base = self.durable;
        }
        Ok(kept.iter().map(|range| range.end - range.start).sum())
    }

    /// Makes the content durable, except for data whose earlier sync failed.
    pub(crate) fn sync(&mut self, object: &File) -> io::Result<()> {
        self.commit_length(object)?;
        for (offset, data) in self.dirty.ranges() {
            object.write_all_at(data, offset)?;
        }
        let reached = self.dirty.ranges().last().map_or(0, |(offset, data)| offset + data.len() as u64);
        if reached.max(self.durable) < self.size {
            object.set_len(self.size)?;
        }
        self.dirty = Overlay::default();
        (self.durable, self.base) = (self.size, self.size);
        Ok(())
    }

    /// Makes all content durable, including data whose sync failed.
    pub(crate) fn write_back(&mut self, object: &File) -> io::Result<()> {
        let mut all = std::mem::take(&mut self.stale);
        for (offset, data) in self.dirty.ranges() {
            all.write(offset, data);
        }
        self.dirty = all;
        self.sync(object)
    }

    /// Records a failed sync: the dirty data stays readable, and later syncs skip it.
    pub(crate) fn fail_sync(&mut self) {
        for (offset, data) in std::mem::take(&mut self.dirty).ranges() {
            self.stale.write(offset, data);
        }
    }

    /// Discards unsynced changes. Returns the number of bytes lost.
    pub(crate) fn discard_unsynced(&mut self) -> u64 {
        let lost = self.unsynced();
        *self = FileContent::durable(self.durable);
        lost
    }

    /// Discards unsynced changes, except for some sectors of one write. If that write spans several sectors, at least
    /// one survives and at least one is lost. Returns the numbers of bytes lost and preserved.
    pub(crate) fn tear(&mut self, object: &File, offset: u64, length: u64, seed: Seed) -> io::Result<(u64, u64)> {
        let data = self.read(object, offset, length)?;
        self.commit_length(object)?;
        let lost = self.discard_unsynced();
        if data.is_empty() {
            return Ok((lost, 0));
        }
        let end = offset + data.len() as u64;
        let (first, count) = (offset / SECTOR, (end - 1) / SECTOR - offset / SECTOR + 1);
        let chosen = |sector: u64| seed.decide(&[sector]).chance(0.5);
        // With several sectors, one always survives and the next is always lost.
        let survivor = seed.derive("kept").decide(&[]).below(count);
        let kept = |sector: u64| match count {
            1 => chosen(0),
            _ if sector == survivor => true,
            _ if sector == (survivor + 1) % count => false,
            _ => chosen(sector),
        };
        let mut survived = 0;
        for sector in (0..count).filter(|sector| kept(*sector)) {
            let from = ((first + sector) * SECTOR).max(offset);
            let to = ((first + sector + 1) * SECTOR).min(end);
            object.write_all_at(&data[(from - offset) as usize..(to - offset) as usize], from)?;
            survived += to - from;
            self.durable = self.durable.max(to);
        }
        *self = FileContent::durable(self.durable);
        Ok((lost.saturating_sub(survived), survived))
    }

    /// Whether a sync would overwrite or truncate the durable byte at this offset.
    pub(crate) fn replaces(&self, at: u64) -> bool {
        at >= self.base || self.dirty.covers(at) || self.holes.iter().any(|hole| hole.contains(&at))
    }

    /// Whether a read at this offset returns the durable byte.
    pub(crate) fn reads_durable(&self, at: u64) -> bool {
        !self.replaces(at) && !self.stale.covers(at)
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

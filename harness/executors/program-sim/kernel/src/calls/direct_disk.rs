//! The calls on a disk with faults that need no FUSE request, because their result is known: syncs, and writes within a
//! file's length. The shim completes them and [queues](DiskQueue) them for the model, whenever the disk allows that.
//!
//! Any of these calls may go through FUSE instead, with the same effect on the run. The supervisor always lets them.
//! A write that extends a file must, because Linux caches the length.

use core::sync::atomic::{AtomicU64, Ordering};

use super::transfer::Buffers;
use crate::abi::*;
use crate::disk_queue::{DiskQueue, QueuedCall, QueuedOperation};
use crate::inode::cached_length;
use crate::{Call, Kernel, Machine, Outcome, Stored};

/// FUSE sends a write within both limits as one request, so the model sees the same call either way.
const MAX_WRITE_BYTES: usize = 64 << 10;
const MAX_WRITE_BUFFERS: u64 = 64;
/// The size of the pieces in which data is copied. It is a multiple of a word.
const PIECE_BYTES: usize = 1024;

impl Kernel {
    /// Completes an `fsync` or `fdatasync` whose latency has passed, or leaves it to Linux.
    pub(super) fn complete_sync(&mut self, machine: &impl Machine, call: &Call, file: Stored) -> Outcome {
        let Some(queue) = self.queue_for(machine, call, file) else { return Outcome::Native };
        if status_flags(machine, call).is_none_or(|flags| flags & O_PATH != 0) {
            return Outcome::Native;
        }
        let operation = QueuedOperation::Sync { is_data_only: call.number == FDATASYNC };
        if !queue.push(QueuedCall { time: self.now, inode: file.inode.number, operation }, |_| true) {
            return Outcome::Native;
        }
        self.storage.direct_calls += 1;
        Outcome::Executed(0)
    }

    /// Completes a write, or leaves it to Linux.
    pub(super) fn complete_write(
        &mut self,
        machine: &impl Machine,
        call: &Call,
        file: Stored,
        buffers: Buffers,
    ) -> Outcome {
        let Some(queue) = self.queue_for(machine, call, file) else { return Outcome::Native };
        let length = buffers.length;
        // Only Linux can report a write to inotify.
        if self.storage.is_watched || !(1..=MAX_WRITE_BYTES).contains(&length) || buffers.count() > MAX_WRITE_BUFFERS {
            return Outcome::Native;
        }
        let Some(offset) = overwritten_offset(machine, call, length as u64) else { return Outcome::Native };
        let operation = QueuedOperation::Write { offset, length };
        let queued = QueuedCall { time: self.now, inode: file.inode.number, operation };
        if !queue.push(queued, |words| copy_data(machine, buffers, words)) {
            return Outcome::Native;
        }
        if moves_position(call) {
            let end = offset + length as u64;
            assert!(seek(machine, call, end, SEEK_SET) == Some(end), "a position within the file is valid");
        }
        self.storage.direct_calls += 1;
        Outcome::Executed(length as i64)
    }

    /// The queue of the caller's disk, if the file is on that disk and the queue allows calls on it.
    fn queue_for<'a>(&self, machine: &'a impl Machine, call: &Call, file: Stored) -> Option<&'a DiskQueue> {
        if self.storage.disk_of(call.host) != Some(file.inode.device) {
            return None;
        }
        machine.disk_queue(call.host).filter(|queue| queue.allows(file.inode.number))
    }
}

fn moves_position(call: &Call) -> bool {
    matches!(call.number, WRITE | WRITEV)
}

/// The offset of a write, if its descriptor is an ordinary one for writing and the file already has the whole range.
fn overwritten_offset(machine: &impl Machine, call: &Call, length: u64) -> Option<u64> {
    let flags = status_flags(machine, call)?;
    if !matches!(flags & O_ACCMODE, O_WRONLY | O_RDWR) || flags & (O_APPEND | O_DIRECT | O_DSYNC) != 0 {
        return None;
    }
    let offset = if moves_position(call) { seek(machine, call, 0, SEEK_CUR)? } else { call.args[3] };
    if offset.checked_add(length)? > cached_length(machine, call)? {
        return None;
    }
    Some(offset)
}

/// The flags of the call's descriptor, which `fcntl` can change at any time.
fn status_flags(machine: &impl Machine, call: &Call) -> Option<u64> {
    let args = [call.args[0], F_GETFL, 0, 0, 0, 0];
    machine.execute(&Call { number: FCNTL, args, ..*call })?.try_into().ok()
}

fn seek(machine: &impl Machine, call: &Call, offset: u64, whence: u64) -> Option<u64> {
    let args = [call.args[0], offset, whence, 0, 0, 0];
    machine.execute(&Call { number: LSEEK, args, ..*call })?.try_into().ok()
}

/// Copies the data of a write to words that have room for it. Returns false for a bad address.
fn copy_data(machine: &impl Machine, buffers: Buffers, words: &[AtomicU64]) -> bool {
    let mut piece = [0; PIECE_BYTES];
    for (index, words) in words.chunks(PIECE_BYTES / 8).enumerate() {
        let start = index * PIECE_BYTES;
        let length = PIECE_BYTES.min(buffers.length - start);
        if buffers.gather(machine, start, &mut piece[..length]).is_err() {
            return false;
        }
        for (word, bytes) in words.iter().zip(piece.as_chunks().0) {
            word.store(u64::from_ne_bytes(*bytes), Ordering::Relaxed);
        }
    }
    true
}

//! The writes and syncs that the shim has completed, on their way to the model of a disk.
//!
//! The shim adds calls, and the disk's server takes them before it handles a FUSE request. The server runs beside the
//! programs, so a queue lies outside the [`Kernel`](crate::Kernel) and has only atomic fields. It has no lock, because a
//! page fault of the shim may wait for the server.

use core::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release};
use core::sync::atomic::{AtomicU32, AtomicU64};

use crate::shared::shared;
use crate::{MAX_HOSTS, Nanos, Shared};

/// The capacity of a queue, in words of 8 bytes.
const WORDS: usize = 16 << 10;
/// The words before a call's data: its time, inode, operation, offset and length.
const HEADER_WORDS: usize = 5;
const EXCLUSION_WORDS: usize = 64;

const WRITE: u64 = 0;
const FSYNC: u64 = 1;
const FDATASYNC: u64 = 2;

/// The queue of each host's disk.
pub type DiskQueues = [DiskQueue; MAX_HOSTS];
const _: () = assert!(DiskQueues::IS_ZEROABLE, "a new segment is all zeros");

/// A call in a [`DiskQueue`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueuedCall {
    /// The time at which the call completed.
    pub time: Nanos,
    /// The `st_ino` of a file or a directory.
    pub inode: u64,
    /// The operation.
    pub operation: QueuedOperation,
}

/// The operation of a [`QueuedCall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueuedOperation {
    /// A write within the file's length.
    Write { offset: u64, length: usize },
    /// `fsync`, or with `is_data_only` `fdatasync`.
    Sync { is_data_only: bool },
}

impl QueuedCall {
    fn header(&self) -> [u64; HEADER_WORDS] {
        let (operation, offset, length) = match self.operation {
            QueuedOperation::Write { offset, length } => (WRITE, offset, length as u64),
            QueuedOperation::Sync { is_data_only: false } => (FSYNC, 0, 0),
            QueuedOperation::Sync { is_data_only: true } => (FDATASYNC, 0, 0),
        };
        [self.time, self.inode, operation, offset, length]
    }

    fn data_words(&self) -> usize {
        match self.operation {
            QueuedOperation::Write { length, .. } => length.div_ceil(8),
            QueuedOperation::Sync { .. } => 0,
        }
    }
}

shared! {
    /// The calls of one disk, with one producer and one consumer. All zeros are an empty queue that refuses all calls.
    pub struct DiskQueue {
        /// Whether the server allows calls, as 0 or 1.
        is_open: AtomicU32,
        /// The number of words that the server has taken in the high half, and of those that the shim has added in the
        /// low half. Invariant: taken <= added <= `WORDS`.
        positions: AtomicU64,
        /// A bit for each class of inodes whose calls must use FUSE.
        excluded: [AtomicU64; EXCLUSION_WORDS],
        words: [AtomicU64; WORDS],
    }
}

impl DiskQueue {
    /// Allows or refuses further calls.
    pub fn set_open(&self, is_open: bool) {
        self.is_open.store(is_open.into(), Release);
    }

    /// Refuses all further calls on an inode, and on the others of its class.
    pub fn exclude(&self, inode: u64) {
        let (word, bit) = self.exclusion(inode);
        word.fetch_or(bit, Release);
    }

    fn exclusion(&self, inode: u64) -> (&AtomicU64, u64) {
        (&self.excluded[(inode / 64) as usize % EXCLUSION_WORDS], 1 << (inode % 64))
    }

    pub(crate) fn allows(&self, inode: u64) -> bool {
        let (word, bit) = self.exclusion(inode);
        self.is_open.load(Acquire) != 0 && word.load(Acquire) & bit == 0
    }

    fn positions(&self) -> (usize, usize) {
        let positions = self.positions.load(Acquire);
        ((positions >> 32) as usize, positions as u32 as usize)
    }

    /// Adds a call, unless the queue is full or refuses it. `copy_data` stores the data of a write, and may fail.
    pub(crate) fn push(&self, call: QueuedCall, copy_data: impl FnOnce(&[AtomicU64]) -> bool) -> bool {
        let (taken, mut added) = self.positions();
        // The server does not change an empty queue. Starting again keeps most of its pages unused.
        if taken == added {
            self.positions.store(0, Release);
            added = 0;
        }
        let length = HEADER_WORDS + call.data_words();
        let Some(space) = self.words.get(added..added + length) else { return false };
        let (header, data) = space.split_at(HEADER_WORDS);
        for (word, value) in header.iter().zip(call.header()) {
            word.store(value, Relaxed);
        }
        // The data may come from a mapping of this very file, which its page fault excludes.
        if !copy_data(data) || !self.allows(call.inode) {
            return false;
        }
        self.positions.fetch_add(length as u64, AcqRel);
        true
    }

    /// Takes the oldest call, with the data of a write. A queue that a program has overwritten counts as empty.
    #[cfg(not(shim))]
    pub fn pop(&self) -> Option<(QueuedCall, Vec<u8>)> {
        let (taken, added) = self.positions();
        let (header, rest) = self.words.get(taken..added)?.split_first_chunk::<HEADER_WORDS>()?;
        let [time, inode, operation, offset, length] = header.each_ref().map(|word| word.load(Relaxed));
        let operation = match operation {
            WRITE => QueuedOperation::Write { offset, length: length as usize },
            sync => QueuedOperation::Sync { is_data_only: sync == FDATASYNC },
        };
        let call = QueuedCall { time, inode, operation };
        let words = rest.get(..call.data_words())?;
        let mut data = Vec::with_capacity(size_of_val(words));
        for word in words {
            data.extend_from_slice(&word.load(Relaxed).to_ne_bytes());
        }
        data.truncate(length as usize);
        self.positions.fetch_add(((HEADER_WORDS + words.len()) as u64) << 32, AcqRel);
        Some((call, data))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open_queue() -> DiskQueue {
        let queue = DiskQueue {
            is_open: 0.into(),
            positions: 0.into(),
            excluded: [const { AtomicU64::new(0) }; EXCLUSION_WORDS],
            words: [const { AtomicU64::new(0) }; WORDS],
        };
        queue.set_open(true);
        queue
    }

    fn write(number: u64) -> QueuedCall {
        let operation = QueuedOperation::Write { offset: 2 * number, length: (number * 37 % 9_000) as usize };
        QueuedCall { time: number, inode: 7, operation }
    }

    fn push(queue: &DiskQueue, call: QueuedCall) -> bool {
        queue.push(call, |words| {
            for word in words {
                word.store(u64::from_ne_bytes([call.time as u8; 8]), Relaxed);
            }
            true
        })
    }

    #[test]
    fn calls_arrive_whole_and_in_order_while_the_server_runs_beside_the_shim() {
        const ATTEMPTS: u64 = 20_000;
        let queue = open_queue();
        let mut added = Vec::new();
        let mut taken = Vec::new();
        std::thread::scope(|scope| {
            let shim = scope.spawn(|| added.extend((0..ATTEMPTS).map(write).filter(|call| push(&queue, *call))));
            while !shim.is_finished() {
                taken.extend(queue.pop());
            }
        });
        taken.extend(std::iter::from_fn(|| queue.pop()));
        assert_eq!(taken.iter().map(|(call, _)| *call).collect::<Vec<_>>(), added);
        for (call, data) in taken {
            assert_eq!(data, vec![call.time as u8; (call.time * 37 % 9_000) as usize]);
        }
    }

    #[test]
    fn a_full_queue_refuses_calls_until_it_has_been_emptied() {
        let queue = open_queue();
        let count = (0..1_000).take_while(|_| push(&queue, write(200))).count();
        assert_eq!(count, WORDS / (HEADER_WORDS + 925));
        assert_eq!(std::iter::from_fn(|| queue.pop()).count(), count);
        assert!(push(&queue, write(200)));
    }

    #[test]
    fn a_file_that_is_excluded_during_the_copy_is_refused() {
        let queue = open_queue();
        let is_added = queue.push(write(1), |_| {
            queue.exclude(7);
            true
        });
        assert!(!is_added && queue.pop().is_none());
        assert!(push(&queue, QueuedCall { inode: 8, ..write(1) }));
    }
}

//! Cuts a text into blocks of whole lines, and has several threads scan them.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};

use duress_core::history::Format;
use duress_core::history::packed::Entries;
use parking_lot::Mutex;

use super::block::{Block, BlockAssembler, OrderSummary};
use crate::Options;

/// The maximum number of scanner threads.
const MAX_THREADS: usize = 16;

/// A text that is read in blocks.
pub(super) struct BlockReader<'r> {
    text: Box<dyn Read + 'r>,
    /// The length of a block, in bytes.
    size: usize,
    /// The blocks that were scanned, if `keep` is set.
    kept: Vec<Arc<Vec<u8>>>,
    keep: bool,
    /// Whether a block was scanned and not kept.
    pub(super) is_spent: bool,
    /// The start of the next block.
    rest: Vec<u8>,
    /// The remaining byte budget.
    left: u64,
    error: Option<io::Error>,
    /// Whether the order of the text holds even where times contradict it.
    ignores_times: bool,
}

impl<'r> BlockReader<'r> {
    pub(super) fn new(text: Box<dyn Read + 'r>, size: usize, options: &Options, keep: bool) -> BlockReader<'r> {
        let kept = Vec::new();
        let rest = Vec::new();
        let left = options.max_bytes;
        let ignores_times = options.order == crate::Order::Text;
        BlockReader { text, size, kept, keep, is_spent: false, rest, left, error: None, ignores_times }
    }

    /// The text that was kept, followed by the text that was not read yet.
    pub(super) fn into_text(self) -> Box<dyn Read + 'r> {
        let kept = self.kept.into_iter().map(Arc::unwrap_or_clone).chain([self.rest]).map(io::Cursor::new);
        let kept = Chunks { next: kept.collect::<Vec<_>>().into_iter(), open: io::Cursor::default() };
        match self.error {
            Some(error) => Box::new(kept.chain(ErrorReader(Some(error)))),
            None => Box::new(kept.chain(self.text)),
        }
    }

    /// The first block, if the text fills it. The block stays in the feed.
    pub(super) fn first(&mut self) -> Option<Vec<u8>> {
        let first = self.next()?;
        self.rest.splice(0..0, first.iter().copied());
        (self.rest.len() >= self.size).then_some(first)
    }

    /// The next block, which is empty at the end. `None` after an error, or if a line or the text is too long.
    fn next(&mut self) -> Option<Vec<u8>> {
        let mut block = Vec::with_capacity(self.size + 64);
        block.append(&mut self.rest);
        let wanted = (self.size - block.len()) as u64;
        match (&mut self.text).take(wanted).read_to_end(&mut block) {
            Ok(read) => {
                let ended = (read as u64) < wanted;
                let end = if ended { Some(block.len()) } else { memchr::memrchr(b'\n', &block).map(|at| at + 1) };
                let left = self.left.checked_sub(read as u64);
                self.left = left.unwrap_or_default();
                if let Some(end) = end.filter(|_| left.is_some()) {
                    self.rest.extend_from_slice(&block[end..]);
                    block.truncate(end);
                    return Some(block);
                }
            }
            Err(error) => self.error = Some(error),
        }
        self.rest = block;
        None
    }

    /// The whole text, for a reader that cuts its own blocks. Any error means that it needs the general reader.
    pub(super) fn as_stream(&mut self) -> impl Read {
        self.is_spent = !self.keep;
        Stream(self)
    }

    /// Scans the whole text. `None` if it needs the general reader.
    pub(super) fn scan<T: BlockAssembler>(&mut self, format: Format) -> Option<(T, Entries)> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from).min(MAX_THREADS);
        let (sender, receiver) = sync_channel(threads * 2);
        let pool = ScanPool::<T> {
            format,
            work: Mutex::new(receiver),
            failed: AtomicBool::new(false),
            done: Mutex::default(),
        };
        let mut reached_end = false;
        self.is_spent = !self.keep;
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| pool.work());
            }
            for number in 0.. {
                let Some(block) = self.next().map(Arc::new) else { break };
                self.kept.extend(self.keep.then(|| block.clone()));
                reached_end = block.is_empty();
                if reached_end || pool.failed.load(Ordering::Relaxed) || sender.send((number, block)).is_err() {
                    break;
                }
            }
            drop(sender);
        });
        let AssemblyState { assembler, entries, order, waiting, .. } = pool.done.into_inner();
        let is_in_order = self.ignores_times || !order.contradicts();
        (reached_end && waiting.is_empty() && !pool.failed.into_inner() && is_in_order).then_some((assembler, entries))
    }
}

struct Stream<'f, 'r>(&'f mut BlockReader<'r>);

impl Read for Stream<'_, '_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let feed = &mut *self.0;
        let (length, left) = if feed.rest.is_empty() {
            let length = feed.text.read(into).map_err(|error| match error.kind() {
                io::ErrorKind::Interrupted => error,
                _ => feed.error.insert(error).kind().into(),
            })?;
            (length, feed.left.checked_sub(length as u64))
        } else {
            let length = feed.rest.as_slice().read(into)?;
            feed.rest.drain(..length);
            (length, Some(feed.left))
        };
        feed.kept.extend((feed.keep && length > 0).then(|| Arc::new(into[..length].to_vec())));
        feed.left = left.ok_or(io::ErrorKind::FileTooLarge)?;
        Ok(length)
    }
}

/// Concatenated buffers, each freed once it is read.
struct Chunks {
    open: io::Cursor<Vec<u8>>,
    next: std::vec::IntoIter<io::Cursor<Vec<u8>>>,
}

impl Read for Chunks {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.open.read(into)?;
            if read > 0 || into.is_empty() {
                return Ok(read);
            }
            match self.next.next() {
                Some(next) => self.open = next,
                None => return Ok(0),
            }
        }
    }
}

/// A reader that replays an earlier error.
struct ErrorReader(Option<io::Error>);

impl Read for ErrorReader {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.0.take().map_or(Ok(0), Err)
    }
}

/// A block and its sequence number.
type NumberedBlock = (usize, Arc<Vec<u8>>);

/// Workers that scan blocks in any order and assemble them in input order.
struct ScanPool<T: BlockAssembler> {
    format: Format,
    work: Mutex<Receiver<NumberedBlock>>,
    failed: AtomicBool,
    done: Mutex<AssemblyState<T>>,
}

struct AssemblyState<T: BlockAssembler> {
    assembler: T,
    entries: Entries,
    order: OrderSummary,
    /// The sequence number of the next block to assemble. Later blocks are buffered in `waiting`.
    next: usize,
    waiting: BTreeMap<usize, Block<T::LineScanner>>,
}

impl<T: BlockAssembler> Default for AssemblyState<T> {
    fn default() -> Self {
        AssemblyState {
            assembler: T::default(),
            entries: Entries::default(),
            order: OrderSummary::default(),
            next: 0,
            waiting: BTreeMap::new(),
        }
    }
}

impl<T: BlockAssembler> ScanPool<T> {
    /// Scans blocks until the channel closes. After a failure, only drains the channel.
    fn work(&self) {
        loop {
            let taken = self.work.lock().recv();
            let Ok((number, text)) = taken else { return };
            if self.failed.load(Ordering::Relaxed) {
                continue;
            }
            let block = Block::read(&text, self.format);
            drop(text);
            if block.and_then(|block| self.put(number, block)).is_none() {
                self.failed.store(true, Ordering::Relaxed);
            }
        }
    }

    fn put(&self, number: usize, block: Block<T::LineScanner>) -> Option<()> {
        let mut done = self.done.lock();
        done.waiting.insert(number, block);
        let AssemblyState { assembler, entries, order, next, waiting } = &mut *done;
        while let Some(block) = waiting.remove(next) {
            *order = order.then(block.order)?;
            assembler.push(&block, entries)?;
            entries.append(block.entries)?;
            *next += 1;
        }
        Some(())
    }
}

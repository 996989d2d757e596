//! Reads JSON Lines into rows.
//!
//! Threads scan the blocks of a long text, and the caller's thread pairs their lines in order. Blocks are cut by the
//! text alone, so the number of threads changes neither the history nor the estimate of its memory.

use std::io::{self, Read};
use std::sync::mpsc::channel;

use super::PackedRun;
use super::builder::Builder;
use super::scan::Block;
use crate::history::jsonl::{MAX_LINE, ReadError};
use crate::migration::history::Upgrader;

/// The bytes that are read for a block. A block and its tables fit in a core's own cache.
const BLOCK_BYTES: usize = 512 << 10;
/// More scanners would wait for the thread that reads and pairs.
const MAX_THREADS: usize = 4;
/// The number of blocks that a scanner has at a time, so that it does not wait for its next one.
const BLOCKS_PER_THREAD: usize = 4;
/// Keeps the indices of events and values within 32 bits.
const MAX_BYTES: usize = 120 << 30;

impl PackedRun {
    /// Like [`jsonl::read`](crate::history::jsonl::read). A history that needs more than `max_bytes` of
    /// [memory](Self::bytes) [lacks its operations](Self::lacks_operations), and is `None` if it still needs more.
    pub fn read(from: &mut dyn Read, max_bytes: usize) -> Result<Option<PackedRun>, ReadError> {
        read_in_blocks(from, max_bytes, BLOCK_BYTES)
    }
}

pub(super) fn read_in_blocks(
    from: &mut dyn Read,
    max_bytes: usize,
    block_bytes: usize,
) -> Result<Option<PackedRun>, ReadError> {
    let mut source = Source { from, block_bytes, rest: Vec::new(), end: None };
    let mut builder = Builder::new();
    let mut line_count = 0;
    let fits = scan_all(&mut source, &mut |job| {
        if let Some(mut error) = job.error.take() {
            if let ReadError::Line { line, .. } = &mut error {
                *line += line_count;
            }
            return Err(error);
        }
        line_count += job.block.line_count;
        builder.append(&mut job.block);
        Ok(builder.fit_in(max_bytes.min(MAX_BYTES)))
    })?;
    let Some(end) = source.end.filter(|_| fits) else { return Ok(None) };
    let mut upgrader = Upgrader::default();
    builder.run.others.iter_mut().for_each(|event| upgrader.upgrade(event));
    Ok(Some(PackedRun { is_whole: end?, ..builder.run }))
}

/// A block with its text.
#[derive(Default)]
struct Job {
    /// Only the first `length` bytes are text.
    buffer: Vec<u8>,
    length: usize,
    block: Block,
    error: Option<ReadError>,
}

impl Job {
    fn scanned(mut self) -> Job {
        self.error = self.block.scan(&self.buffer[..self.length]).err();
        self
    }
}

/// Gives the scanned blocks to `append` in order, as long as it returns true. Returns its last result.
fn scan_all(
    source: &mut Source<'_>,
    append: &mut dyn FnMut(&mut Job) -> Result<bool, ReadError>,
) -> Result<bool, ReadError> {
    let mut first = source.fill(Job::default());
    if source.end.is_some() {
        return first.map_or(Ok(true), |only| append(&mut only.scanned()));
    }
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(MAX_THREADS);
    std::thread::scope(|scope| {
        let start = |_| {
            let (to_scanner, jobs) = channel::<Job>();
            let (done, from_scanner) = channel();
            scope.spawn(move || jobs.iter().all(|job| done.send(job.scanned()).is_ok()));
            (to_scanner, from_scanner)
        };
        let scanners: Vec<_> = (0..threads).map(start).collect();
        let mut sent = 0;
        let mut appended = 0;
        let mut spare = None;
        loop {
            while sent < appended + threads * BLOCKS_PER_THREAD
                && let Some(job) = first.take().or_else(|| source.fill(spare.take().unwrap_or_default()))
            {
                scanners[sent % threads].0.send(job).expect("scanners do not panic");
                sent += 1;
            }
            if appended == sent {
                return Ok(true);
            }
            if !append(spare.insert(scanners[appended % threads].1.recv().expect("scanners do not panic")))? {
                return Ok(false);
            }
            appended += 1;
        }
    })
}

/// Cuts a text into blocks. Only the last one can end within a line.
struct Source<'r> {
    from: &'r mut dyn Read,
    block_bytes: usize,
    /// The start of the next block.
    rest: Vec<u8>,
    /// Once nothing more is read: whether the last line is complete.
    end: Option<io::Result<bool>>,
}

impl Source<'_> {
    /// Gives a job the text of the next block, if there is one.
    fn fill(&mut self, mut job: Job) -> Option<Job> {
        self.end.is_none().then_some(())?;
        job.length = self.rest.len();
        job.buffer.resize(job.buffer.len().max(job.length), 0);
        job.buffer[..job.length].copy_from_slice(&self.rest);
        loop {
            let start = job.length;
            match self.read_more(&mut job) {
                Ok(true) => {}
                ended => {
                    self.end = Some(ended.map(|_| matches!(job.buffer[..job.length], [] | [.., b'\n'])));
                    return Some(job);
                }
            }
            if let Some(last) = memchr::memrchr(b'\n', &job.buffer[start..job.length]) {
                job.buffer[start + last + 1..job.length].clone_into(&mut self.rest);
                job.length = start + last + 1;
                return Some(job);
            }
            if job.length > MAX_LINE {
                self.end = Some(Ok(false));
                return Some(job);
            }
        }
    }

    /// Appends a block's worth of bytes. Returns false if the text ends before that.
    fn read_more(&mut self, job: &mut Job) -> io::Result<bool> {
        /// A buffer grows in these steps, so that a short text touches little memory.
        const GROWTH: usize = 64 << 10;
        let end = job.length + self.block_bytes;
        while job.length < end {
            job.buffer.resize(job.buffer.len().max(end.min(job.length + GROWTH)), 0);
            let room = end.min(job.buffer.len());
            match self.from.read(&mut job.buffer[job.length..room]) {
                Ok(0) => return Ok(false),
                Ok(length) => job.length += length,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}

//! Long histories of registers and of transactions, read by several threads straight into the numbers that they
//! are judged in ([`registers`], [`transactions`]).
//!
//! Only what is plain is read so: operation maps, one per line, of reads, writes and cas, or of transactions of
//! such and of appends, on whole numbers, of which nothing is to be said. At whatever else there is, an error, a
//! remark, another value, reading ends, and [`read_from`](super::read_from) has to read all of it. So there is one
//! place that decides what a text means and what is wrong with it; tests hold the two against each other.

mod block;
mod pairs;
mod part;
mod scan;
#[cfg(test)]
mod tests;
mod txns;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};

use self::block::{Block, Together};
use self::pairs::Pairs;
pub use self::part::{Part, on_keys};
use self::txns::Transactions;
use super::pairing::Kind;
use super::{
    Account, Columns, Conventions, Format, Function, Imported, Keys, Moment, Operation, Options, Order, ReadError,
    Value, detect,
};
use crate::{Op, Outcome, registers, transactions};

/// How much is read at a time, in bytes. What is shorter is not long, and no line of a plain history is longer
/// than an eighth of it.
const BLOCK: usize = 512 << 10;

/// A history in numbers.
#[derive(Debug)]
pub enum Numbers {
    /// Of registers, without what tells nothing.
    Registers(registers::History),
    /// Of transactions.
    Transactions(transactions::History),
}

/// A long history that is plain.
#[derive(Debug)]
pub struct Plain {
    /// What can be judged of it.
    pub history: Numbers,
    /// The history as it would have been read otherwise, but of the operations only an example of each kind.
    pub examples: Imported,
    /// All operations, those that happened, and those that did not.
    pub operations: [usize; 3],
    /// Processes.
    pub processes: usize,
    /// Keys; none in a history without them.
    pub keys: usize,
    /// What each entry of a history of registers is.
    index: Vec<part::Indexed>,
    /// Keys of which something is known, or the one object.
    pub parts: usize,
    /// Operations that tell nothing.
    pub silent: usize,
    /// Entries of the nemesis.
    pub others: usize,
}

/// The text of a history after an attempt to read it: all of it again if it was kept, else what was left.
pub struct Text<'r>(pub(super) Box<dyn Read + 'r>);

/// Reads a history if it is long and plain. `keep` its text, if that can't be read a second time.
///
/// # Errors
/// When the text can't be read at all.
pub fn read<'r>(from: impl Read + 'r, options: &Options, keep: bool) -> Result<(Option<Plain>, Text<'r>), ReadError> {
    read_by(BLOCK, from, options, keep)
}

fn read_by<'r>(
    size: usize,
    from: impl Read + 'r,
    options: &Options,
    keep: bool,
) -> Result<(Option<Plain>, Text<'r>), ReadError> {
    let mut text = super::open(Box::new(from), options)?;
    let mut feed = Feed::new(size, options, keep);
    let plain = feed.plain(&mut text, options);
    let kept = feed.kept.into_iter().map(Arc::unwrap_or_clone).chain([feed.rest]).map(io::Cursor::new);
    let kept = Chunks { next: kept.collect::<Vec<_>>().into_iter(), open: io::Cursor::default() };
    let text: Box<dyn Read + 'r> = match feed.error {
        Some(error) => Box::new(kept.chain(Broken(Some(error)))),
        None => Box::new(kept.chain(text)),
    };
    Ok((plain, Text(text)))
}

/// Several texts, one after the other, each let go when it was read.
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

/// What can't be read on, for the reason that it couldn't before.
struct Broken(Option<io::Error>);

impl Read for Broken {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.0.take().map_or(Ok(0), Err)
    }
}

/// The text, cut into blocks that end where lines do.
struct Feed {
    /// How long blocks are.
    size: usize,
    /// What was given away, if it is to be kept.
    kept: Vec<Arc<Vec<u8>>>,
    keep: bool,
    /// The beginning of the next block.
    rest: Vec<u8>,
    /// How long the rest of the text may be.
    left: u64,
    error: Option<io::Error>,
}

impl Feed {
    fn new(size: usize, options: &Options, keep: bool) -> Feed {
        Feed { size, kept: Vec::new(), keep, rest: Vec::new(), left: options.max_bytes, error: None }
    }

    /// The next block; empty at the end. `None`: this is not plain, or can't be read.
    fn next(&mut self, text: &mut dyn Read) -> Option<Vec<u8>> {
        let mut block = Vec::with_capacity(self.size + 64);
        block.append(&mut self.rest);
        let wanted = (self.size - block.len()) as u64;
        match text.take(wanted).read_to_end(&mut block) {
            Ok(read) => {
                let ended = (read as u64) < wanted;
                let end = if ended { Some(block.len()) } else { block.iter().rposition(|byte| *byte == b'\n') };
                let left = self.left.checked_sub(read as u64);
                self.left = left.unwrap_or_default();
                if let Some(end) = end.filter(|end| left.is_some() && block.len() - end <= self.size / 8) {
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

    fn plain(&mut self, text: &mut dyn Read, options: &Options) -> Option<Plain> {
        let Options { format, nil_read, failed, keys, columns, order, excerpt, max_bytes: _ } = options;
        let usual = nil_read.is_none() && failed.is_none() && *keys == Keys::Auto && *columns == Columns::default();
        if !usual || *order != Order::Auto || *excerpt {
            return None;
        }
        let first = self.next(text)?;
        let format = format.unwrap_or_else(|| detect(&first));
        let json = format == Format::Json;
        // Short histories are read at once by anybody, and most that aren't plain show it soon.
        let long = first.len() + self.rest.len() >= self.size;
        if long && (json || format == Format::Edn) && !super::states_conventions(&first) {
            let line = first.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
            if begins::<Pairs>(line, json) {
                let paired = self.together::<Pairs>(text, first, json)?.finish(Conventions::of(format).nil_read)?;
                return Some(paired.plain(format));
            }
            if begins::<Transactions>(line, json) {
                return self.together::<Transactions>(text, first, json)?.finish(format);
            }
        }
        self.rest.splice(0..0, first);
        None
    }

    /// Reads all of the text by several threads.
    fn together<T: Together>(&mut self, text: &mut dyn Read, first: Vec<u8>, json: bool) -> Option<T> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from).min(16);
        let (give, take) = sync_channel(threads * 2);
        let crew = Crew::<T> { json, work: Mutex::new(take), failed: AtomicBool::new(false), done: Mutex::default() };
        let mut whole = false;
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| crew.work());
            }
            let mut next = Some(first);
            for number in 0.. {
                let Some(block) = next.map(Arc::new) else { break };
                self.kept.extend(self.keep.then(|| block.clone()));
                whole = block.is_empty();
                if whole || crew.failed.load(Ordering::Relaxed) {
                    break;
                }
                // Somebody takes it: the crew ends when this does.
                if give.send((number, block)).is_err() {
                    break;
                }
                next = self.next(text);
            }
            drop(give);
        });
        let Done { together, waiting, .. } = crew.done.into_inner().unwrap_or_else(PoisonError::into_inner);
        let plain = whole && waiting.is_empty() && !crew.failed.into_inner();
        plain.then_some(together)
    }
}

/// Whether a line is of a kind.
fn begins<T: Together>(line: &[u8], json: bool) -> bool {
    Block::<T::Lines>::read(line, json).is_some_and(|block| !block.lines.is_empty())
}

/// A part of the text and its number.
type Numbered = (usize, Arc<Vec<u8>>);

/// Threads that read blocks in any order, and put together what they say in the order of the text.
struct Crew<T: Together> {
    json: bool,
    work: Mutex<Receiver<Numbered>>,
    failed: AtomicBool,
    done: Mutex<Done<T>>,
}

struct Done<T: Together> {
    together: T,
    /// The number of the next block to be put together, and those that must wait for it.
    next: usize,
    waiting: BTreeMap<usize, Block<T::Lines>>,
}

impl<T: Together> Default for Done<T> {
    fn default() -> Self {
        Done { together: T::default(), next: 0, waiting: BTreeMap::new() }
    }
}

impl<T: Together> Crew<T> {
    /// Works until there is no more. What is left once one has failed is only taken.
    fn work(&self) {
        loop {
            let taken = self.work.lock().unwrap_or_else(PoisonError::into_inner).recv();
            let Ok((number, text)) = taken else { return };
            if self.failed.load(Ordering::Relaxed) {
                continue;
            }
            let block = Block::read(&text, self.json);
            drop(text);
            if block.and_then(|block| self.put(number, block)).is_none() {
                self.failed.store(true, Ordering::Relaxed);
            }
        }
    }

    fn put(&self, number: usize, block: Block<T::Lines>) -> Option<()> {
        let mut done = self.done.lock().unwrap_or_else(PoisonError::into_inner);
        done.waiting.insert(number, block);
        let Done { together, next, waiting } = &mut *done;
        while let Some(block) = waiting.remove(next) {
            together.push(&block)?;
            *next += 1;
        }
        Some(())
    }
}

/// What the history would have been read as otherwise, with only some operations: by those it can be told
/// what they are on.
fn examples(format: Format, entries: u32, independent: bool, operations: Vec<Operation>) -> Imported {
    Imported {
        format,
        conventions: Conventions::for_operations(format, &operations),
        operations,
        nemesis: Vec::new(),
        entries: entries.into(),
        independent,
        events: Vec::new(),
        truncated: false,
        account: Account::default(),
    }
}

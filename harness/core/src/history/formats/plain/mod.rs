//! The fast path: several threads scan a long history straight into arrays of numbers.
//!
//! It takes one entry per line, on whole numbers, in EDN, JSON, Jepsen's log, `history.txt` or Plume text. On anything
//! else, and on any error, it gives up and the general reader reads the whole text. So the general reader alone defines
//! what a text means, and tests compare the two. [`compact::read`](super::compact::read) combines them.

mod block;
mod columns;
mod entries;
mod feed;
mod numbering;
mod pairs;
mod part;
mod plume;
mod scan;
mod table;
#[cfg(test)]
mod tests;
mod txns;

use std::io::Read;

use self::block::Block;
use self::entries::Entries;
use self::feed::Feed;
use self::pairs::Pairs;
pub use self::part::{Part, on_keys};
use self::plume::Plume;
pub use self::table::{Row, Table, Verb};
use self::txns::{OfTransactions, Transactions};
use super::compact::Counts;
use super::conventions::Stated;
use super::{Columns, Format, Imported, Keys, Options, Order, ReadError, detect};
use crate::history::registers::{Action, PENDING};
use crate::history::{registers, transactions};

/// The length of a block, in bytes. Shorter texts, and texts with a longer line, go to the general reader.
pub(super) const BLOCK: usize = 512 << 10;

/// A history in numbers.
#[derive(Debug)]
pub enum Numbers {
    /// Of registers, without the operations that carry no information.
    Registers(registers::History),
    /// Of transactions.
    Transactions(transactions::History),
}

/// A long history as the input of the register engine or the transaction engine.
#[derive(Debug)]
pub struct Plain {
    /// The operations.
    pub history: Numbers,
    /// The history as the general reader returns it, but with only an example of each kind of operation.
    pub examples: Imported,
    /// The number of all operations, of those that succeeded, and of those that failed.
    pub operations: [usize; 3],
    /// The number of processes.
    pub processes: usize,
    /// The number of keys; 0 in a history without them.
    pub keys: usize,
    /// The rows behind a history of registers, for [`on_keys`].
    table: Option<Table>,
    /// The number of keys with an informative operation; 1 in a history without keys.
    pub parts: usize,
    /// The number of operations that carry no information.
    pub silent: usize,
    /// The number of entries of the nemesis.
    pub others: usize,
}

impl Plain {
    fn new(history: Numbers, examples: Imported, counts: Counts) -> Plain {
        let Counts { operations, ok, failed, processes, keys } = counts;
        let (operations, others) = ([operations, ok, failed], examples.nemesis.len());
        Plain { history, examples, operations, processes, keys, table: None, parts: 1, silent: 0, others }
    }

    /// `None` unless all operations are on registers and one of them observes a value.
    pub(super) fn of_registers(table: &Table, sample: &Imported, counts: Counts) -> Option<Plain> {
        let history = table.registers(sample.conventions)?;
        history.operations.iter().find(|call| call.returned != PENDING && !matches!(call.action, Action::Write(_)))?;
        let mut is_used = vec![false; history.keys as usize];
        history.operations.iter().for_each(|call| is_used[call.key as usize] = true);
        let parts = is_used.into_iter().filter(|is_used| *is_used).count();
        let silent = counts.operations - history.operations.len();
        Some(Plain { parts, silent, ..Plain::new(Numbers::Registers(history), sample.clone(), counts) })
    }
}

/// The result of the fast path.
pub(super) struct Parsed {
    /// The history with only an example of each kind of operation.
    pub(super) sample: Imported,
    pub(super) counts: Counts,
    pub(super) form: Form,
}

/// The operations of a history.
#[derive(Debug)]
pub(super) enum Form {
    Table(Table),
    /// Invariant: the numbers are [`Numbers::Transactions`].
    Transactions(Box<Plain>, Entries),
}

impl Parsed {
    fn transactions(history: transactions::History, sample: Imported, counts: Counts, entries: Entries) -> Parsed {
        let plain = Plain::new(Numbers::Transactions(history), sample.clone(), counts);
        Parsed { sample, counts, form: Form::Transactions(Box::new(plain), entries) }
    }
}

/// The text of a history after an attempt to read it: all of it if it was kept, else the part that was not scanned.
pub struct Text<'r>(pub(super) Box<dyn Read + 'r>);

/// Reads a long history of registers or transactions, if the fast path can. Set `keep` if the text cannot be read
/// a second time.
///
/// # Errors
/// When the text can't be read at all.
pub fn read<'r>(from: impl Read + 'r, options: &Options, keep: bool) -> Result<(Option<Plain>, Text<'r>), ReadError> {
    let Attempt { parsed, text, .. } = attempt(BLOCK, Box::new(from), options, keep)?;
    let plain = parsed.and_then(|Parsed { sample, counts, form }| match form {
        Form::Table(table) => {
            Plain::of_registers(&table, &sample, counts).map(|plain| Plain { table: Some(table), ..plain })
        }
        Form::Transactions(plain, _) => Some(*plain),
    });
    Ok((plain, text))
}

/// The outcome of trying the fast path.
pub(super) struct Attempt<'r> {
    pub(super) parsed: Option<Parsed>,
    pub(super) text: Text<'r>,
    /// Whether the start of `text` is missing.
    pub(super) is_spent: bool,
}

/// Tries the fast path with blocks of `size` bytes.
pub(super) fn attempt<'r>(
    size: usize,
    from: Box<dyn Read + 'r>,
    options: &Options,
    keep: bool,
) -> Result<Attempt<'r>, ReadError> {
    let mut feed = Feed::new(super::open(from, options)?, size, options, keep);
    let parsed = parse(&mut feed, options);
    Ok(Attempt { parsed, is_spent: feed.is_spent, text: Text(feed.into_text()) })
}

fn parse(feed: &mut Feed<'_>, options: &Options) -> Option<Parsed> {
    let Options { format, nil_read: _, failed: _, keys, columns, order, excerpt, max_bytes: _ } = options;
    if *keys != Keys::Auto || *columns != Columns::default() || *order == Order::Time || *excerpt {
        return None;
    }
    let first = feed.first()?;
    let format = format.unwrap_or_else(|| detect(&first));
    // Most histories that need the general reader show it in the first block, while the text is still whole.
    let mut parsed = match format {
        Format::Plume if Block::<plume::OfPlume>::read(&first, format).is_some() => {
            return feed.scan::<Plume>(format)?.0.finish();
        }
        Format::Edn | Format::Json | Format::JepsenLog | Format::HistoryText
            if Block::<pairs::OfObjects>::read(&first, format).is_some() =>
        {
            feed.scan::<Pairs>(format).and_then(|(pairs, entries)| pairs.finish(format, entries))?
        }
        Format::Edn | Format::Json if Block::<OfTransactions>::read(&first, format).is_some() => {
            feed.scan::<Transactions>(format).and_then(|(all, entries)| all.finish(format, entries))?
        }
        _ => return None,
    };
    let stated = Stated::of(format, &String::from_utf8_lossy(&first));
    stated.apply(&mut parsed.sample, options);
    if let Form::Transactions(plain, _) = &mut parsed.form {
        stated.apply(&mut plain.examples, options);
    }
    Some(parsed)
}

//! The fast path: several threads scan a long history straight into arrays of numbers.
//!
//! It takes one entry per line, on whole numbers, in EDN, JSON, Jepsen's log, `history.txt` or Plume text. On anything
//! else, and on any error, it gives up and the general reader reads the whole text. So the general reader alone defines
//! what a text means, and tests compare the two. [`compact::read`](super::compact::read) combines them.

mod block;
mod jepsen_log;
mod numbering;
mod pairs;
mod plume;
mod scan;
#[cfg(test)]
mod tests;
mod txns;
mod workers;

use std::io::Read;

use duress_core::history::packed::{Counts, Entries, Form};
use duress_core::history::{Format, Imported, transactions};

use self::block::Block;
use self::pairs::Pairs;
use self::plume::Plume;
use self::txns::{OfTransactions, Transactions};
use self::workers::Feed;
use crate::conventions::Stated;
use crate::error::ReadError;
use crate::{Columns, Keys, Options, Order, detect};

pub use duress_core::history::packed::{Numbers, Part, Plain, Row, Table, Verb};

/// The length of a block, in bytes. Shorter texts, and texts with a longer line, go to the general reader.
pub(crate) const BLOCK: usize = 512 << 10;

/// The result of the fast path.
pub(crate) struct Parsed {
    /// The history with only an example of each kind of operation.
    pub(crate) sample: Imported,
    pub(crate) counts: Counts,
    pub(crate) form: Form,
}

impl Parsed {
    fn transactions(history: transactions::History, sample: Imported, counts: Counts, entries: Entries) -> Parsed {
        let plain = Plain::new(Numbers::Transactions(history), sample.clone(), counts);
        Parsed { sample, counts, form: Form::Transactions(Box::new(plain), entries) }
    }
}

/// The text of a history after an attempt to read it: all of it if it was kept, else the part that was not scanned.
pub struct Text<'r>(pub(crate) Box<dyn Read + 'r>);

/// Reads a long history of registers or transactions, if the fast path can. Set `keep` if the text cannot be read
/// a second time.
///
/// # Errors
/// When the text can't be read at all.
pub fn read<'r>(from: impl Read + 'r, options: &Options, keep: bool) -> Result<(Option<Plain>, Text<'r>), ReadError> {
    let Attempt { parsed, text, .. } = attempt(BLOCK, Box::new(from), options, keep)?;
    let plain = parsed.and_then(|Parsed { sample, counts, form }| match form {
        Form::Table(table) => Plain::with_table(table, &sample, counts),
        Form::Transactions(plain, _) => Some(*plain),
    });
    Ok((plain, text))
}

/// The outcome of trying the fast path.
pub(crate) struct Attempt<'r> {
    pub(crate) parsed: Option<Parsed>,
    pub(crate) text: Text<'r>,
    /// Whether the start of `text` is missing.
    pub(crate) is_spent: bool,
}

/// Tries the fast path with blocks of `size` bytes.
pub(crate) fn attempt<'r>(
    size: usize,
    from: Box<dyn Read + 'r>,
    options: &Options,
    keep: bool,
) -> Result<Attempt<'r>, ReadError> {
    let mut feed = Feed::new(crate::input::open(from, options)?, size, options, keep);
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

/// The operations on some keys of a history of registers that [`read`] returned. `keys` are their numbers
/// in it. `None` if there is no such key. The text and the options are not needed, and are ignored.
pub fn on_keys(_from: &mut dyn Read, _options: &Options, plain: &Plain, keys: &[u32]) -> Option<Part> {
    plain.on_keys(keys)
}

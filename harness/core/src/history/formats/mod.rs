//! Histories that people already have: Jepsen's EDN and text logs, operation maps in JSON,
//! Porcupine's key-value text, and our own.
//!
//! [`read_from`] reads them, compressed or not, and gives [`Imported`]: operations with invocation
//! and completion put together, their values kept as [`Value`], so that any model can be checked
//! against them. [`write`] writes them in any format and counts what that can't say.
//! [`Imported::events`] turns those that fit [`crate::history::Op`] into events of our own.
//!
//! Input is hostile until proven otherwise: nesting, digits and sizes are limited, and whatever is
//! wrong is refused with its line and column. Text is read through a window and not kept; only the
//! operations are held in memory. This module knows nothing of checkers.
//!
//! Formats differ in two conventions, and the words are the same in both:
//!
//! | | a read of `nil` | a failed operation |
//! |---|---|---|
//! | Jepsen text log (as Porcupine's tests read it) | the register is unset | a failed cas saw another value than `from` |
//! | EDN and `history.txt` of registers (Knossos) | tells nothing | tells nothing |
//! | other EDN, and JSON | the object is unset or empty | tells nothing |
//! | Porcupine's KV text | the key is unset (`""` is) | tells nothing |
//! | our own | the register is unset | tells nothing |
//!
//! [`Options`] overrides either.

mod answers;
mod binary;
mod calls;
pub mod compact;
mod compressed;
mod conventions;
mod convert;
mod dbcop;
mod detect;
mod directory;
mod fressian;
pub(crate) mod json;
mod keys;
mod log;
mod merge;
mod names;
mod nested;
mod number;
mod op_map;
mod operation;
mod order;
mod own;
mod pairing;
pub(crate) mod parser;
mod place;
pub mod plain;
mod record;
mod sessions;
mod source;
mod stamp;
mod store;
mod table;
mod unused;
mod utf16;
mod who;
mod write;
mod xz;

use std::io::Read;

use self::place::{Fault, Place};
use self::source::Source;

pub use conventions::states_conventions;
pub use convert::Converted;
pub use detect::detect;
pub use directory::{is_history_directory, open_directory};
pub use merge::merge;

pub use operation::{Account, Imported, Name, NemesisEntry, Remark};

pub use crate::history::{Conventions, Failed, Function, Known, Moment, NilRead, Operation, Value};
pub use parser::{MAX_DEPTH, MAX_DIGITS};
pub use place::ReadError;
pub use record::{Columns, Field};
pub use source::MAX_ENTRY;
pub use write::{Loss, losses, write};

/// A way of writing a history down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// Our own, one JSON object per line: the events of [`crate::history::jsonl`].
    JsonLines,
    /// Operation maps in JSON, one after the other or in one array. elle-cli's users have it; ours
    /// for operations of any model.
    Json,
    /// Operation maps in EDN, one after the other or in one vector or list. Jepsen, Knossos,
    /// Maelstrom and elle-cli write it.
    Edn,
    /// Jepsen's log: `INFO  jepsen.util - 4<TAB>:invoke<TAB>:cas<TAB>[2 4]`.
    JepsenLog,
    /// Jepsen's `history.txt`: the same columns, without the log's prefix.
    HistoryText,
    /// Porcupine's key-value text: EDN maps with `:key`, and `get`, `put` and `append`.
    Porcupine,
    /// One record per operation, with the times of its call and return, in JSON.
    Records,
    /// The same as comma-separated values.
    Csv,
    /// Calls and returns of methods, a line each: `[1] call push(5)`. Violat and LiMo write it.
    Calls,
    /// `operation value start end`, a line per operation. PolyLin writes it.
    Intervals,
    /// Transactions on registers, `w(key,value,session,transaction)` a line. Plume and PolySI have it.
    Plume,
    /// The same in blocks: a line of `-` between transactions, one of `=` between sessions. AWDIT's tests.
    Sessions,
    /// The same as DBCop's `history.bincode`, which is told by its bytes when it is read.
    DbCop,
}

impl Format {
    /// Every format.
    pub const ALL: [Format; 13] = [
        Format::JsonLines,
        Format::Json,
        Format::Edn,
        Format::JepsenLog,
        Format::HistoryText,
        Format::Porcupine,
        Format::Records,
        Format::Csv,
        Format::Calls,
        Format::Intervals,
        Format::Plume,
        Format::Sessions,
        Format::DbCop,
    ];

    /// Whether histories can be written so, and not only read.
    pub fn can_be_written(self) -> bool {
        !matches!(self, Format::Records | Format::Csv | Format::Calls | Format::Intervals)
    }

    /// Its short stable name.
    pub fn name(self) -> &'static str {
        match self {
            Format::JsonLines => "jsonl",
            Format::Json => "json",
            Format::Edn => "edn",
            Format::JepsenLog => "jepsen-log",
            Format::HistoryText => "history-text",
            Format::Porcupine => "porcupine",
            Format::Records => "records",
            Format::Csv => "csv",
            Format::Calls => "calls",
            Format::Intervals => "intervals",
            Format::Plume => "plume",
            Format::Sessions => "sessions",
            Format::DbCop => "dbcop",
        }
    }

    /// The format of a name.
    pub fn named(name: &str) -> Option<Format> {
        Format::ALL.into_iter().find(|format| format.name() == name)
    }

    /// What it is, in a line.
    pub fn about(self) -> &'static str {
        match self {
            Format::JsonLines => "Duress's own events, one JSON object per line (a run's history.jsonl)",
            Format::Json => "operation maps in JSON, one after the other or in an array, as elle-cli reads them",
            Format::Edn => "operation maps in EDN, as Jepsen, Maelstrom, Knossos and elle-cli write them",
            Format::JepsenLog => "Jepsen's log (jepsen.log), other lines passed over",
            Format::HistoryText => "Jepsen's and Maelstrom's history.txt: process, type, f, value, error",
            Format::Porcupine => "Porcupine's key-value text: EDN maps with :key, and get, put, append",
            Format::Records => "JSON with one record per operation, with its call and return time (read only)",
            Format::Csv => "comma-separated values, one line per operation, likewise (read only)",
            Format::Calls => "calls and returns of methods, as Violat and LiMo write them (read only)",
            Format::Intervals => "operation, value, start and end, as PolyLin writes them (read only)",
            Format::Plume => "w(key,value,session,transaction), a line each, as Plume and PolySI have transactions",
            Format::Sessions => "w key value, with lines of - and = between, as AWDIT's tests have transactions",
            Format::DbCop => "DBCop's history.bincode",
        }
    }
}

/// Whether values are Jepsen's `independent` tuples `[key value]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Keys {
    /// They are if every invocation carries one: two elements, and of a cas `[key [from to]]`.
    #[default]
    Auto,
    /// They are not.
    Single,
    /// They are; anything else is an error.
    Independent,
}

/// Which order a history has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Order {
    /// That of the text; a history whose times contradict it is refused.
    #[default]
    Auto,
    /// That of the text, whatever the times say.
    Text,
    /// That of the times, which every entry must have.
    Time,
}

/// How to read a history. `None` leaves the choice to the text (format) or the format (the rest).
#[derive(Clone, Debug)]
pub struct Options {
    /// The format; [`detect`] decides if it is `None`.
    pub format: Option<Format>,
    /// What a read of `nil` tells.
    pub nil_read: Option<NilRead>,
    /// What a failure tells.
    pub failed: Option<Failed>,
    /// Whether values carry a key.
    pub keys: Keys,
    /// Which fields or columns of records are which, where their names don't tell.
    pub columns: Columns,
    /// Which order the history has.
    pub order: Order,
    /// Whether the history was cut out of a longer one: completions without an invocation are of
    /// operations that began before it.
    pub excerpt: bool,
    /// The longest text taken, decompressed, in bytes.
    pub max_bytes: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            format: None,
            nil_read: None,
            failed: None,
            keys: Keys::Auto,
            columns: Columns::default(),
            order: Order::Auto,
            excerpt: false,
            max_bytes: 4 << 30,
        }
    }
}

/// Reads a history. It may have no operations at all; then nothing can be said of it.
pub fn read(bytes: &[u8], options: &Options) -> Result<Imported, ReadError> {
    read_from(bytes, options)
}

/// Reads a history from a file or pipe; gzip, zstd and xz are recognized by their first bytes. Linear
/// in its length; the text itself is not kept.
pub fn read_from(from: impl Read, options: &Options) -> Result<Imported, ReadError> {
    read_text(open(Box::new(from), options)?, options)
}

/// The text of a file or pipe, however it is compressed.
fn open<'r>(from: Box<dyn Read + 'r>, options: &Options) -> Result<Box<dyn Read + 'r>, ReadError> {
    let unreadable = |error| ReadError { line: 0, column: 0, message: format!("can't read the history: {error}") };
    compressed::open(from, options.max_bytes).map_err(unreadable)
}

/// Reads the text that [`plain::read`] kept.
pub fn read_again(text: plain::Text<'_>, options: &Options) -> Result<Imported, ReadError> {
    read_text(text.0, options)
}

fn read_text(text: Box<dyn Read + '_>, options: &Options) -> Result<Imported, ReadError> {
    let mut source = Source::new(text, options.max_bytes)?;
    let found = || detect(source.window().as_bytes());
    let format = match options.format {
        Some(format) => format,
        // Only records have fields to be told.
        None if options.columns.are_of_records() => match found() {
            Format::Json | Format::Records | Format::JsonLines => Format::Records,
            _ => Format::Csv,
        },
        None => found(),
    };
    if matches!(format, Format::Plume | Format::Sessions | Format::DbCop) {
        if options.order == Order::Time {
            return Err(source.end().error("these transactions have no times"));
        }
        let mut history = sessions::read(&mut source, format)?;
        history.account.excerpt = options.excerpt;
        return Ok(history);
    }
    let stated = conventions::Stated::of(format, source.window());
    let mut pairing = pairing::Pairing::default();
    if options.excerpt {
        pairing.is_excerpt();
    }
    if options.order == Order::Time {
        pairing.is_by_time();
    }
    match format {
        Format::JsonLines => own::read(&mut source, &mut pairing)?,
        Format::Json => op_map::read(&mut source, op_map::Syntax::Json, &options.columns, &mut pairing)?,
        Format::Records => op_map::read(&mut source, op_map::Syntax::Records, &options.columns, &mut pairing)?,
        Format::Edn | Format::Porcupine => {
            op_map::read(&mut source, op_map::Syntax::Edn, &options.columns, &mut pairing)?;
        }
        Format::Csv => table::read(&mut source, &options.columns, &mut pairing)?,
        Format::Intervals => table::intervals(&mut source, &mut pairing)?,
        Format::Calls => calls::read(&mut source, &mut pairing)?,
        Format::JepsenLog => log::read(&mut source, log::Columns::Marked, &mut pairing)?,
        Format::HistoryText => log::read(&mut source, log::Columns::Bare, &mut pairing)?,
        Format::Plume | Format::Sessions | Format::DbCop => {}
    }
    let mut history = pairing.finish(source.end(), format, Conventions::of(format), options)?;
    stated.apply(&mut history, options);
    Ok(history)
}

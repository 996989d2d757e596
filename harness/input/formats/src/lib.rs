//! Readers and writers for history formats, including Jepsen's EDN and text logs, JSON operation maps, Porcupine's
//! key-value text and the native format.
//!
//! [`read_from`] parses possibly compressed input into [`Imported`]: paired operations with generic [`Value`]s, which any model can check. [`write()`] writes them and reports the information that the format loses. [`Imported::events`] converts them to native events.
//!
//! Input is untrusted: nesting, digits and sizes are limited, and errors have a line and column. Text is streamed, and
//! only the operations stay in memory. This crate does not depend on checkers.
//!
//! Formats interpret two kinds of entries differently:
//!
//! | | a read of `nil` | a failed operation |
//! |---|---|---|
//! | Jepsen text log (as Porcupine's tests read it) | the register is unset | a failed cas did not see `from` |
//! | EDN and `history.txt` of registers (Knossos) | no information | no information |
//! | other EDN, and JSON | the object is unset or empty | no information |
//! | Porcupine's KV text | the key is unset (as with `""`) | no information |
//! | native | the register is unset | no information |
//!
//! [`Options`] overrides either.
#![warn(missing_docs)]

mod alternatives;
mod columns;
pub mod compact;
mod conventions;
mod detect;
mod doubt;
mod error;
mod fast_path;
mod field;
mod input;
mod json_keys;
mod merge;
mod nil_spellings;
mod options;
mod pairing;
mod read;
mod readers;
mod record;
mod timestamp;
mod transcode;
mod writers;

pub use duress_core::history::syntax::{MAX_DEPTH, MAX_DIGITS};
pub use duress_core::history::{
    Conventions, ConvertedEvents, FailureSemantics, Format, Function, ImportMetadata, ImportNote, Imported,
    KnownEffect, Moment, NemesisEntry, NilRead, Operation, ProcessName, Value,
};

pub use self::alternatives::{OtherReading, other_readings};
pub use self::columns::{ColumnMap, Directive, MapEntry, MapEntryError};
pub use self::conventions::states_conventions;
pub use self::detect::detect;
pub use self::doubt::Doubt;
pub use self::error::ReadError;
pub use self::field::Field;
pub use self::input::directory::{is_history_directory, open_directory};
pub use self::input::source::MAX_ENTRY;
pub use self::merge::merge;
pub use self::options::{Keys, Options, Order};
pub use self::read::{Parsed, read, read_from};
pub use self::writers::{ConversionLoss, header_lines, losses, write};

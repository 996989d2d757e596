//! Histories that people already have: Jepsen's EDN and text logs, operation maps in JSON,
//! Porcupine's key-value text, and our own.
//!
//! [`read_from`] reads them, compressed or not, and gives [`Imported`]: operations with invocation
//! and completion put together, their values kept as [`Value`], so that any model can be checked
//! against them. [`write()`] writes them in any format and counts what that can't say.
//! [`Imported::events`] turns those that fit [`duress_core::history::Op`] into events of our own.
//!
//! Input is hostile until proven otherwise: nesting, digits and sizes are limited, and whatever is
//! wrong is refused with its line and column. Text is read through a window and not kept; only the
//! operations are held in memory. This crate knows nothing of checkers.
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

pub mod compact;
mod conventions;
mod detect;
mod error;
pub mod fast_path;
mod input;
mod json_keys;
mod merge;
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
    Account, Conventions, Converted, Failed, Format, Function, Imported, Known, Moment, Name, NemesisEntry, NilRead,
    Operation, Remark, Value,
};

pub use self::conventions::states_conventions;
pub use self::detect::detect;
pub use self::error::ReadError;
pub use self::input::directory::{is_history_directory, open_directory};
pub use self::input::source::MAX_ENTRY;
pub use self::merge::merge;
pub use self::options::{Keys, Options, Order};
pub use self::read::{read, read_again, read_from};
pub use self::record::{Columns, Field};
pub use self::writers::{Loss, header_lines, losses, write};

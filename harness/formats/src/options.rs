//! Options for reading a history.

use duress_core::history::{Failed, Format, NilRead};

use crate::Columns;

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
    /// The format; [`detect`](crate::detect()) decides if it is `None`.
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

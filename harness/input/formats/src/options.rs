//! Options for reading a history.

use duress_core::history::{FailureSemantics, Format, NilRead};

use crate::{ColumnMap, Columns};

/// Whether values are Jepsen's `independent` tuples `[key value]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Keys {
    /// Assume tuples if every invocation has one: a pair, or `[key [from to]]` for a cas.
    #[default]
    Auto,
    /// Values are not tuples.
    Single,
    /// Values must be tuples.
    Independent,
}

/// The source of a history's order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Order {
    /// File order. A history whose timestamps contradict it is rejected.
    #[default]
    Auto,
    /// File order, ignoring timestamps.
    Text,
    /// Timestamp order. Every entry must have a time.
    Time,
}

/// Reader options. `None` selects the detected format or its default conventions.
#[derive(Clone, Debug)]
pub struct Options {
    /// The format; [`detect`](crate::detect()) decides if it is `None`.
    pub format: Option<Format>,
    /// The meaning of a read of `nil`.
    pub nil_read: Option<NilRead>,
    /// The meaning of a failure.
    pub failed: Option<FailureSemantics>,
    /// Whether values carry a key.
    pub keys: Keys,
    /// Explicit mappings for fields or columns whose names are not recognized.
    pub columns: Columns,
    /// The source of the history's order.
    pub order: Order,
    /// Whether the history is an excerpt. Unmatched completions then belong to operations invoked before its start.
    pub excerpt: bool,
    /// The maximum decompressed input size in bytes.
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

/// Everything that decides how a history is read: the [`Options`], and the directives of `--map`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReadPlan {
    /// As in [`Options::format`].
    pub format: Option<Format>,
    /// As in [`Options::nil_read`].
    pub nil_read: Option<NilRead>,
    /// As in [`Options::failed`].
    pub failed: Option<FailureSemantics>,
    /// As in [`Options::keys`].
    pub keys: Keys,
    /// The user's statements about the columns.
    pub columns: ColumnMap,
    /// As in [`Options::order`].
    pub order: Order,
    /// As in [`Options::excerpt`].
    pub excerpt: bool,
    /// As in [`Options::max_bytes`].
    pub max_bytes: u64,
    /// Whether a [`Doubt`](crate::Doubt) is returned with the history, and not as an error.
    pub reports_doubts: bool,
}

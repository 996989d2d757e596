//! Parser events and their positions, and the settings under which a text is read.

/// The most levels of lists and maps in any document.
pub const MAX_DEPTH: usize = 64;

/// Limits on the size of a file with its aliases expanded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most scalars, lists and maps. Keys count.
    pub values: usize,
    /// The most text in all scalars and tags, in MiB.
    pub text_mib: usize,
}

impl Limits {
    /// Enough for the largest repro files and suites.
    pub const DEFAULT: Limits = Limits { values: 400_000, text_mib: 16 };
}

/// The rules of the program that a file is written for.
///
/// Neither syntax includes the other: only YAML 1.2 has `[--listen, :80]`, and only libyaml accepts a closing bracket
/// that is not indented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// YAML 1.2 without anchors, aliases, tags and merge keys. Keys are unique.
    Scenario,
    /// libyaml's syntax. Keys are unique, and the entries that `<<` merges follow a map's own.
    Compose,
    /// libyaml's syntax. The last of two equal keys wins, and the entries that `<<` merges precede a map's own.
    Config,
}

/// A place in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Starts at 1.
    pub line: usize,
    /// In characters, starting at 1.
    pub column: usize,
}

/// The text of a scalar, or the token that opens a list or map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Inclusive.
    pub start: Position,
    /// Exclusive.
    pub end: Position,
}

impl Span {
    pub(crate) fn at(position: Position) -> Span {
        Span { start: position, end: position }
    }
}

#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) kind: EventKind,
    pub(crate) span: Span,
    pub(crate) anchor: Option<String>,
    /// With its handle resolved, as in `!reset` or `tag:yaml.org,2002:str`.
    pub(crate) tag: Option<String>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    DocumentStart,
    DocumentEnd,
    Scalar { text: String, plain: bool },
    Alias(String),
    ListStart,
    MapStart,
    CollectionEnd,
}

pub(crate) fn without_bom(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

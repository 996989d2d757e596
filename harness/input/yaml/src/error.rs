//! Located errors.

use crate::event::{Limits, MAX_DEPTH, Span};

/// Why and where reading stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind} at line {} column {}", span.start.line, span.start.column)]
#[non_exhaustive]
pub struct Error {
    /// The offending token. It is empty if only the start is known.
    pub span: Span,
    /// Displays the message without the position.
    pub kind: ErrorKind,
}

impl Error {
    pub(crate) fn new(span: Span, kind: ErrorKind) -> Error {
        Error { span, kind }
    }
}

/// The causes of an [`Error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The text is not YAML. Holds the parser's message.
    #[error("{0}")]
    Syntax(String),
    /// A space that YAML takes for text stands in the place of an ordinary one.
    #[error("found {} (U+{:04X}) in place of an ordinary space", space_name(*.0), u32::from(*.0))]
    Space(char),
    /// Holds the key, and the line on which it was first defined.
    #[error("duplicate key `{0}`, first defined on line {1}")]
    DuplicateKey(String, usize),
    /// A list or map is used as a key.
    #[error("a key must be a name, not a list or a map")]
    CollectionKey,
    /// The dialect has no anchors or aliases.
    #[error("anchors and aliases are not supported")]
    Anchor,
    /// The dialect has no tags.
    #[error("tags are not supported")]
    Tag,
    /// [`MAX_DEPTH`] is exceeded.
    #[error("lists and maps are nested deeper than {MAX_DEPTH} levels")]
    TooDeep,
    /// The number of values or the amount of text is exceeded.
    #[error("the file has more than {} values or {} MiB with its aliases expanded", .0.values, .0.text_mib)]
    TooLarge(Limits),
    /// The expansion of an alias is infinite.
    #[error("an alias refers to a value that contains it")]
    Cycle,
}

fn space_name(space: char) -> &'static str {
    if matches!(space, '\u{a0}' | '\u{2007}' | '\u{202f}') { "a non-breaking space" } else { "a Unicode space" }
}

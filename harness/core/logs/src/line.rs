//! One line of a log, in each form that a pattern may be written for.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::iter::once;

use crate::structured::{Decoded, decode};
use crate::without_escapes;

/// A line without its line break. It is decoded on first use.
#[derive(Clone, Debug, Default)]
pub struct Line {
    /// The line's number in its log, from 1.
    pub number: usize,
    /// The position of the byte after the line and its line break.
    pub end: u64,
    raw: String,
    /// `None` if the line has no terminal escapes.
    plain: Option<String>,
    decoded: OnceCell<Option<Box<Decoded>>>,
}

impl Line {
    /// A line without a position.
    pub fn new(raw: impl Into<String>) -> Line {
        let raw = raw.into();
        let plain = match without_escapes(&raw) {
            Cow::Owned(plain) => Some(plain),
            Cow::Borrowed(_) => None,
        };
        Line { raw, plain, ..Line::default() }
    }

    /// The line as the program wrote it.
    pub fn raw(&self) -> &str {
        &self.raw
    }

    /// The line without terminal escapes.
    pub fn plain(&self) -> &str {
        self.plain.as_deref().unwrap_or(&self.raw)
    }

    /// The [plain](Self::plain) line, or for JSON and logfmt `LEVEL message name=value …`, followed by the values that
    /// have line breaks.
    pub fn text(&self) -> &str {
        self.decoded().map_or(self.plain(), |decoded| &decoded.text)
    }

    /// The first line of the [text](Self::text).
    pub fn headline(&self) -> &str {
        self.text().lines().next().unwrap_or_default()
    }

    /// Whether the line is JSON or logfmt.
    pub fn is_structured(&self) -> bool {
        self.decoded().is_some()
    }

    /// The message of a JSON or logfmt line.
    pub fn message(&self) -> Option<&str> {
        self.decoded().map(|decoded| &*decoded.message).filter(|message| !message.is_empty())
    }

    /// The texts on which a user's pattern is tried, in order: the plain line, the message, each line of the decoded
    /// text, and the raw line.
    pub fn forms(&self) -> impl Iterator<Item = &str> {
        let decoded = once(self).filter_map(Line::decoded);
        let decoded = decoded.flat_map(|decoded| decoded.message.lines().take(1).chain(decoded.text.lines()));
        once(self.plain()).chain(decoded).chain(self.plain.as_ref().map(|_| &*self.raw))
    }

    fn decoded(&self) -> Option<&Decoded> {
        self.decoded.get_or_init(|| decode(self.plain()).map(Box::new)).as_deref()
    }
}

//! Source positions and read errors.

use thiserror::Error;

/// A position in the input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TextPosition {
    /// Starts at 1.
    pub(crate) line: usize,
    /// In characters, starting at 1.
    pub(crate) column: usize,
}

impl TextPosition {
    /// The position after `text`, which starts at `self`.
    pub(crate) fn after(self, text: &[u8]) -> TextPosition {
        let newlines = count(text, |byte| byte == b'\n');
        if newlines == 0 {
            return TextPosition { line: self.line, column: self.column + characters(text) };
        }
        let line_start = text.iter().rposition(|b| *b == b'\n').map_or(0, |at| at + 1);
        TextPosition { line: self.line + newlines, column: characters(&text[line_start..]) + 1 }
    }

    pub(crate) fn error(self, message: impl Into<String>) -> ReadError {
        ReadError { line: self.line, column: self.column, message: message.into() }
    }
}

/// Everything but UTF-8's continuation bytes.
fn characters(text: &[u8]) -> usize {
    count(text, |byte| (byte & 0xc0) != 0x80)
}

/// Counts matching bytes. Summing chunks as `u8` lets the loop vectorize.
fn count(text: &[u8], counts: impl Fn(u8) -> bool) -> usize {
    let part = |part: &[u8]| usize::from(part.iter().fold(0u8, |sum, byte| sum + u8::from(counts(*byte))));
    text.chunks(usize::from(u8::MAX)).map(part).sum()
}

/// An error reading a history. Lines and columns start at 1, and columns count characters. Both are zero if nothing
/// could be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("line {line}, column {column}: {message}")]
pub struct ReadError {
    /// The line.
    pub line: usize,
    /// The character in the line.
    pub column: usize,
    /// The error message.
    pub message: String,
}

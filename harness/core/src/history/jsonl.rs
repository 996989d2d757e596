//! The storage format: one JSON event per line.
//!
//! The hot functions are not generic, because generic code is compiled in the caller's crate and the CLI crate is not
//! optimised.

use std::io::{self, BufRead, Write};

use thiserror::Error;

use crate::history::{Event, EventKind, Header};
use crate::migration::history::Upgrader;

/// The maximum line length in bytes.
pub const MAX_LINE: usize = 16 << 20;

/// An error reading a stored history.
#[derive(Debug, Error)]
pub enum ReadError {
    /// The file can't be read.
    #[error("cannot read the history: {0}")]
    Io(#[from] io::Error),
    /// A line is not an event.
    #[error("line {line}, column {column}: {reason}")]
    Line {
        /// The line number, starting at 1.
        line: usize,
        /// The column, starting at 1.
        column: usize,
        /// The parse error.
        reason: String,
    },
    /// The history has a newer format version.
    #[error(
        "the history has format version {found}, but the newest supported version is {}; upgrade Duress",
        Header::VERSION
    )]
    Version {
        /// The version in the header.
        found: u32,
    },
}

/// A history, and whether its last line was cut off by a crash.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredHistory {
    /// The events of all complete lines.
    pub events: Vec<Event>,
    /// An incomplete last line was left out.
    pub truncated: bool,
}

/// Writes one event as one line.
pub fn write(event: &Event, to: &mut Vec<u8>) -> io::Result<()> {
    serde_json::to_writer(&mut *to, event)?;
    to.write_all(b"\n")
}

/// Parses one line of the current format as an event.
pub fn event(line: &[u8]) -> serde_json::Result<Event> {
    match std::str::from_utf8(line) {
        // Validating UTF-8 once spares the parser from validating each string.
        Ok(text) => super::syntax::from_exact_json(text),
        Err(error) => Err(serde::de::Error::custom(error)),
    }
}

/// Reads a history up to its last complete line, skipping blank lines.
pub fn read(mut from: impl BufRead) -> Result<StoredHistory, ReadError> {
    read_lines(&mut from)
}

fn read_lines(from: &mut dyn BufRead) -> Result<StoredHistory, ReadError> {
    let mut events = Vec::new();
    let truncated = for_each_line(from, |number, line| parse_line(number, line).map(|event| events.extend(event)))?;
    let mut upgrader = Upgrader::default();
    events.iter_mut().for_each(|event| upgrader.upgrade(event));
    Ok(StoredHistory { events, truncated })
}

/// Visits each complete line, with its number and its line break. Returns whether an incomplete line follows.
fn for_each_line(
    from: &mut dyn BufRead,
    mut visit: impl FnMut(usize, &[u8]) -> Result<(), ReadError>,
) -> Result<bool, ReadError> {
    // Only a line that spans two buffers is copied.
    let mut start = Vec::new();
    let mut line = 1;
    loop {
        let buffer = match from.fill_buf() {
            Ok([]) => return Ok(!start.is_empty()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            other => other?,
        };
        let end = memchr::memchr(b'\n', buffer);
        let length = end.map_or(buffer.len(), |end| end + 1);
        check_length(line, start.len() + length)?;
        if end.is_none() || !start.is_empty() {
            start.extend_from_slice(&buffer[..length]);
        }
        if end.is_some() {
            visit(line, if start.is_empty() { &buffer[..length] } else { &start })?;
            start.clear();
            line += 1;
        }
        from.consume(length);
    }
}

/// Refuses a line that is longer than [`MAX_LINE`], including its line break.
#[inline]
pub(super) fn check_length(line: usize, length: usize) -> Result<(), ReadError> {
    match length {
        ..=MAX_LINE => Ok(()),
        _ => Err(ReadError::Line { line, column: MAX_LINE, reason: "the line is too long".into() }),
    }
}

/// `None` for a blank line.
pub(super) fn parse_line(line: usize, text: &[u8]) -> Result<Option<Event>, ReadError> {
    if text.iter().all(u8::is_ascii_whitespace) {
        return Ok(None);
    }
    match event(text).map_err(|e| ReadError::Line { line, column: e.column().max(1), reason: message(&e) })? {
        Event { kind: EventKind::Header(Header { version, .. }), .. } if version > Header::VERSION => {
            Err(ReadError::Version { found: version })
        }
        event => Ok(Some(event)),
    }
}

/// The error message without its position, which is reported separately.
#[doc(hidden)]
pub fn message(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.rfind(" at line ") {
        Some(end) => text[..end].to_string(),
        None => text,
    }
}

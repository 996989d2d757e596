//! A format-independent sliding window over the input, with line and column tracking. Consumed text is discarded, so
//! the input may exceed memory.

use std::io::Read;

use duress_core::history::syntax::SyntaxError;

use crate::error::{ReadError, TextPosition};

/// The read size in bytes.
const CHUNK: usize = 256 << 10;

/// The maximum length of an entry, line or comment, in bytes.
pub const MAX_ENTRY: usize = 64 << 20;

/// An error within this many bytes of the window's end may be caused by a split escape or character.
const LOOKAHEAD: usize = 16;

pub(crate) struct Source<R> {
    reader: R,
    /// Text that is in memory.
    window: String,
    /// The bytes of an incomplete UTF-8 character.
    partial_char: Vec<u8>,
    /// The number of consumed bytes in the window.
    consumed: usize,
    /// The position of byte `marked` of the window.
    position: TextPosition,
    marked: usize,
    /// Whether the reader reached the end of the input.
    ended: bool,
    /// The number of bytes read so far.
    length: u64,
    limit: u64,
}

impl<R: Read> Source<R> {
    pub(crate) fn new(reader: R, limit: u64) -> Result<Source<R>, ReadError> {
        let mut source = Source {
            reader,
            window: String::new(),
            partial_char: Vec::new(),
            consumed: 0,
            position: TextPosition { line: 1, column: 1 },
            marked: 0,
            ended: false,
            length: 0,
            limit,
        };
        source.refill()?;
        Ok(source)
    }

    /// The buffered text, including the consumed prefix up to [`Source::consumed`].
    pub(crate) fn window(&self) -> &str {
        &self.window
    }

    /// The offset of the first unconsumed byte.
    pub(crate) fn consumed(&self) -> usize {
        self.consumed
    }

    /// Consumes the window up to byte `to`.
    pub(crate) fn consume(&mut self, to: usize) {
        self.consumed = to;
    }

    /// Whether the window ends where the history does.
    pub(crate) fn ended(&self) -> bool {
        self.ended
    }

    /// Whether byte `at` is on the last line, and that line has no line break.
    pub(crate) fn is_unterminated(&self, at: usize) -> bool {
        self.ended && memchr::memchr2(b'\n', b'\r', &self.window.as_bytes()[at..]).is_none()
    }

    /// Discards consumed text and reads more, if there is any.
    pub(crate) fn refill(&mut self) -> Result<(), ReadError> {
        self.mark(self.consumed);
        self.window.drain(..self.consumed);
        (self.consumed, self.marked) = (0, 0);
        if self.window.len() > MAX_ENTRY {
            return Err(self.position.error(format!("this entry is longer than {} MiB", MAX_ENTRY >> 20)));
        }
        // Grow geometrically to limit the rescanning of long entries.
        let wanted = CHUNK.max(self.window.len());
        let mut chunk = std::mem::take(&mut self.partial_char);
        let before = chunk.len();
        let read = (&mut self.reader).take(wanted as u64).read_to_end(&mut chunk);
        self.length += (chunk.len() - before) as u64;
        // An error in the bytes read so far takes precedence over the I/O error.
        self.append(chunk, read.is_ok())?;
        match read {
            Ok(read) => self.ended = read < wanted,
            Err(error) => return Err(self.end().error(format!("read failed: {error}"))),
        }
        if self.ended && !self.partial_char.is_empty() {
            return Err(self.end().error(format!("byte 0x{:02x} is not UTF-8", self.partial_char[0])));
        }
        Ok(())
    }

    fn append(&mut self, mut chunk: Vec<u8>, limited: bool) -> Result<(), ReadError> {
        let (valid, bad) = match std::str::from_utf8(&chunk) {
            Ok(_) => (chunk.len(), false),
            Err(error) => (error.valid_up_to(), error.error_len().is_some()),
        };
        let rest = chunk.split_off(valid);
        // Checked above: this is the part that is UTF-8.
        self.window.push_str(std::str::from_utf8(&chunk).unwrap_or_default());
        if bad {
            return Err(self.end().error(format!("byte 0x{:02x} is not UTF-8", rest[0])));
        }
        self.partial_char = rest;
        if limited && self.length > self.limit {
            return Err(self.position.error(format!("the history is longer than {} bytes", self.limit)));
        }
        Ok(())
    }

    /// Counts lines and columns up to a byte of the window.
    fn mark(&mut self, to: usize) {
        if to > self.marked {
            self.position = self.position.after(&self.window.as_bytes()[self.marked..to]);
            self.marked = to;
        }
    }

    /// The position of a byte of the window. Offsets must be queried in ascending order.
    pub(crate) fn position(&mut self, at: usize) -> TextPosition {
        self.mark(at);
        self.position
    }

    /// The place where the text in memory ends.
    pub(crate) fn end(&mut self) -> TextPosition {
        self.position(self.window.len())
    }

    /// An error at a byte of the window, with its line and column.
    pub(crate) fn locate(&mut self, error: SyntaxError) -> ReadError {
        let at = error.at.min(self.window.len());
        self.position(at).error(error.message)
    }

    /// Refills the window if a parse error at byte `stopped` may be due to its end. Returns whether to retry the entry.
    pub(crate) fn retry(&mut self, stopped: usize) -> Result<bool, ReadError> {
        if self.ended || stopped + LOOKAHEAD < self.window.len() {
            return Ok(false);
        }
        self.refill()?;
        Ok(true)
    }

    /// Extends the consumed text from byte `start` by one line and returns its new range. `None` at the end of the
    /// input.
    pub(crate) fn extend_line(&mut self, start: usize) -> Result<Option<(usize, usize)>, ReadError> {
        if self.ended && self.consumed == self.window.len() {
            return Ok(None);
        }
        let searched = self.consumed - start;
        // Keep the consumed text in the window.
        self.consumed = start;
        self.line_after(searched)
    }

    /// Takes a line: where it begins and ends in the window, without its line break, which is a line feed, a carriage
    /// return, or both. `None` at the end of the text.
    pub(crate) fn line(&mut self) -> Result<Option<(usize, usize)>, ReadError> {
        self.line_after(0)
    }

    /// Consumes up to the first line break after the next `searched` bytes.
    fn line_after(&mut self, mut searched: usize) -> Result<Option<(usize, usize)>, ReadError> {
        loop {
            let start = self.consumed;
            let rest = &self.window.as_bytes()[start..];
            searched = memchr::memchr2(b'\n', b'\r', &rest[searched..]).map_or(rest.len(), |found| searched + found);
            let line_break = match rest[searched..] {
                [] | [b'\r'] if !self.ended => {
                    self.refill()?;
                    continue;
                }
                [] => 0,
                [b'\r', b'\n', ..] => 2,
                _ => 1,
            };
            self.consumed = start + searched + line_break;
            return Ok((start < self.consumed).then_some((start, start + searched)));
        }
    }
}

//! Splits the bytes of a log into lines, in bounded memory.

use crate::Line;

/// A longer line is read in pieces of this size, which all have the line's number.
pub const MAX_LINE_BYTES: usize = 1 << 20;
/// Each piece repeats this much of the previous one, so that the cut hides no message.
const OVERLAP_BYTES: usize = 256;

/// Holds the unfinished last line of a growing log.
#[derive(Clone, Debug, Default)]
pub struct Splitter {
    unfinished: Vec<u8>,
    bytes: u64,
    line_breaks: usize,
}

impl Splitter {
    /// Returns the lines that the next bytes of the log complete.
    pub fn push(&mut self, mut bytes: &[u8]) -> Vec<Line> {
        let mut lines = Vec::new();
        while !bytes.is_empty() {
            let fitting = &bytes[..bytes.len().min(MAX_LINE_BYTES - self.unfinished.len())];
            let line_break = memchr::memchr(b'\n', fitting);
            let (piece, rest) = bytes.split_at(line_break.map_or(fitting.len(), |at| at + 1));
            self.unfinished.extend_from_slice(piece);
            (self.bytes, bytes) = (self.bytes + piece.len() as u64, rest);
            if line_break.is_some() {
                lines.extend(self.finish());
                self.line_breaks += 1;
            } else if self.unfinished.len() == MAX_LINE_BYTES {
                lines.push(self.line());
                self.unfinished.drain(..MAX_LINE_BYTES - OVERLAP_BYTES);
            }
        }
        lines
    }

    /// Takes the unfinished last line, if there is one.
    pub fn finish(&mut self) -> Option<Line> {
        let line = self.is_in_line().then(|| self.line());
        self.unfinished.clear();
        line
    }

    /// Whether the bytes so far end in the middle of a line.
    pub fn is_in_line(&self) -> bool {
        !self.unfinished.is_empty()
    }

    fn line(&self) -> Line {
        let mut line = Line::new(String::from_utf8_lossy(&self.unfinished).trim_end_matches(['\r', '\n']));
        (line.number, line.end) = (self.line_breaks + 1, self.bytes);
        line
    }
}

/// All lines of a log that is in memory.
pub fn lines(log: &[u8]) -> Vec<Line> {
    let mut splitter = Splitter::default();
    let mut lines = splitter.push(log);
    lines.extend(splitter.finish());
    lines
}

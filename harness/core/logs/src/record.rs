//! Reads a whole log as records: single lines, and stack traces with their headings.

use std::io::{self, Read};

use crate::{Line, Splitter, TraceTracker};

/// How many bytes are read at a time.
const CHUNK_BYTES: u64 = 64 << 10;
/// A longer stack trace continues in another record.
const MAX_RECORD_BYTES: u64 = 64 << 10;

/// One event of a log.
#[derive(Clone, Debug)]
pub struct Record {
    /// Invariant: not empty.
    lines: Vec<Line>,
}

impl Record {
    /// The lines, in order.
    pub fn lines(&self) -> &[Line] {
        &self.lines
    }

    /// The first line.
    pub fn first(&self) -> &Line {
        &self.lines[0]
    }

    /// The decoded text of all lines, if it has a line break.
    pub fn multiline_text(&self) -> Option<String> {
        let is_multiline = self.lines.len() > 1 || self.first().text().contains('\n');
        is_multiline.then(|| self.lines.iter().map(Line::text).collect::<Vec<_>>().join("\n"))
    }

    /// Whether a user's pattern matches any [form](Line::forms) of a line, or the whole text.
    pub fn matches(&self, pattern: impl Fn(&str) -> bool) -> bool {
        self.lines.iter().flat_map(Line::forms).any(&pattern)
            || self.multiline_text().is_some_and(|text| pattern(&text))
    }
}

/// The records of a log, read in bounded memory. An error is the last item.
#[derive(Debug)]
pub struct Records<R> {
    /// `None` after the end of the log.
    log: Option<R>,
    splitter: Splitter,
    tracker: TraceTracker,
    /// Lines that have been read, but not assigned to a record.
    ahead: std::vec::IntoIter<Line>,
    current: Vec<Line>,
    error: Option<io::Error>,
}

impl<R: Read> Records<R> {
    /// Starts at the first byte of a log.
    pub fn new(log: R) -> Records<R> {
        let (splitter, tracker, ahead, current) = Default::default();
        Records { log: Some(log), splitter, tracker, ahead, current, error: None }
    }

    fn next_line(&mut self) -> Option<Line> {
        while self.ahead.len() == 0 {
            let mut chunk = Vec::new();
            self.error = self.log.as_mut()?.take(CHUNK_BYTES).read_to_end(&mut chunk).err();
            let mut lines = self.splitter.push(&chunk);
            if chunk.is_empty() || self.error.is_some() {
                self.log = None;
                lines.extend(self.splitter.finish());
            }
            self.ahead = lines.into_iter();
        }
        self.ahead.next()
    }
}

impl<R: Read> Iterator for Records<R> {
    type Item = io::Result<Record>;

    fn next(&mut self) -> Option<io::Result<Record>> {
        while let Some(line) = self.next_line() {
            let continues = self.tracker.continues(&line);
            if self.current.first().is_some_and(|first| !continues || line.end - first.end > MAX_RECORD_BYTES) {
                return Some(Ok(Record { lines: std::mem::replace(&mut self.current, vec![line]) }));
            }
            self.current.push(line);
        }
        match std::mem::take(&mut self.current) {
            lines if lines.is_empty() => self.error.take().map(Err),
            lines => Some(Ok(Record { lines })),
        }
    }
}

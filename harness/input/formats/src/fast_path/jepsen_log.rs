//! Scans the lines of Jepsen's log and `history.txt`: `4 :invoke :cas [2 4]`. Any other line goes to [`jepsen_log`].

use duress_core::history::packed::{Entries, Verb};
use duress_core::history::syntax::Parser;

use super::scan::{Content, KINDS, Line, Scanned, Scanner};
use crate::readers::jepsen_log;
use crate::readers::op_map::{self, Syntax};

/// Scans the lines of one block.
pub(super) struct ColumnScanner {
    /// Whether operations follow the name of a logger.
    is_log: bool,
    /// The text before the last operation of a log. Without timestamps it is the same on every line.
    prefix: Vec<u8>,
}

impl ColumnScanner {
    pub(super) fn new(is_log: bool) -> ColumnScanner {
        ColumnScanner { is_log, prefix: Vec::new() }
    }

    /// Scans the next line. `None` if the history needs the general reader.
    #[inline]
    pub(super) fn line(&mut self, scanner: &mut Scanner<'_>, entries: &mut Entries) -> Option<Scanned<Line>> {
        let mut ahead = *scanner;
        if (!self.is_log || self.skip_prefix(&mut ahead).is_some())
            && let Some(line) = operation(&mut ahead, entries)
        {
            *scanner = ahead;
            return Some(Scanned::untimed(Content::Client(line)));
        }
        self.scan_fallback(scanner.rest_of_line()?, entries)
    }

    /// Moves behind the logger's name and its dash or colon.
    #[inline]
    fn skip_prefix(&mut self, scanner: &mut Scanner<'_>) -> Option<()> {
        if !self.prefix.is_empty() && scanner.eat(&self.prefix) {
            return Some(());
        }
        let start = scanner.rest;
        let line = &start[..memchr::memchr(b'\n', start).unwrap_or(start.len())];
        let behind = |mark: &str| {
            // The dot is the rarest byte of a logger's name.
            let (package, name) = mark.as_bytes().split_at("jepsen".len());
            let mut dots = memchr::memchr_iter(b'.', line);
            dots.find(|at| line[*at..].starts_with(name) && line[..*at].ends_with(package)).map(|at| at + name.len())
        };
        scanner.rest = &start[jepsen_log::LOGGER_NAMES.into_iter().find_map(behind)?..];
        skip_blanks(scanner);
        let _ = scanner.eat(b"- ") || scanner.eat(b": ");
        let prefix = &start[..start.len() - scanner.rest.len()];
        // Without a separator, a longer name could start with the same bytes.
        if !prefix.is_ascii() || !matches!(prefix.last(), Some(b' ' | b'\t')) {
            return None;
        }
        self.prefix.clear();
        self.prefix.extend_from_slice(prefix);
        Some(())
    }

    #[cold]
    fn scan_fallback(&self, line: &str, entries: &mut Entries) -> Option<Scanned<Line>> {
        let start = match self.is_log {
            true => jepsen_log::operation_start(line),
            false => Some(line.len() - line.trim_start().len()).filter(|start| *start < line.len()),
        };
        let Some(start) = start else {
            // The general reader counts lines that resemble operations.
            return (!jepsen_log::resembles_operation(line)).then(|| Scanned::untimed(Content::Nothing));
        };
        let entry = match line[start..].starts_with(['{', '#']) {
            true => op_map::line(&mut Parser::new(line, start), Syntax::Edn)?,
            false => jepsen_log::operation(line, start).ok()?,
        };
        Scanned::from_entry(entry, entries, Line::from_entry)
    }
}

/// Skips spaces and tabs, and returns whether there were any.
#[inline(always)]
fn skip_blanks(scanner: &mut Scanner<'_>) -> bool {
    let before = scanner.rest.len();
    while scanner.eat(b"\t") || scanner.eat(b" ") {}
    scanner.rest.len() < before
}

/// A process, a type, a function, a value and an optional error keyword, up to the end of the line.
#[inline(always)]
fn operation(scanner: &mut Scanner<'_>, entries: &mut Entries) -> Option<Line> {
    let process = u32::try_from(scanner.integer()?).ok()?;
    skip_blanks(scanner).then_some(())?;
    let kind = scanner.name(&KINDS)?;
    skip_blanks(scanner).then_some(())?;
    let verb = scanner.name(&Verb::NAMES)?;
    skip_blanks(scanner).then_some(())?;
    let value = scanner.payload()?;
    let error = if skip_blanks(scanner) && !scanner.is_at_end_of_line() { Some(scanner.word()?) } else { None };
    scanner.is_at_end_of_line().then_some(())?;
    if let Some(name) = error {
        entries.set_error_name(name, false);
    }
    Some(Line { kind, verb, has_error: error.is_some(), process, key: None, payload: value })
}

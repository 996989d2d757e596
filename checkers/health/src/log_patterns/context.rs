//! The text around a line that may report a crash, and the parts of a report in it.

use std::sync::LazyLock;

use regex_lite::Regex;

use super::python::{Exception, HANDLER, SWALLOWED, TRACEBACK};

/// How many lines after a log record are searched for the first frame of its error.
const MAX_ERROR_LINES: usize = 3;

/// The words with which a program's last-resort handler logs an error.
pub(super) static UNCAUGHT: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?i)\b(uncaught|unhandled) ?(exception|error|(promise )?rejection)\b"));

/// Compiles a regular expression that is a constant of this module.
pub(super) fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a built-in pattern is valid")
}

/// A line and the text around it.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    /// The lines before it.
    pub(super) before: &'a str,
    /// The line, without its line break.
    pub(super) line: &'a str,
    /// The lines after it.
    pub(super) after: &'a str,
    /// The first line of the decoded JSON or logfmt record, if the line is a later one of such a record.
    pub(super) headline: Option<&'a str>,
}

impl<'a> Context<'a> {
    /// The line of `text` that contains position `at`, and up to `margin` bytes on each side of that position.
    /// `structured` is the start of the line's record, if that was JSON or logfmt.
    pub(super) fn at(text: &'a str, at: usize, margin: usize, structured: Option<usize>) -> Context<'a> {
        let from = text.ceil_char_boundary(at.saturating_sub(margin));
        let to = text.floor_char_boundary(at + margin);
        let start = text[from..at].rfind('\n').map_or(from, |found| from + found + 1);
        let (line, after) = text[start..to].split_once('\n').unwrap_or((&text[start..to], ""));
        let record = structured.filter(|record| *record < start).map(|record| &text[record..start]);
        let headline = record.and_then(|record| record[..record.floor_char_boundary(margin)].lines().next());
        Context { before: &text[from..start], line: line.trim_end(), after, headline }
    }

    /// The line that says what went wrong, for runtimes that print it apart from the line that matched. Otherwise empty.
    pub(super) fn message(&self) -> &'a str {
        let mut after = self.after.lines();
        let message = if let Some(exception) = self.python_exception() {
            Some(exception.line)
        } else if self.line.contains(TRACEBACK) {
            after.find(|line| !line.starts_with(' '))
        } else if let Some(report) = self.node_report() {
            report.lines().next()
        } else if let Some(trace) = self.logged_trace() {
            trace.lines().next().filter(|_| !self.after.starts_with([' ', '\t']))
        } else {
            after.next().filter(|_| self.line.contains("panicked at") && self.line.ends_with(':'))
        };
        message.unwrap_or_default()
    }

    /// The exception, if the line begins one of Python's reports.
    pub(super) fn python_exception(&self) -> Option<Exception<'a>> {
        let mut headings = SWALLOWED.iter().chain(&[TRACEBACK, HANDLER]);
        headings.any(|heading| self.line.contains(heading)).then(|| Exception::parse(self.after))?
    }

    /// The indented frames after the line, with the causes among them.
    pub(super) fn stack(&self) -> &'a str {
        let is_stack = |line: &&str| line.starts_with([' ', '\t']) || line.starts_with("Caused by: ");
        &self.after[..self.after.split_inclusive('\n').take_while(is_stack).map(str::len).sum()]
    }

    /// The Java or JavaScript error and its frames, if the line is a handler's log record about an uncaught one.
    pub(super) fn logged_trace(&self) -> Option<&'a str> {
        let is_frame = |line: &str| line.starts_with([' ', '\t']) && line.trim_start().starts_with("at ");
        let lines = || self.after.split_inclusive('\n');
        let first_frame = UNCAUGHT.is_match(self.line).then(|| lines().take(MAX_ERROR_LINES).position(is_frame))??;
        let error: usize = lines().take(first_frame).map(str::len).sum();
        Some(&self.after[..error + Context { after: &self.after[error..], ..*self }.stack().len()])
    }

    /// The error and its stack, if the line ends the report of an uncaught exception in Node.js. That report has the
    /// source line, a caret, the error, a blank line and the version.
    pub(super) fn node_report(&self) -> Option<&'a str> {
        let before = self.before.strip_suffix("\n\n").filter(|_| self.line.contains("Node.js v"))?;
        let since_last = before.rsplit("Node.js v").next()?;
        let report = since_last.rsplit_once("^\n").or(since_last.rsplit_once("\n\n"));
        Some(report.map_or(since_last, |(_, report)| report).trim_start())
    }
}

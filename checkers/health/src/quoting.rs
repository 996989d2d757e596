//! Quotes a program's output in a report.

/// A quoted line is cut after this many characters.
const MAX_WIDTH: usize = 200;

/// The start of a line. Control characters are replaced, because the text ends up in terminals.
pub(crate) fn printable(line: &str) -> String {
    duress_logs::one_line(line.trim_start(), MAX_WIDTH)
}

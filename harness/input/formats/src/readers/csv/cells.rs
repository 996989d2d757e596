//! Splits a row into cells.
//!
//! `csv-core` decodes quoted cells. It accepts any input, so this module adds located errors for malformed quoting. It
//! also allows spaces around a quoted cell, and separators outside ASCII.

use csv_core::{Reader, ReaderBuilder};
use duress_core::history::Value;
use duress_core::history::syntax::SyntaxError;

use crate::record;

/// Splits the rows of one table.
pub(super) struct Splitter {
    separator: char,
    reader: Reader,
    decoded: Vec<u8>,
}

impl Splitter {
    pub(super) fn new(separator: char) -> Splitter {
        // The first byte of the separator is enough to stop the reader after a quoted cell.
        let reader = ReaderBuilder::new().delimiter(separator.encode_utf8(&mut [0; 4]).as_bytes()[0]).build();
        Splitter { separator, reader, decoded: Vec::new() }
    }

    /// Returns the value and byte offset of each cell of a row that starts at byte `start`. Quotes do not affect a
    /// value's type, because some writers quote every cell.
    pub(super) fn split(&mut self, row: &str, start: usize) -> Result<Vec<(Value, usize)>, SyntaxError> {
        let offset = |rest: &str| start + row.len() - rest.len();
        let mut cells = Vec::new();
        let mut rest = row;
        loop {
            let trimmed = rest.trim_start_matches(' ');
            let (text, after) = if trimmed.starts_with('"') {
                self.unquote(trimmed).ok_or_else(|| SyntaxError::new(offset(rest), "unclosed quote"))?
            } else {
                rest.split_at(rest.find(self.separator).unwrap_or(rest.len()))
            };
            cells.push((record::parse_untyped(text), offset(rest)));
            if after.is_empty() {
                return Ok(cells);
            }
            let next = after.strip_prefix(self.separator);
            rest =
                next.ok_or_else(|| SyntaxError::new(offset(after), "trailing characters after the closing quote"))?;
        }
    }

    /// Decodes the quoted cell at the start of `input`. Returns its text and the rest of `input` without leading spaces,
    /// or `None` if the closing quote is missing.
    fn unquote<'i>(&mut self, input: &'i str) -> Option<(&str, &'i str)> {
        self.decoded.resize(self.decoded.len().max(input.len()), 0);
        self.reader.reset();
        let (_, _, written) = self.reader.read_field(input.as_bytes(), &mut self.decoded);
        // The reader drops the closing quote and appends any text after it, so input and output first differ there.
        let mut close = 1;
        let mut length = 0;
        while length < written && input.as_bytes().get(close) == Some(&self.decoded[length]) {
            close += if self.decoded[length] == b'"' { 2 } else { 1 };
            length += 1;
        }
        let after = input.get(close..)?.strip_prefix('"')?;
        Some((std::str::from_utf8(&self.decoded[..length]).ok()?, after.trim_start_matches(' ')))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_and_errors_have_their_offsets() {
        for (separator, row, expected) in [
            (',', r#"a, "b,""c" ,d"e"#, Ok(vec![("a", 10), ("b,\"c", 12), ("d\"e", 22)])),
            (';', "\"a\nb\";\"\";", Ok(vec![("a\nb", 10), ("", 16), ("", 19)])),
            ('§', "\"a§°\"§°", Ok(vec![("a§°", 10), ("°", 19)])),
            (',', r#"a,"b"""#, Err((12, "unclosed quote"))),
            (',', r#""a" b,c"#, Err((14, "trailing characters after the closing quote"))),
        ] {
            let expected =
                expected.map(|cells| cells.into_iter().map(|(text, at)| (record::parse_untyped(text), at)).collect());
            let found = Splitter::new(separator).split(row, 10).map_err(|fault| (fault.at, fault.message));
            assert_eq!(found, expected.map_err(|(at, message)| (at, message.to_string())), "{row}");
        }
    }
}

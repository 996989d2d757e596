//! Parses `key=value` pairs, as Go's `slog` and logrus and Python's structlog write them.

use super::{Fields, quoted};

/// The text before the first pair, and the pairs, if the line ends with nothing else.
pub(crate) fn pairs(line: &str) -> Option<(&str, Fields)> {
    let start = line[..line.find('=')?].rfind(' ').map_or(0, |space| space + 1);
    let mut fields = Fields::new();
    let mut rest = line[start..].trim_ascii_end();
    while !rest.is_empty() {
        let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_.-@/".contains(c));
        let (name, text) = rest.split_once('=').filter(|(name, _)| is_name(name))?;
        let (value, after) = match quoted(text, b'"').or_else(|| quoted(text, b'\'')) {
            Some((contents, after)) => (unescape(contents), after),
            None => {
                let (value, after) = text.split_at(text.find(' ').unwrap_or(text.len()));
                (value.into(), after)
            }
        };
        fields.push((name.into(), value));
        rest = after.trim_ascii_start();
    }
    Some((&line[..start], fields))
}

/// Decodes the escapes that JSON, Go and Python share. Any other stays as it is.
pub(crate) fn unescape(mut text: &str) -> String {
    let mut decoded = String::with_capacity(text.len());
    while let Some((before, escape)) = text.split_once('\\') {
        let code = |digits: usize| {
            let number = u32::from_str_radix(escape.get(1..=digits)?, 16).ok()?;
            Some((char::from_u32(number)?, digits + 1))
        };
        let known = match escape.chars().next() {
            Some('n') => Some(('\n', 1)),
            Some('r') => Some(('\r', 1)),
            Some('t') => Some(('\t', 1)),
            Some(c @ ('"' | '\'' | '\\' | '/')) => Some((c, 1)),
            Some('x') => code(2),
            Some('u') => code(4),
            _ => None,
        };
        let (c, length) = known.unwrap_or(('\\', 0));
        decoded += before;
        decoded.push(c);
        text = &escape[length..];
    }
    decoded + text
}

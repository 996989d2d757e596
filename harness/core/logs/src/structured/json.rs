//! Flattens a JSON log line into fields.
//!
//! Unlike a general parser, this keeps the order of the fields and the digits of numbers, and accepts the `NaN` and
//! `Infinity` that Python writes.

use super::Fields;

const MAX_DEPTH: usize = 32;
/// A longer path keeps only its last name, so that the fields take space linear in the length of the line.
const MAX_PATH_BYTES: usize = 100;

/// The fields of the object at the start of `text`, and the text after it. A nested field is named `outer.inner`, and
/// each element of a list repeats the list's name.
pub(crate) fn object(text: &str) -> Option<(Fields, &str)> {
    let mut fields = Fields::new();
    let rest = value(Some(text).filter(|text| text.starts_with('{'))?, "", 0, &mut fields)?;
    Some((fields, rest))
}

fn value<'a>(text: &'a str, path: &str, depth: usize, fields: &mut Fields) -> Option<&'a str> {
    let text = text.trim_ascii_start();
    let close = match text.as_bytes().first().filter(|_| depth < MAX_DEPTH)? {
        b'{' => '}',
        b'[' => ']',
        _ => {
            let (scalar, rest) = string(text).or_else(|| word(text))?;
            fields.push((path.into(), scalar));
            return Some(rest);
        }
    };
    let mut rest = text[1..].trim_ascii_start();
    while !rest.starts_with(close) {
        rest = if close == '}' {
            let (name, rest) = string(rest).filter(|(name, _)| name.len() <= MAX_PATH_BYTES)?;
            let is_nested = (1..=MAX_PATH_BYTES).contains(&path.len());
            let path = if is_nested { format!("{path}.{name}") } else { name };
            value(rest.trim_ascii_start().strip_prefix(':')?, &path, depth + 1, fields)?
        } else {
            value(rest, path, depth + 1, fields)?
        };
        rest = rest.trim_ascii_start();
        if !rest.starts_with(close) {
            rest = rest.strip_prefix(',')?.trim_ascii_start();
        }
    }
    Some(&rest[1..])
}

fn string(text: &str) -> Option<(String, &str)> {
    let (contents, rest) = super::quoted(text, b'"')?;
    if !contents.contains('\\') {
        return Some((contents.into(), rest));
    }
    // Some loggers leave control characters or halves of surrogate pairs in their strings.
    let strict = serde_json::from_str(&text[..contents.len() + 2]);
    Some((strict.unwrap_or_else(|_| super::logfmt::unescape(contents)), rest))
}

/// A number or a constant.
fn word(text: &str) -> Option<(String, &str)> {
    let length = text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte)).count();
    (length > 0).then(|| (text[..length].into(), &text[length..]))
}

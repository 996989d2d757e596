//! Writes a JSON or logfmt line as the plain text that it stands for.
//!
//! The first line is `LEVEL message name=value …`. A value with line breaks, such as a stack trace, follows on lines of
//! its own. After a message with line breaks, the other fields come last.

mod json;
mod logfmt;

use crate::without_escapes;

/// The names and values of a line, in its order.
pub(crate) type Fields = Vec<(String, String)>;

/// The names under which loggers store the message, the most specific first.
const MESSAGE_NAMES: [&str; 8] =
    ["message", "msg", "fields.message", "@message", "record.message", "event", "log", "text"];
const LEVEL_NAMES: [&str; 8] =
    ["level", "levelname", "severity", "log.level", "lvl", "@level", "log_level", "record.level.name"];

/// A decoded line.
#[derive(Clone, Debug, Default)]
pub(crate) struct Decoded {
    pub(crate) text: String,
    /// Empty if the line has no message.
    pub(crate) message: String,
}

/// Decodes a line that ends with JSON objects or with pairs. A supervisor or a logger may have put text before them.
pub(crate) fn decode(line: &str) -> Option<Decoded> {
    json_objects(line).or_else(|| {
        let (prefix, fields) = logfmt::pairs(line)?;
        // Without a message or an escape, the line is plain text already.
        let is_encoded = line.contains('\\') || fields.iter().any(|(name, _)| MESSAGE_NAMES.contains(&&**name));
        is_encoded.then(|| render(prefix, fields))
    })
}

/// A line has several objects if threads wrote their line breaks separately.
fn json_objects(line: &str) -> Option<Decoded> {
    let (prefix, objects) = line.split_at(line.find("{\"").or_else(|| line.find("{ \""))?);
    let (fields, mut rest) = json::object(objects)?;
    let mut decoded = render(prefix, fields);
    while !rest.trim_ascii().is_empty() {
        let (fields, after) = json::object(rest.trim_ascii())?;
        decoded.text.push('\n');
        decoded.text += &render("", fields).text;
        rest = after;
    }
    Some(decoded)
}

fn render(prefix: &str, mut fields: Fields) -> Decoded {
    for (_, value) in &mut fields {
        if let std::borrow::Cow::Owned(shown) = without_escapes(value) {
            *value = shown;
        }
        value.truncate(value.trim_end_matches(['\r', '\n']).len());
    }
    let mut take = |names: &[&str]| {
        let at = names.iter().find_map(|wanted| fields.iter().position(|(name, _)| name == wanted));
        at.map(|at| fields.remove(at).1).unwrap_or_default()
    };
    let level = level_name(&take(&LEVEL_NAMES));
    let message = take(&MESSAGE_NAMES);
    let (blocks, short): (Fields, Fields) = fields.into_iter().partition(|(_, value)| value.contains('\n'));
    let pairs = joined(short.iter().map(|(name, value)| format!("{name}={value}")), " ");
    let (inline, last) = if message.contains('\n') { ("", &*pairs) } else { (&*pairs, "") };
    let first = joined([prefix.trim_ascii_end(), &level, &message, inline], " ");
    let blocks = blocks.iter().map(|(_, value)| &**value);
    Decoded { text: joined([&*first].into_iter().chain(blocks).chain([last]), "\n"), message }
}

/// Joins the parts that are not empty.
fn joined(parts: impl IntoIterator<Item = impl AsRef<str>>, separator: &str) -> String {
    let mut text = String::new();
    for part in parts.into_iter().filter(|part| !part.as_ref().is_empty()) {
        text += if text.is_empty() { "" } else { separator };
        text += part.as_ref();
    }
    text
}

/// The level in capitals. pino and bunyan write numbers.
fn level_name(level: &str) -> String {
    let numbered = [("10", "TRACE"), ("20", "DEBUG"), ("30", "INFO"), ("40", "WARN"), ("50", "ERROR"), ("60", "FATAL")];
    numbered.iter().find(|(number, _)| *number == level).map_or(level, |(_, name)| name).to_uppercase()
}

/// The contents of the quoted string at the start of `text`, still escaped, and the text after it.
pub(crate) fn quoted(text: &str, quote: u8) -> Option<(&str, &str)> {
    let body = text.strip_prefix(char::from(quote))?;
    let mut at = 0;
    loop {
        at += memchr::memchr2(quote, b'\\', body.as_bytes().get(at..)?)?;
        if body.as_bytes()[at] == quote {
            return Some((&body[..at], &body[at + 1..]));
        }
        at += 2;
    }
}

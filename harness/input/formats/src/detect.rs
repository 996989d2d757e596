//! Detects the format of a history from its first bytes.

use duress_core::history::Format;

use crate::field::Field;
use crate::readers::{calls, csv, intervals, jepsen_log, sessions};
use crate::record;

/// The number of leading bytes to inspect.
const WINDOW: usize = 64 << 10;

/// Detects the format from the first bytes. Always returns a format, so parsing may still fail.
pub fn detect(bytes: &[u8]) -> Format {
    let window = &bytes[..bytes.len().min(WINDOW)];
    let mut rest = window;
    loop {
        rest = rest.trim_ascii_start();
        match rest.first() {
            Some(b',') => rest = &rest[1..],
            Some(b';') => {
                let end = rest.iter().position(|b| matches!(b, b'\n' | b'\r')).unwrap_or(rest.len());
                rest = &rest[end..];
            }
            _ => break,
        }
    }
    if let Some(format) = by_first_line(rest) {
        return format;
    }
    // Skip the enclosing bracket, if any.
    let inner = match rest {
        [b'[', inner @ ..] => inner.trim_ascii_start(),
        _ => rest,
    };
    match (rest.first(), inner) {
        (Some(b'{' | b'['), [b'{', fields @ ..]) if fields.trim_ascii_start().first() == Some(&b'"') => {
            match rest.first() {
                Some(b'{') if is_native(rest) => Format::JsonLines,
                _ if is_record(&names(inner)) => Format::Records,
                _ => Format::Json,
            }
        }
        (Some(b'{' | b'[' | b'(' | b'#'), _) => {
            let end = rest.iter().position(|b| *b == b'}').unwrap_or(rest.len());
            let first = &rest[..end];
            let keyed = contains(first, b":key ");
            let function = [&b":f :get"[..], b":f :put", b":f :append"].iter().any(|f| contains(first, f));
            if keyed && function { Format::Porcupine } else { Format::Edn }
        }
        _ if jepsen_log::is_marked(rest) => Format::JepsenLog,
        _ if rest.split(|b| matches!(b, b'\n' | b'\r')).any(jepsen_log::is_bare) => Format::HistoryText,
        _ if is_table(&String::from_utf8_lossy(rest)) => Format::Csv,
        _ => Format::Edn,
    }
}

/// Detects formats that may resemble EDN, from the first line that is not a comment.
fn by_first_line(text: &[u8]) -> Option<Format> {
    let mut lines = text.split(|b| matches!(b, b'\n' | b'\r')).map(<[u8]>::trim_ascii);
    let line = lines.find(|line| !line.is_empty() && (line[0] != b'#' || matches!(line.get(1), Some(b'{' | b'_'))))?;
    let line = std::str::from_utf8(line).ok()?;
    match line {
        _ if calls::is_call(line) => Some(Format::Calls),
        _ if line.starts_with(['{', '[', '(']) => json_vector(line),
        _ if sessions::format_of(line).is_some() => sessions::format_of(line),
        _ if line.starts_with("w(") || line.starts_with("r(") => Some(Format::Plume),
        _ if csv::heading(line).is_some() || csv::declared_separator(line).is_some() => Some(Format::Csv),
        _ if intervals::is_interval(line) && !jepsen_log::is_marked(text) => Some(Format::Intervals),
        _ => None,
    }
}

/// Whether operations are vectors in JSON: `[0, "invoke", "read", null]`.
fn json_vector(line: &str) -> Option<Format> {
    let inner = line.trim_start_matches(['[', ' ']);
    let vector = line.starts_with('[') && !inner.starts_with(['{', '(']);
    (vector && ["\"invoke\"", "\"info\"", "\"ok\""].iter().any(|kind| line.contains(kind))).then_some(Format::Json)
}

/// Whether a text is a table whose heading is below a title, or lacks a field that the reader will then ask for.
fn is_table(text: &str) -> bool {
    let first = text.lines().next().unwrap_or_default();
    csv::title_lines(text) > 0 || first.split([',', ';', '\t']).filter_map(Field::named).count() >= 2
}

/// Whether an object with these fields is a whole operation. Porcupine's have the function inside `Input`.
fn is_record(names: &[&str]) -> bool {
    let has = |name: &str| names.iter().any(|known| known.eq_ignore_ascii_case(name));
    record::has_times(names.iter().copied().chain(has("input").then_some("f")))
}

/// The names of the fields of the object that a text begins with.
fn names(text: &[u8]) -> Vec<&str> {
    let mut names = Vec::new();
    let mut depth = 0;
    let mut at = 0;
    while let Some(byte) = text.get(at) {
        at += 1;
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth <= 1 => break,
            b'}' | b']' => depth -= 1,
            b'"' => {
                let start = at;
                while text.get(at).is_some_and(|byte| *byte != b'"') {
                    at += if text[at] == b'\\' { 2 } else { 1 };
                }
                at += 1;
                if depth == 1 && text.get(at..).is_some_and(|rest| rest.trim_ascii_start().starts_with(b":")) {
                    names.extend(std::str::from_utf8(&text[start..at - 1]));
                }
            }
            _ => {}
        }
    }
    names
}

/// Whether the first line is a native event that cannot be an operation map.
fn is_native(text: &[u8]) -> bool {
    let line = text.split(|b| matches!(b, b'\n' | b'\r')).next().unwrap_or_default();
    [&b"\"header\""[..], b"\"complete\"", b"\"fault\"", b"\"evidence\"", b"\"observation\"", b"\"phase\""]
        .iter()
        .any(|kind| contains(line, &[b"\"type\":", *kind].concat()) || contains(line, &[b"\"type\": ", *kind].concat()))
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|w| w == part)
}

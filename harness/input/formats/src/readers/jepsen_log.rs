//! Reads Jepsen's columnar format: `4<TAB>:invoke<TAB>:cas<TAB>[2 4]`, with an optional error. Spaces may replace tabs.
//!
//! In a log, the columns follow the logger name and a dash or colon; `history.txt` has no prefix. A line of that logger
//! that starts like an operation must parse. Other lines are skipped, and counted if they resemble operations.

use std::io::Read;

use duress_core::history::syntax::{Parser, SyntaxError, quote};
use duress_core::history::{Function, Outcome, Value};

use super::op_map::{self, Syntax};
use crate::error::ReadError;
use crate::input::source::Source;
use crate::pairing::processes::ProcessLabel;
use crate::pairing::{Entry, EntryType, Pairing};

/// The operation loggers of older and newer Jepsen versions.
pub(crate) const LOGGER_NAMES: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// The position of operations in a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineLayout {
    /// After one of [`LOGGER_NAMES`], mixed with other log lines.
    Marked,
    /// From the beginning of every line that is not blank.
    Bare,
}

pub(crate) fn read<R: Read>(
    source: &mut Source<R>,
    columns: LineLayout,
    pairing: &mut Pairing,
) -> Result<(), ReadError> {
    while let Some((start, end)) = source.line()? {
        let line = &source.window()[start..end];
        let found = match columns {
            LineLayout::Marked => operation_start(line),
            LineLayout::Bare => Some(line.len() - line.trim_start().len()).filter(|from| *from < line.len()),
        };
        let Some(from) = found else {
            if columns == LineLayout::Marked && resembles_operation(line) {
                let at = source.position(start).line;
                pairing.remark("other lines that look like operations, skipped", at);
            }
            continue;
        };
        let at = start + from;
        let end = start + line.len();
        let text = &source.window()[..end];
        let mut parser = Parser::new(text, at);
        let is_map = text[at..].starts_with(['{', '#']);
        let entry = match is_map {
            true => {
                op_map::line(&mut parser, Syntax::Edn).ok_or_else(|| SyntaxError::new(at, "malformed operation map"))
            }
            false => parse_operation(&mut parser),
        };
        match entry {
            Ok(entry) => {
                let place = source.position(at);
                pairing.push(entry, place)?;
            }
            Err(fault) => {
                let rest = source.window().get(fault.at..).unwrap_or_default();
                let ends_early = (!is_map && parser.byte().is_none())
                    || !rest.contains([' ', '\t'])
                    || (rest.starts_with(['{', '#']) && !rest.ends_with('}'));
                if ends_early && source.is_unterminated(start) && pairing.cut_line(source.position(start)) {
                    break;
                }
                return Err(source.locate(fault));
            }
        }
    }
    Ok(())
}

/// The values of the type column.
const KINDS: [&str; 4] = [":invoke", ":ok", ":fail", ":info"];

/// Whether a line has the columns of an operation.
pub(crate) fn is_bare(line: &[u8]) -> bool {
    std::str::from_utf8(line).is_ok_and(|line| has_columns(line.trim()))
}

/// Whether a text logs operations.
pub(crate) fn is_marked(text: &[u8]) -> bool {
    LOGGER_NAMES.iter().any(|mark| text.windows(mark.len()).any(|part| part == mark.as_bytes()))
}

/// Whether `text` starts with a process, a type and a function.
fn has_columns(text: &str) -> bool {
    let mut parser = Parser::new(text, 0);
    let process = matches!(parser.peek(), Ok(Some(_))) && parser.value().is_ok();
    let kind = process && matches!(parser.peek(), Ok(Some(b':'))) && KINDS.contains(&parser.token());
    kind && matches!(parser.peek(), Ok(Some(b':')))
}

/// The offset of the operation in a log line, if any. After the logger prefix, this accepts a word and a tab, a process
/// and a type, or a Jepsen process name and a keyword. Failing that, it searches for an operation map, or for a type
/// followed by a keyword.
pub(crate) fn operation_start(line: &str) -> Option<usize> {
    let after = LOGGER_NAMES.iter().find_map(|mark| Some(line.find(mark)? + mark.len()))?;
    let rest = line[after..].trim_start_matches([' ', '\t']);
    let rest = rest.strip_prefix("- ").or_else(|| rest.strip_prefix(": ")).unwrap_or(rest).trim_start_matches(' ');
    let at = Some(line.len() - rest.len());
    let one_word = rest.find('\t').map(|tab| rest[..tab].trim_end_matches(' '));
    if one_word.is_some_and(|word| !word.is_empty() && !word.contains(' ')) || has_columns(rest) {
        return at;
    }
    let named = |process: &str| {
        process == ":nemesis" || (!process.is_empty() && process.bytes().all(|byte| byte.is_ascii_digit()))
    };
    if rest.split_once([' ', '\t']).is_some_and(|(one, next)| named(one) && next.trim_start().starts_with(':')) {
        return at;
    }
    // An operation map may omit the process.
    let map = rest.find('{').filter(|_| {
        let typed =
            rest.split(":type").nth(1).is_some_and(|kind| KINDS.iter().any(|k| kind.trim_start().starts_with(k)));
        typed && (rest.contains(":process") || rest.contains(":f "))
    });
    map.or_else(|| before_type(rest)).map(|within| line.len() - rest.len() + within)
}

/// The offset of the token that precedes a type and a function.
fn before_type(text: &str) -> Option<usize> {
    let find_kind = |kind: &&str| {
        let mut places = text.match_indices(*kind);
        places.find_map(|(place, kind)| {
            let behind = text[place + kind.len()..].strip_prefix([' ', '\t'])?.trim_start();
            let before = text[..place].trim_end();
            let parted = before.len() < place && behind.starts_with(':');
            match before.chars().next_back().filter(|_| parted)? {
                ']' => before.rfind('['),
                '"' => before[..before.len() - 1].rfind('"'),
                _ => Some(before.rfind([' ', '\t']).map_or(0, |space| space + 1)),
            }
        })
    };
    KINDS.iter().filter_map(find_kind).min()
}

/// Whether a line resembles an operation, perhaps from another logger, or damaged or escaped in transit.
pub(crate) fn resembles_operation(line: &str) -> bool {
    let behind = |separator: &str| line.split_once(separator).is_some_and(|(_, rest)| has_columns(rest));
    KINDS.iter().any(|kind| line.contains(kind))
        && (behind(" - ")
            || behind(": ")
            || has_columns(line)
            || ["\t", "\\t", "#011"].iter().any(|tab| has_type(line, tab)))
}

/// Whether `text` has a type between two occurrences of `tab`.
fn has_type(text: &str, tab: &str) -> bool {
    text.split(tab)
        .skip(1)
        .zip(text.split(tab).skip(2))
        .any(|(kind, next)| KINDS.contains(&kind) && next.starts_with(':'))
}

/// The operation at byte `at`; `text` ends where its line does.
pub(crate) fn operation(text: &str, at: usize) -> Result<Entry, SyntaxError> {
    parse_operation(&mut Parser::new(text, at))
}

fn parse_operation(parser: &mut Parser<'_>) -> Result<Entry, SyntaxError> {
    let at = parser.at();
    let process = ProcessLabel::from_value(required(parser, "a process")?.0);
    if matches!(process, ProcessLabel::Anonymous) {
        return Err(SyntaxError::new(at, "the process cannot be nil"));
    }
    let (kind, offset) = required(parser, "a type")?;
    let kind = match &kind {
        Value::Keyword(name) => EntryType::from_name(name),
        _ => None,
    };
    let kind = kind.ok_or_else(|| SyntaxError::new(offset, "the type must be :invoke, :ok, :fail or :info"))?;
    let (function, offset) = required(parser, "a function")?;
    let Value::Keyword(function) = function else {
        return Err(SyntaxError::new(
            offset,
            format!("expected a keyword such as :read, found {}", quote(&function.to_string())),
        ));
    };
    let function = Function::named(&function);
    let (value, offset) = required(parser, "a value")?;
    let client = !process.is_nemesis();
    if client
        && kind == EntryType::Invoke
        && function == Function::Cas
        && value.as_sequence().is_none_or(|s| s.len() != 2)
    {
        return Err(SyntaxError::new(
            offset,
            format!("the value of :cas must be [from to], not {}", quote(&value.to_string())),
        ));
    }
    let rest = parser.rest().trim();
    // Any trailing text is a valid error, except another operation after a lost line break.
    if has_type(parser.rest(), "\t") || operation_start(rest).is_some_and(|at| has_columns(&rest[at..])) {
        return Err(SyntaxError::new(
            parser.at(),
            "another operation follows on this line; each needs a line of its own",
        ));
    }
    let error = match (kind, parser.peek()) {
        // Jepsen prints error messages without quotes.
        (EntryType::Complete(Outcome::Fail | Outcome::Info), _) if !rest.is_empty() => {
            Some(rest.parse().unwrap_or_else(|_| Value::Text(rest.into())))
        }
        (_, Ok(None)) => None,
        _ => {
            let error = parser.value()?;
            if client && parser.peek()?.is_some() {
                return Err(SyntaxError::new(parser.at(), "trailing characters after the operation's value and error"));
            }
            Some(error)
        }
    };
    Ok(Entry {
        kind,
        process,
        function,
        key: None,
        value,
        error,
        time: None,
        index: None,
        client: None,
        argument: None,
        node: None,
        term: None,
        committed: None,
        is_final: false,
    })
}

/// The next value of the line, and where it begins.
fn required(parser: &mut Parser<'_>, expected: &str) -> Result<(Value, usize), SyntaxError> {
    match parser.peek()? {
        None => Err(SyntaxError::new(parser.at(), format!("the line ends where {expected} was expected"))),
        Some(_) => {
            let at = parser.at();
            Ok((parser.value()?, at))
        }
    }
}

//! Operation maps: `{:process 0, :type :invoke, :f :read, :value nil}` in EDN, with or without a
//! tag (`#jepsen.history.Op{…}`), or the same in JSON; one after the other or inside one vector or
//! list. <https://github.com/jepsen-io/history> defines their fields.

use std::io::Read;

use duress_core::history::syntax::{Parser, SyntaxError, quote, unclosed};
use duress_core::history::{Function, Outcome, Value};
use smol_str::SmolStr;

use super::porcupine;
use crate::columns::ColumnMap;
use crate::conventions;
use crate::error::{ReadError, TextPosition};
use crate::field::{Field, Unused};
use crate::input::source::Source;
use crate::pairing::processes::ProcessLabel;
use crate::pairing::{Entry, EntryType, Pairing};
use crate::record::{Record, is_no_error};
use crate::timestamp::ParsedTimestamp;

/// The notation of the maps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    Edn,
    Json,
    /// JSON with one record per operation.
    Records,
}

/// The next item in the input.
enum ParsedItem {
    /// An entry, and its unused fields.
    Entry(Entry, Vec<Unused>),
    Record(Record),
    /// The bracket around all operations, and what closes it.
    Open(u8),
    Close,
    End,
}

/// The brackets around all operations, if there are any.
#[derive(Default)]
struct Brackets {
    begun: bool,
    open: Option<(TextPosition, u8)>,
    closed: bool,
}

/// Reads all entries. `columns` maps the fields of records; for operation maps, only the time and the key.
pub(crate) fn read<R: Read>(
    source: &mut Source<R>,
    syntax: Syntax,
    columns: &ColumnMap,
    pairing: &mut Pairing,
) -> Result<(), ReadError> {
    let mut brackets = Brackets::default();
    loop {
        let mut parser = Parser::new(source.window(), source.consumed());
        let next = step(&mut parser, syntax, columns, &brackets);
        let stopped = parser.at();
        let (step, at) = match next {
            Ok(next) => next,
            Err(fault) => {
                if source.retry(stopped)? {
                    continue;
                }
                let rest = source.window()[source.consumed()..].trim_start_matches([' ', '\t', '\r', '\n', ',']);
                let start = source.window().len() - rest.len();
                let is_cut = stopped >= source.window().len() && !brackets.closed && source.is_unterminated(start);
                if is_cut && pairing.cut_line(source.position(start)) {
                    return Ok(());
                }
                return Err(source.locate(fault));
            }
        };
        if matches!(step, ParsedItem::End) {
            if source.retry(stopped)? {
                continue;
            }
            return match brackets.open {
                Some((place, close)) if !brackets.closed => {
                    let open = if close == b']' { '[' } else { '(' };
                    Err(place.error(format!("the text ends before this {open:?} is closed")))
                }
                _ => Ok(()),
            };
        }
        let place = source.position(at);
        source.consume(stopped);
        match step {
            ParsedItem::Entry(entry, unused) => {
                pairing.unused(unused, &entry, place);
                pairing.push(entry, place)?;
            }
            ParsedItem::Record(record) => pairing.record(record, place)?,
            ParsedItem::Open(close) => brackets.open = Some((place, close)),
            ParsedItem::Close => brackets.closed = true,
            ParsedItem::End => {}
        }
        brackets.begun = true;
    }
}

/// Parses the next item and returns it with its offset.
fn step(
    parser: &mut Parser<'_>,
    syntax: Syntax,
    columns: &ColumnMap,
    brackets: &Brackets,
) -> Result<(ParsedItem, usize), SyntaxError> {
    let next = match syntax {
        Syntax::Edn => parser.peek()?,
        Syntax::Json | Syntax::Records => parser.json_peek(),
    };
    let at = parser.at();
    let Some(next) = next else { return Ok((ParsedItem::End, at)) };
    let step = match next {
        _ if brackets.closed => return Err(SyntaxError::new(at, "trailing characters after the end of the history")),
        b'{' if syntax == Syntax::Records => ParsedItem::Record(record(parser, columns)?),
        b'{' => operation(parser, syntax, columns)?,
        b'[' if syntax != Syntax::Records && (brackets.begun || is_vector(parser.rest())) => {
            ParsedItem::Entry(vector(parser, syntax)?, Vec::new())
        }
        b'#' if syntax == Syntax::Edn => {
            parser.tag()?;
            match parser.peek()? {
                Some(b'{') => operation(parser, syntax, columns)?,
                _ => return Err(SyntaxError::new(at, "a tag must be followed by an operation map here")),
            }
        }
        b'[' | b'(' if !brackets.begun && (next == b'[' || syntax == Syntax::Edn) => {
            parser.advance();
            ParsedItem::Open(if next == b'[' { b']' } else { b')' })
        }
        close if brackets.open.is_some_and(|(_, expected)| expected == close) => {
            parser.advance();
            ParsedItem::Close
        }
        _ => {
            let expected = match syntax {
                Syntax::Edn => "{:process 0, …}",
                Syntax::Json => "{\"process\": 0, …}",
                Syntax::Records => "{\"process\": 0, \"call\": 1, \"return\": 2, …}",
            };
            let found = quote(parser.rest().lines().next().unwrap_or_default());
            return Err(SyntaxError::new(at, format!("expected an operation map such as {expected}, found {found}")));
        }
    };
    Ok((step, at))
}

/// Parses input that consists of exactly one entry.
pub(crate) fn line(parser: &mut Parser<'_>, syntax: Syntax) -> Option<Entry> {
    line_and_unused(parser, syntax).map(|(entry, _)| entry)
}

/// [`line()`], with the fields that have no meaning.
pub(crate) fn line_and_unused(parser: &mut Parser<'_>, syntax: Syntax) -> Option<(Entry, Vec<Unused>)> {
    let brackets = Brackets { begun: true, ..Brackets::default() };
    let Ok((ParsedItem::Entry(entry, unused), _)) = step(parser, syntax, &ColumnMap::default(), &brackets) else {
        return None;
    };
    let rest = if syntax == Syntax::Edn { parser.peek().ok()? } else { parser.json_peek() };
    rest.is_none().then_some((entry, unused))
}

/// The recognized fields of an operation map.
#[derive(Default)]
pub(crate) struct Fields {
    kind: Option<EntryType>,
    function: Option<Function>,
    process: Option<ProcessLabel>,
    value: Option<Value>,
    key: Option<Value>,
    error: Option<Value>,
    /// The class of the thrown exception.
    exception: Option<Value>,
    time: Option<ParsedTimestamp>,
    /// A time that goes by another name.
    other_time: Option<ParsedTimestamp>,
    /// A field whose name suggests a result: its name, its offset and whether it is a number.
    other_value: Option<(SmolStr, usize, bool)>,
    index: Option<i64>,
    committed: Option<i64>,
    is_final: bool,
    /// The fields that have a value and no meaning.
    unused: Vec<Unused>,
}

/// Sets a field that may be given once.
fn once<T>(field: &mut Option<T>, value: T, name: &str, at: usize) -> Result<(), SyntaxError> {
    match field.replace(value) {
        None => Ok(()),
        Some(_) => Err(SyntaxError::new(at, format!("the operation has :{name} twice"))),
    }
}

fn operation(parser: &mut Parser<'_>, syntax: Syntax, columns: &ColumnMap) -> Result<ParsedItem, SyntaxError> {
    let start = parser.at();
    parser.advance();
    let mut fields = Fields::default();
    match syntax {
        Syntax::Edn => edn_fields(parser, start, columns, &mut fields)?,
        Syntax::Json | Syntax::Records => {
            parser.json_fields(start, |parser, name, at| json_field(&mut fields, columns.name(name), at, parser))?
        }
    }
    let missing = |name: &str| SyntaxError::new(start, format!("the operation has no :{name}"));
    // A nil read may be unconstrained, so this result would silently go unchecked.
    if let Some((name, at, is_number)) = &fields.other_value
        && fields.kind == Some(EntryType::Complete(Outcome::Ok))
        && fields.function.as_ref().is_some_and(Function::is_read)
        && fields.value.as_ref().is_none_or(|value| value.is_nil() && *is_number)
    {
        let advice = "rename it to \"value\" if it holds the result, or remove it";
        return Err(SyntaxError::new(
            *at,
            format!("this read has no value, but has a field {}; {advice}", quote(name)),
        ));
    }
    columns.claim(&mut fields.unused, &mut fields.key);
    let value = fields.value.unwrap_or_default();
    // elle's own histories often leave the function of transactions out.
    let function = fields.function.or_else(|| is_transaction(&value).then_some(Function::Txn));
    let entry = Entry {
        kind: fields.kind.ok_or_else(|| missing("type"))?,
        process: fields.process.unwrap_or(ProcessLabel::Anonymous),
        function: function.ok_or_else(|| missing("f"))?,
        key: fields.key,
        value,
        error: fields.error.filter(|error| !is_no_error(error)).or(fields.exception),
        time: fields.time.or(fields.other_time),
        index: fields.index,
        client: None,
        argument: None,
        node: None,
        term: None,
        committed: fields.committed,
        is_final: fields.is_final,
    };
    Ok(ParsedItem::Entry(entry, fields.unused))
}

/// Whether the bracket that a text begins with is that of one operation, as Knossos writes them:
/// `[0 :invoke :read nil]`.
fn is_vector(text: &str) -> bool {
    let inner = text[1..].trim_start();
    !inner.starts_with(['{', '[', '(', '#', ']', ';'])
}

/// An operation as a vector: process, type, function, value, and perhaps an error.
fn vector(parser: &mut Parser<'_>, syntax: Syntax) -> Result<Entry, SyntaxError> {
    let start = parser.at();
    let parsed = if syntax == Syntax::Edn { parser.value()? } else { parser.json_value()? };
    let parts = parsed.as_sequence().unwrap_or_default();
    let (process, kind, function, value, error) = match parts {
        [process, kind, function] => (process, kind, function, Value::Nil, None),
        [process, kind, function, value] => (process, kind, function, value.clone(), None),
        [process, kind, function, value, error] => (process, kind, function, value.clone(), Some(error.clone())),
        _ => return Err(SyntaxError::new(start, "an operation as a vector must be [process type f value]")),
    };
    let kind = match kind {
        Value::Keyword(name) => EntryType::from_name(name),
        Value::Text(name) if syntax == Syntax::Json => EntryType::from_name(name),
        _ => None,
    };
    let kind = kind.ok_or_else(|| {
        SyntaxError::new(
            start,
            "an operation as a vector must be [process type f value], of type invoke, ok, fail or info",
        )
    })?;
    let function = match function {
        Value::Keyword(name) => Function::named(name),
        other => function_of(other.clone()),
    };
    Ok(Entry {
        kind,
        process: ProcessLabel::from_value(process.clone()),
        function,
        key: None,
        value,
        error: error.filter(|error| !error.is_nil()),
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

/// An operation from call to return, in one map.
fn record(parser: &mut Parser<'_>, columns: &ColumnMap) -> Result<Record, SyntaxError> {
    let start = parser.at();
    parser.advance();
    let mut fields = Vec::new();
    let mut unused = Vec::new();
    parser.json_fields(start, |parser, name, _| {
        let value_offset = parser.at();
        let field = columns.field(Some(name), usize::MAX - 1);
        let exact = matches!(field, Some(Field::Call | Field::Return)).then(|| parser.exact_decimal()).flatten();
        let value = exact.map_or_else(|| parser.json_value(), Ok)?;
        match field {
            Some(field) => fields.push((field, value, value_offset)),
            None => unused.push((name.into(), value)),
        }
        Ok(())
    })?;
    let is_nested = porcupine::flatten(&mut fields, &mut unused)?;
    let mut record = Record::with_unused(fields, unused, columns, start)?;
    // Go's `omitempty` leaves version 0 out.
    if is_nested && record.versions.expected.is_none() && record.function == Function::Put {
        record.versions.omitted = Some(Value::Int(0));
    }
    Ok(record)
}

/// Whether a value is a list of micro-operations such as `[:r 1 nil]`.
fn is_transaction(value: &Value) -> bool {
    value.as_sequence().is_some_and(|items| {
        !items.is_empty()
            && items.iter().all(|item| matches!(item.as_sequence(), Some([Value::Keyword(_) | Value::Text(_), ..])))
    })
}

fn edn_fields(
    parser: &mut Parser<'_>,
    start: usize,
    columns: &ColumnMap,
    fields: &mut Fields,
) -> Result<(), SyntaxError> {
    loop {
        match parser.peek()? {
            Some(b'}') => break,
            None => return Err(unclosed(start, b'{')),
            Some(_) => {}
        }
        let at = parser.at();
        let Some(name) = parser.keyword()? else {
            // Skip a non-keyword key and its value.
            parser.value()?;
            parser.value()?;
            continue;
        };
        if parser.peek()? == Some(b'}') {
            return Err(SyntaxError::new(at, format!(":{} has no value", quote(name))));
        }
        edn_field(fields, columns.name(name), at, parser)?;
    }
    parser.advance();
    Ok(())
}

/// Parses the value of an EDN field.
fn edn_field(fields: &mut Fields, name: &str, at: usize, parser: &mut Parser<'_>) -> Result<(), SyntaxError> {
    match name {
        "type" => {
            let value_offset = parser.at();
            let kind = match parser.keyword()? {
                Some(keyword) => EntryType::from_name(keyword),
                None => None,
            };
            let kind =
                kind.ok_or_else(|| SyntaxError::new(value_offset, ":type must be :invoke, :ok, :fail or :info"))?;
            once(&mut fields.kind, kind, name, at)
        }
        "f" => {
            let function = match parser.keyword()? {
                Some(keyword) => Function::named(keyword),
                None => function_of(parser.value()?),
            };
            once(&mut fields.function, function, name, at)
        }
        _ => {
            let value_offset = parser.at();
            let value = exact_time(name, parser).map_or_else(|| parser.value(), Ok)?;
            fields.set(name, at, value, value_offset)
        }
    }
}

/// Parses the value of a JSON field.
fn json_field(fields: &mut Fields, name: &str, at: usize, parser: &mut Parser<'_>) -> Result<(), SyntaxError> {
    let value_offset = parser.at();
    let value = exact_time(name, parser).map_or_else(|| parser.json_value(), Ok)?;
    match (name, value) {
        ("type", Value::Text(kind)) => match EntryType::from_name(&kind) {
            Some(kind) => once(&mut fields.kind, kind, name, at),
            None => Err(SyntaxError::new(value_offset, "the type must be \"invoke\", \"ok\", \"fail\" or \"info\"")),
        },
        ("type", _) => Err(SyntaxError::new(value_offset, "the type must be \"invoke\", \"ok\", \"fail\" or \"info\"")),
        ("f", Value::Nil) => Ok(()),
        ("f", function) => once(&mut fields.function, function_of(function), name, at),
        (name, value) => fields.set(name, at, value, value_offset),
    }
}

/// The value of a field that holds a decimal time, with all its digits.
fn exact_time(name: &str, parser: &mut Parser<'_>) -> Option<Value> {
    let is_time = name == "time" || (!Fields::NAMES.contains(&name) && Field::Time.has_alias(name));
    is_time.then(|| parser.exact_decimal()).flatten()
}

impl Fields {
    /// The names that [`Fields::set`] reads.
    const NAMES: [&str; 10] =
        ["process", "value", "time", "index", "key", "error", "exception", "final?", "commit-ts", "commit_ts"];

    /// Sets a recognized field. `at` is the byte offset of its name, and `value_offset` that of its value.
    fn set(&mut self, name: &str, at: usize, value: Value, value_offset: usize) -> Result<(), SyntaxError> {
        match name {
            "process" if value == Value::Nil => Ok(()),
            "process" => once(&mut self.process, ProcessLabel::from_value(value), name, at),
            "final?" => {
                self.is_final = value == Value::Bool(true);
                Ok(())
            }
            "value" => once(&mut self.value, value, name, at),
            "key" => once(&mut self.key, value, name, at),
            "error" => match value {
                Value::Nil => Ok(()),
                error => once(&mut self.error, error, name, at),
            },
            "exception" => match value {
                Value::Nil => Ok(()),
                thrown => once(&mut self.exception, class(thrown), name, at),
            },
            "time" => match (&value, ParsedTimestamp::from_value(&value)) {
                (Value::Nil, _) => Ok(()),
                (_, Some(time)) => once(&mut self.time, time, name, at),
                (Value::Number(_), None) => Err(SyntaxError::new(value_offset, ":time is out of range")),
                (other, None) => Err(SyntaxError::new(
                    value_offset,
                    format!(":time must be a number or an ISO 8601 time, not {}", quote(&other.to_string())),
                )),
            },
            "commit-ts" | "commit_ts" => match optional_integer(value, name, value_offset)? {
                Some(time) => once(&mut self.committed, time, name, at),
                None => Ok(()),
            },
            "index" => match optional_integer(value, name, value_offset)? {
                Some(index) => once(&mut self.index, index, name, at),
                None => Ok(()),
            },
            _ => {
                // A field with a time-like name may hold something else.
                let time = ParsedTimestamp::from_value(&value).filter(|_| Field::Time.has_alias(name));
                self.other_time = self.other_time.or(time);
                if !value.is_nil() && (Field::Result.has_alias(name) || matches!(name, "val" | "v" | "Value")) {
                    self.other_value = Some((name.into(), at, matches!(value, Value::Int(_))));
                }
                if time.is_none() && !name.is_empty() && !conventions::is_statement(name) {
                    self.unused.push((name.into(), value));
                }
                Ok(())
            }
        }
    }
}

/// The class of an exception as Clojure's `Throwable->map` gives it: that of the first of its `:via`.
/// The rest, with its stack trace, is not kept.
fn class(thrown: Value) -> Value {
    let via = thrown.get("via").and_then(Value::as_sequence).and_then(<[Value]>::first);
    match via.and_then(|via| via.get("type")) {
        Some(class) => class.clone(),
        None => thrown,
    }
}

/// Converts a non-keyword function name: `nil`, `"read"`, `read`.
fn function_of(value: Value) -> Function {
    match value {
        Value::Text(name) | Value::Symbol(name) => Function::named(&name),
        other => Function::Other(SmolStr::from(other.to_string())),
    }
}

/// A whole number, or `nil`.
fn optional_integer(value: Value, name: &str, value_offset: usize) -> Result<Option<i64>, SyntaxError> {
    match value {
        Value::Nil => Ok(None),
        Value::Int(number) => Ok(Some(number)),
        other => Err(SyntaxError::new(
            value_offset,
            format!(":{name} must be an integer, not {}", quote(&other.to_string())),
        )),
    }
}

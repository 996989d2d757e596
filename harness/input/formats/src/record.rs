//! Histories with one record per operation, ordered by call and return times, as custom test harnesses write them.
//!
//! Fields are identified by name or by an explicit mapping ([`Columns`]). The JSON, CSV and interval readers share this
//! syntax-independent code.

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::syntax::{SyntaxError, number, quote};
use duress_core::history::{Function, Outcome, Value};
use smol_str::SmolStr;

use crate::timestamp::ParsedTimestamp;

/// The meaning of a record field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Field {
    /// The invoking process.
    Process,
    /// The function.
    Function,
    /// The key.
    Key,
    /// The argument, or the result if the function takes no argument and there is no result field.
    Value,
    /// The result.
    Result,
    /// The call time.
    Call,
    /// The return time. Empty if unknown.
    Return,
    /// `ok`, `fail` or `info`; or true and false.
    Type,
    /// The cause of failure.
    Error,
    /// The time of an entry, if calls and returns are separate entries.
    Time,
}

impl Field {
    /// Every field, with the name that users give it and the names by which it is recognized.
    const ALL: [(Field, &'static [&'static str]); 10] = [
        (Field::Process, &["process", "client", "clientid", "thread", "threadid", "worker", "pid", "proc", "session"]),
        (
            Field::Function,
            &["f", "op", "operation", "function", "method", "action", "name", "optype", "cmd", "command"],
        ),
        (Field::Key, &["key", "k", "register", "object"]),
        (Field::Value, &["value", "input", "arg", "args", "argument", "val", "v", "in", "data", "payload"]),
        (Field::Result, &["result", "output", "out", "ret", "returned", "response"]),
        (Field::Call, &["call", "start", "begin", "invoke", "invoked", "calltime", "starttime", "started", "startns"]),
        (
            Field::Return,
            &["return", "end", "finish", "complete", "completed", "returntime", "endtime", "ended", "endns", "stop"],
        ),
        (Field::Type, &["type", "outcome", "status", "ok", "success", "succeeded"]),
        (Field::Error, &["error", "err", "exception", "errormessage", "errormsg", "errmsg", "errortext"]),
        (Field::Time, &["time", "timestamp", "ts", "t", "at", "timens", "timeus", "timems", "starttime"]),
    ];

    /// The field that a name means, whatever its case and its separators.
    pub fn named(name: &str) -> Option<Field> {
        let exact = Field::ALL.into_iter().map(|(field, _)| field).find(|field| field.has_alias(name));
        exact.or_else(|| {
            // `completed_at`, `start_ms`, `OperationEndpoint Time (s)`, `worker_id`
            let name = normalized(name);
            let has_stem = |field: Field, suffixes: &[&str]| {
                suffixes.iter().filter_map(|suffix| name.strip_suffix(suffix)).any(|stem| field.has_alias(stem))
            };
            let times = ["at", "time", "times", "timestamp", "ts", "s", "ms", "us", "ns", "timems", "timeus", "timens"];
            let time = [Field::Call, Field::Return].into_iter().find(|field| has_stem(*field, &times));
            time.or_else(|| match name.as_str() {
                "calledat" => Some(Field::Call),
                "returnedat" | "finishedat" | "finished" => Some(Field::Return),
                _ => has_stem(Field::Process, &["id"]).then_some(Field::Process),
            })
        })
    }

    /// The field that an unknown name hints at, among those that change a verdict if they are left out.
    fn resembled_by(name: &str) -> Option<Field> {
        let name = normalized(name);
        let hints: [(Field, &[&str]); 3] = [
            (Field::Error, &["error", "exception", "failure", "timedout"]),
            (Field::Type, &["status", "outcome", "success", "failed"]),
            (Field::Key, &["key"]),
        ];
        hints.into_iter().find(|(_, parts)| parts.iter().any(|part| name.contains(part))).map(|(field, _)| field)
    }

    /// The error for an unused column that seems to hold this field.
    pub(crate) fn suspected_in(self, column: &str) -> String {
        let (name, field) = (quote(column), self.name());
        format!(
            "the column {name} may hold the operation's {field}: pass --map {field}={name} if it does, or \
             --map {field}= to skip it"
        )
    }

    /// Whether `name` is an alias of this field.
    pub(crate) fn has_alias(self, name: &str) -> bool {
        let letters = || name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase);
        let names = Field::ALL.into_iter().filter(|(field, _)| *field == self).flat_map(|(_, names)| names);
        names.into_iter().any(|known| letters().eq(known.chars()))
    }

    /// The names that users give to fields.
    pub fn names() -> impl Iterator<Item = &'static str> {
        Field::ALL.into_iter().map(|(_, names)| names[0])
    }

    fn name(self) -> &'static str {
        Field::ALL.into_iter().find(|(field, _)| *field == self).map_or("field", |(_, names)| names[0])
    }
}

/// A name in lower case, without separators.
pub(crate) fn normalized(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Explicit field mappings, each to a field name or a column number starting at 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Columns(pub Vec<(Field, String)>);

impl Columns {
    /// Whether any mapping implies one record per operation.
    pub(crate) fn implies_records(&self) -> bool {
        self.0.iter().any(|(field, _)| *field != Field::Time)
    }

    /// The field of an operation map that a name stands for.
    pub(crate) fn name<'n>(&self, name: &'n str) -> &'n str {
        match self.0.iter().find(|(field, _)| *field == Field::Time) {
            Some((_, time)) if time == name => "time",
            // The time is mapped to another field.
            Some(_) if name == "time" => "",
            _ => name,
        }
    }

    /// An error message if a mapped column is absent from the first row, `cells`.
    pub(crate) fn missing(&self, cells: &[&str]) -> Option<String> {
        let exists = |column: &str| {
            column.is_empty()
                || cells.contains(&column)
                || column.parse().is_ok_and(|index| (1..=cells.len()).contains(&index))
        };
        let (_, missing) = self.0.iter().find(|(_, column)| !exists(column))?;
        Some(format!("--map names the unknown column {missing:?}; the columns are {}", cells.join(", ")))
    }

    /// The meaning of a field, given its name or zero-based column index.
    pub(crate) fn field(&self, name: Option<&str>, index: usize) -> Option<Field> {
        let is = |column: &str| match column.parse::<usize>() {
            // Another column may hold that number.
            Ok(number) if number > 0 && index < usize::MAX - 1 => number == index + 1,
            _ => name == Some(column) && !column.is_empty(),
        };
        let mapped = self.0.iter().find(|(_, column)| is(column)).map(|(field, _)| *field);
        // An explicit mapping disables name matching for that field.
        mapped.or_else(|| name.and_then(Field::named).filter(|field| !self.0.iter().any(|(known, _)| known == field)))
    }
}

/// Whether names of fields say when operations were called and when they returned.
pub(crate) fn has_times<'n>(names: impl Iterator<Item = &'n str>) -> bool {
    let fields: Vec<Field> = names.filter_map(Field::named).collect();
    [Field::Call, Field::Return, Field::Function].iter().all(|field| fields.contains(field))
}

/// One operation, from call to return.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) process: Value,
    pub(crate) function: Function,
    pub(crate) key: Option<Value>,
    pub(crate) value: Value,
    pub(crate) result: Value,
    pub(crate) outcome: Outcome,
    pub(crate) error: Option<Value>,
    pub(crate) call: ParsedTimestamp,
    pub(crate) returned: Option<ParsedTimestamp>,
    /// The fields that have a value and no meaning.
    pub(crate) unused: Vec<Unused>,
}

/// A field without a meaning: its name, its value and its byte offset.
pub(crate) type Unused = (SmolStr, Value, usize);

impl Record {
    /// Like [`Record::kind`], and notes the unused fields. An unused field that looks like the error, outcome or key is
    /// refused, unless the record has that field or `columns` decides it.
    pub(crate) fn with_unused(
        fields: Vec<(Field, Value, usize)>,
        mut unused: Vec<Unused>,
        columns: &Columns,
        at: usize,
    ) -> Result<Record, SyntaxError> {
        unused.retain(|(_, value, _)| !value.is_nil());
        let is_known = |field: Field| {
            fields.iter().any(|(known, ..)| *known == field || (field, *known) == (Field::Error, Field::Type))
                || columns.0.iter().any(|(known, _)| *known == field)
        };
        for (name, _, offset) in &unused {
            if let Some(field) = Field::resembled_by(name).filter(|field| !is_known(*field)) {
                return Err(SyntaxError::new(*offset, field.suspected_in(name)));
            }
        }
        Ok(Record { unused, ..Record::kind(fields, at)? })
    }

    /// Builds the record at byte `at` from fields and their offsets.
    pub(crate) fn kind(fields: Vec<(Field, Value, usize)>, at: usize) -> Result<Record, SyntaxError> {
        let take =
            |field: Field| fields.iter().find(|(kind, ..)| *kind == field).map(|(_, value, offset)| (value, *offset));
        for (index, (field, value, offset)) in fields.iter().enumerate() {
            // Duplicate errors are harmless, and records ignore entry times.
            let other = fields[..index].iter().find(|(kind, previous, _)| kind == field && previous != value);
            if let Some((_, previous, _)) = other.filter(|_| !matches!(field, Field::Error | Field::Time)) {
                let name = field.name();
                let message =
                    format!("two fields specify the {name}: {previous} and {value}; choose one with --map {name}=…");
                return Err(SyntaxError::new(*offset, message));
            }
        }
        let error = fields.iter().find(|(kind, value, _)| *kind == Field::Error && !is_no_error(value));
        let error = error.map(|(_, value, _)| value.clone());
        let given = |field: Field| take(field).filter(|(value, _)| !value.is_nil()).map(|(value, _)| value.clone());
        let missing = |description: &str| {
            SyntaxError::new(
                at,
                format!("this record has no {description}; name the field with --map, as in --map f=2,call=5"),
            )
        };
        let function = match given(Field::Function) {
            Some(Value::Text(name) | Value::Keyword(name) | Value::Symbol(name)) => Function::named(&name),
            Some(other) => Function::named(&other.to_string()),
            None => return Err(missing("function (f)")),
        };
        let time = |field: Field| match take(field) {
            Some((Value::Nil, _)) | None => Ok(None),
            Some((value, offset)) => match ParsedTimestamp::from_value(value) {
                Some(time) => Ok(Some(time)),
                None => Err(SyntaxError::new(
                    offset,
                    format!("{value} is not a timestamp; expected a number or an ISO 8601 time"),
                )),
            },
        };
        let call = time(Field::Call)?.ok_or_else(|| missing("invocation time (call)"))?;
        let returned = time(Field::Return)?;
        if let Some(returned) = returned.filter(|returned| returned.is_before(call)) {
            return Err(SyntaxError::new(
                at,
                format!("the operation returned at {returned}, before it was called at {call}"),
            ));
        }
        let outcome = match take(Field::Type) {
            // An error without an outcome is indeterminate.
            None | Some((Value::Nil, _)) if error.is_some() => Outcome::Info,
            None | Some((Value::Nil, _)) => Outcome::Ok,
            Some((Value::Bool(done), _)) => {
                if *done {
                    Outcome::Ok
                } else {
                    Outcome::Fail
                }
            }
            Some((value, offset)) => match value.to_string().trim_matches(['"', ':']).to_lowercase().as_str() {
                "ok" | "success" | "true" => Outcome::Ok,
                "fail" | "failed" | "false" => Outcome::Fail,
                "info" | "unknown" | "timeout" | "indeterminate" => Outcome::Info,
                other => {
                    return Err(SyntaxError::new(
                        offset,
                        format!("unknown outcome {other}; expected ok, fail or info"),
                    ));
                }
            },
        };
        let outcome = if returned.is_none() && outcome == Outcome::Ok { Outcome::Info } else { outcome };
        let value = given(Field::Value).unwrap_or_default();
        let (value, result) = match take(Field::Result) {
            Some((result, _)) => (value, result.clone()),
            None if takes_no_argument(&function) => (Value::Nil, value),
            None => (value.clone(), value),
        };
        Ok(Record {
            process: given(Field::Process).unwrap_or_default(),
            function,
            key: given(Field::Key),
            value,
            result,
            outcome,
            error,
            call,
            returned,
            unused: Vec::new(),
        })
    }
}

/// Infers a value from untyped text: a number, a boolean, `nil` or an EDN collection. Empty text is nil, and anything
/// else is a string.
///
/// Only canonical spellings are numbers, so that distinct texts stay distinct: `12e45678`, `1.10` and `0x1f` are
/// strings. `1.0` is 1, because table tools write integers that way in columns with missing values.
pub(crate) fn parse_untyped(text: &str) -> Value {
    let text = text.trim();
    match text {
        "" | "nil" | "null" | "NULL" | "None" => Value::Nil,
        // As printed by Go, redis-cli, C, and the dumps of PostgreSQL and MySQL.
        "<nil>" | "(nil)" | "(null)" | "<null>" | r"\N" => Value::Nil,
        "true" | "True" => Value::Bool(true),
        "false" | "False" => Value::Bool(false),
        _ if text.starts_with(['[', '{', '(', '#', ':', '"']) => {
            text.parse().unwrap_or_else(|_| Value::Text(text.into()))
        }
        _ => match number(text.strip_suffix(".0").unwrap_or(text)) {
            Some(Value::Int(whole)) => Value::Int(whole),
            Some(Value::Number(number)) if number == text => Value::Number(number),
            _ => Value::Text(text.into()),
        },
    }
}

/// Whether an error says that there was none.
pub(crate) fn is_no_error(error: &Value) -> bool {
    match error {
        Value::Nil | Value::Bool(false) => true,
        Value::Text(text) => matches!(text.trim(), "" | "<nil>"),
        _ => false,
    }
}

//! Histories with one record per operation, ordered by call and return times, as custom test harnesses write them.
//!
//! Fields are identified by name or by an explicit mapping ([`ColumnMap`]). The JSON, CSV and interval readers share this
//! syntax-independent code.

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::syntax::{SyntaxError, number};
use duress_core::history::{Function, Outcome, Value};

use crate::columns::{ColumnMap, Directive};
use crate::field::{Field, Unused};
use crate::nil_spellings::is_placeholder;
use crate::timestamp::ParsedTimestamp;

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
    pub(crate) versions: Versions,
    /// Whether a field gives the outcome or the error.
    pub(crate) has_outcome: bool,
    /// The fields that have a value and no meaning.
    pub(crate) unused: Vec<Unused>,
}

/// The versions of a record's key.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Versions {
    /// The version at which a put takes effect.
    pub(crate) expected: Option<Value>,
    /// The expected version of a put that states none, if other puts do.
    pub(crate) omitted: Option<Value>,
    pub(crate) returned: Option<Value>,
}

impl Record {
    /// Like [`Record::kind`], and takes the versions and the parts of the key from the `unused` fields.
    pub(crate) fn with_unused(
        fields: Vec<(Field, Value, usize)>,
        mut unused: Vec<Unused>,
        columns: &ColumnMap,
        at: usize,
    ) -> Result<Record, SyntaxError> {
        let mut record = Record::kind(fields, at)?;
        columns.claim(&mut unused, &mut record.key);
        let is_read = record.function.is_read();
        unused.retain(|(name, value)| {
            let is_result = match name.as_str() {
                _ if columns.states(Directive::Version, name) => is_read,
                "Input.Version" | "Input.version" if !is_read => false,
                "Output.Version" | "Output.version" => true,
                _ => return true,
            };
            *(if is_result { &mut record.versions.returned } else { &mut record.versions.expected }) =
                Some(value.clone());
            false
        });
        Ok(Record { unused, ..record })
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
        // Porcupine's users give a call that never returned the latest possible time.
        let returned = time(Field::Return)?.filter(|time| *time != ParsedTimestamp::Whole(i64::MAX));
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
        // The labs of MIT 6.5840 report a missing key as an error.
        let is_missing = function.is_read() && error.as_ref().and_then(Value::as_text).is_some_and(|e| e == "ErrNoKey");
        let (outcome, error) = if is_missing { (Outcome::Ok, None) } else { (outcome, error) };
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
            versions: Versions::default(),
            has_outcome: take(Field::Type).or(take(Field::Error)).is_some(),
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
    let is_success = |text: &str| ["ok", "success"].iter().any(|word| text.eq_ignore_ascii_case(word));
    is_zero(error) || error.as_text().is_some_and(|text| is_placeholder(text.trim()) || is_success(text.trim()))
}

/// Whether a value is one of Go's zero values.
pub(crate) fn is_zero(value: &Value) -> bool {
    match value {
        Value::Nil | Value::Bool(false) | Value::Int(0) => true,
        Value::Text(text) => matches!(text.trim(), "" | "<nil>"),
        _ => false,
    }
}

//! Formats operations and values for reports.

use duress_checker_api::operation::location;
use duress_checker_api::text;
use duress_core::history::{Operation, Time, Value};
use duress_core::text::shorten;

/// ` of key 3`, where the history has keys.
pub(crate) fn of_key(key: Option<&Value>) -> String {
    key.map_or(String::new(), |key| format!(" of key {key}"))
}

/// Describes an operation and its location: `process 3's add 5 (lines 4 to 9)`.
pub(crate) fn describe_op(operation: &Operation) -> String {
    let value = match (&operation.op.value, &operation.result) {
        (Value::Nil, Some(Value::Nil) | None) => String::new(),
        (Value::Nil, Some(result)) => format!(" -> {}", abbreviate(result)),
        (argument, Some(result)) if argument != result && *result != Value::Nil && !operation.op.f.is_read() => {
            format!(" {} -> {}", abbreviate(argument), abbreviate(result))
        }
        (_, Some(result)) if operation.op.f.is_read() => format!(" -> {}", abbreviate(result)),
        (argument, _) => format!(" {}", abbreviate(argument)),
    };
    format!("process {}'s {}{value} ({})", operation.process.0, operation.op.f, location(operation))
}

/// `between 1.204s and 1.310s`, or `at 1.204s` if both times round to the same text.
pub(crate) fn period(from: Time, to: Time) -> String {
    let from = from.to_string();
    let to = to.to_string();
    if from == to { format!("at {from}") } else { format!("between {from} and {to}") }
}

/// Formats a value, truncated to fit in a sentence.
pub(crate) fn abbreviate(value: &Value) -> String {
    const MAX_CHARS: usize = 60;
    shorten(&value.to_string(), MAX_CHARS).into_owned()
}

/// Formats a sorted, truncated list of values.
pub(crate) fn list_values(values: &[&Value]) -> String {
    let mut values = values.to_vec();
    values.sort();
    let names: Vec<String> = values.iter().take(13).map(|value| abbreviate(value)).collect();
    let more = values.len() - names.len().min(12);
    if values.len() > names.len() || names.len() > 12 {
        return format!("{} and {more} more", names[..12].join(", "));
    }
    text::list(&names, 12)
}

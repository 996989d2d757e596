//! Texts such as `NA` and `not found` that stand for a missing value, but that a test could also have written.

use std::collections::BTreeSet;

use duress_core::history::conventions::{echoes_argument, takes_no_argument};
use duress_core::history::{Format, Function, Operation, Value};

use crate::field::normalized;

/// The marks that tables and languages print for an empty cell, in lower case.
const PLACEHOLDERS: [&str; 13] =
    ["na", "n/a", "#n/a", "<na>", "nan", "-", "nil", "<nil>", "null", "none", "<none>", "undefined", "nothing"];

/// Words that describe an absent value.
const ABSENT: [&str; 14] = [
    "na",
    "nan",
    "nat",
    "nil",
    "null",
    "nullptr",
    "nullopt",
    "none",
    "undef",
    "undefined",
    "nothing",
    "empty",
    "missing",
    "absent",
];

/// Phrases that describe an absent value, without their separators.
const ABSENT_PHRASES: [&str; 8] = ["notfound", "nosuch", "notexist", "nokey", "novalue", "notset", "unset", "enoent"];

fn text(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) | Value::Keyword(text) | Value::Symbol(text) => Some(text),
        _ => None,
    }
}

pub(crate) fn is_placeholder(text: &str) -> bool {
    PLACEHOLDERS.iter().any(|known| text.eq_ignore_ascii_case(known))
}

/// Whether a text may describe an absent value: a placeholder, mere punctuation, or a phrase such as `redis: nil`.
fn may_be_nil(text: &str) -> bool {
    let letters = normalized(text);
    let mut words = text.split(|c: char| !c.is_alphanumeric());
    letters.is_empty()
        || text == r"\N"
        || is_placeholder(text)
        || words.any(|word| ABSENT.iter().any(|known| word.eq_ignore_ascii_case(known)))
        || ABSENT_PHRASES.iter().any(|phrase| letters.contains(phrase))
}

fn is_read_step(step: &[Value]) -> bool {
    matches!(step, [name, _, _] if matches!(text(name), Some("r" | "read")))
}

/// The values that an operation writes, and those that it reads or expects.
fn accesses(operation: &Operation, access: &mut dyn FnMut(&Value, bool)) {
    let argument = &operation.op.value;
    let result = operation.result.as_ref();
    match (&operation.op.f, argument.as_sequence()) {
        (Function::Txn, _) => {
            let steps = result.unwrap_or(argument).as_sequence().unwrap_or_default();
            for step in steps.iter().filter_map(Value::as_sequence) {
                step.iter().skip(2).for_each(|value| access(value, is_read_step(step)));
            }
        }
        (Function::Cas, Some([from, to])) => {
            access(from, true);
            access(to, false);
        }
        (function, _) if takes_no_argument(function) => result.into_iter().for_each(|result| access(result, true)),
        (_, parts) => {
            parts.unwrap_or(std::slice::from_ref(argument)).iter().for_each(|part| access(part, false));
            result.filter(|result| *result != argument).into_iter().for_each(|result| access(result, true));
        }
    }
}

/// The values that `is_candidate` accepts, that operations read, and that no operation writes.
fn unwritten<'o>(
    operations: impl Iterator<Item = &'o Operation>,
    is_candidate: impl Fn(&Value) -> bool,
) -> BTreeSet<Value> {
    let mut read = BTreeSet::new();
    let mut written = BTreeSet::new();
    for operation in operations {
        accesses(operation, &mut |value, is_read| {
            if is_candidate(value) {
                if is_read { &mut read } else { &mut written }.insert(value.clone());
            }
        });
    }
    &read - &written
}

/// The unwritten placeholders in a table.
pub(crate) fn placeholders<'o>(operations: impl Iterator<Item = &'o Operation>) -> BTreeSet<Value> {
    unwritten(operations, |value| text(value).is_some_and(is_placeholder))
}

/// The unwritten values that may stand for nil, as `--map nil=` spells them.
pub(crate) fn suspects(format: Format, operations: &[Operation]) -> Vec<String> {
    // A counter can reach -1 without any operation writing it.
    let stores = |operation: &Operation| echoes_argument(&operation.op.f) && operation.op.f != Function::Add;
    let has_sentinels = matches!(format, Format::Csv | Format::Records) && operations.iter().any(stores);
    let is_candidate = |value: &Value| match text(value) {
        Some(text) => text.len() <= 40 && may_be_nil(text),
        None => has_sentinels && *value == Value::Int(-1),
    };
    let spelling = |value: &Value| text(value).filter(|text| !text.is_empty()).map_or(value.to_string(), String::from);
    unwritten(operations.iter(), is_candidate).iter().map(spelling).collect()
}

/// Whether `--map nil=SPELLING` refers to this value.
pub(crate) fn is_spelled(value: &Value, spelling: &str) -> bool {
    match (text(value), value) {
        (Some(""), _) => spelling == "\"\"",
        (Some(text), _) => text == spelling,
        (None, Value::Int(number)) => spelling.parse() == Ok(*number),
        _ => false,
    }
}

/// Makes the values nil that an operation reads or expects and that `is_nil` accepts. Returns whether there were any.
pub(crate) fn replace(operation: &mut Operation, is_nil: &dyn Fn(&Value) -> bool) -> bool {
    let mut changed = false;
    let mut clear = |value: &mut Value| {
        if is_nil(value) {
            (*value, changed) = (Value::Nil, true);
        }
    };
    let Operation { op, result, .. } = operation;
    match op.f {
        Function::Txn | Function::Cas => {
            for value in [&mut op.value].into_iter().chain(result) {
                match value {
                    Value::Vector(pair) if op.f == Function::Cas => pair.iter_mut().take(1).for_each(&mut clear),
                    Value::Vector(steps) => steps.iter_mut().for_each(|step| match step {
                        Value::Vector(step) if is_read_step(step) => clear(&mut step[2]),
                        _ => {}
                    }),
                    other => clear(other),
                }
            }
        }
        _ if takes_no_argument(&op.f) => [&mut op.value].into_iter().chain(result).for_each(clear),
        _ => result.iter_mut().filter(|result| **result != op.value).for_each(clear),
    }
    changed
}

//! Records in the shape of Porcupine's `Operation`: `ClientId`, `Input`, `Call`, `Output` and `Return`, with the
//! function, key and values inside `Input` and `Output`. etcd's robustness tests write their `operations.json` so.

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::syntax::SyntaxError;
use duress_core::history::{Function, Value};

use smol_str::format_smolstr;

use crate::field::{Field, Unused};
use crate::record::{is_no_error, is_zero};

type Fields = Vec<(Field, Value, usize)>;

/// Replaces the input and output objects of a record without a function by the fields inside them. Returns
/// whether it did.
pub(super) fn flatten(fields: &mut Fields, unused: &mut Vec<Unused>) -> Result<bool, SyntaxError> {
    let has_object = fields.iter().any(|(field, value, _)| *field == Field::Value && matches!(value, Value::Map(_)));
    if !has_object || fields.iter().any(|(field, ..)| *field == Field::Function) {
        return Ok(false);
    }
    let mut take = |wanted: Field| {
        let (_, value, spot) = fields.remove(fields.iter().position(|(field, ..)| *field == wanted)?);
        Some((value, spot))
    };
    let (input, spot) = take(Field::Value).unwrap_or_default();
    let (output, output_spot) = take(Field::Result).unwrap_or((Value::Nil, spot));
    if input.get("Type").is_some() && ["Txn", "Range", "LeaseGrant"].iter().any(|name| input.get(name).is_some()) {
        // The `etcd` model reads request and response as they are.
        fields.extend(output.get("Error").map(|error| (Field::Error, error.clone(), output_spot)));
        fields.push((Field::Function, "etcd".into(), spot));
        fields.extend([(Field::Value, input, spot), (Field::Result, output, output_spot)]);
        return Ok(true);
    }
    let mut skip = |object: &str, name: &str, value: Value| unused.push((format_smolstr!("{object}.{name}"), value));
    let [mut operation, mut key, mut value, mut second, mut expected] = [const { None }; 5];
    for (name, inner) in entries(input) {
        let slot = match (Field::named(&name), name.to_lowercase().as_str()) {
            (_, "arg2") => &mut second,
            (Some(Field::Function | Field::Type), _) | (_, "kind") => &mut operation,
            (Some(Field::Key), _) => &mut key,
            (Some(Field::Value), _) | (_, "arg1" | "new" | "to") => &mut value,
            (_, "old" | "from" | "expected") => &mut expected,
            _ => &mut Some((String::new(), Value::Nil)),
        };
        // A struct with `Value` and `New` sets one of them for each function.
        let is_argument = matches!(name.to_lowercase().as_str(), "new" | "to");
        match slot {
            Some((_, known)) if !(is_argument && is_zero(known)) => skip("Input", &name, inner),
            _ => *slot = Some((name, inner)),
        }
    }
    let [operation, key, value, second] = [operation, key, value, second].map(|slot| slot.map(|(_, inner)| inner));
    let operation = operation.unwrap_or_default();
    let mut value = value.unwrap_or_default();
    let unnamed =
        || SyntaxError::new(spot, format!("unknown operation code {operation}; use a name such as \"get\" or \"put\""));
    let is_cas_register = second.is_some();
    let function = function(&operation, key.is_some(), is_cas_register).ok_or_else(unnamed)?;
    let gives = takes_no_argument(&function);
    // A read with an argument shows that the numbering is not Porcupine's.
    if gives && operation.as_text().is_none() && !is_zero(&value) {
        return Err(unnamed());
    }
    let mut expected = match expected {
        Some((name, inner)) if function != Function::Cas => {
            skip("Input", &name, inner);
            None
        }
        other => other.map(|(_, inner)| inner),
    };
    match second {
        Some(to) if function == Function::Cas => expected = Some(std::mem::replace(&mut value, to)),
        Some(other) if !is_zero(&other) => skip("Input", "Arg2", other),
        _ => {}
    }
    let mut result = Value::Nil;
    let mut is_missing = false;
    if !matches!(output, Value::Map(_)) {
        result = output.clone();
    }
    for (name, inner) in entries(output) {
        match (Field::named(&name), name.to_lowercase().as_str()) {
            (Some(Field::Value | Field::Result), _) if result.is_nil() || (is_zero(&result) && !is_zero(&inner)) => {
                result = inner
            }
            (_, "exists" | "found") if gives => is_missing = inner == Value::Bool(false),
            (_, "unknown" | "timeout" | "timedout") if is_no_error(&inner) => {}
            (_, "unknown" | "timeout" | "timedout") => fields.push((Field::Error, name.as_str().into(), output_spot)),
            // Go writes `"Ok": false` for every operation that does not set it.
            (Some(Field::Type), _) if inner == Value::Bool(false) && function == Function::Cas => result = inner,
            (Some(Field::Type), _) if inner == Value::Bool(false) && !is_cas_register => {
                let message =
                    format!("{name} is false, which may mean failed, indeterminate or unset; add a Status field");
                return Err(SyntaxError::new(output_spot, message));
            }
            (Some(Field::Type), _) if matches!(inner, Value::Bool(_)) => {}
            (Some(field @ (Field::Error | Field::Type)), _) => fields.push((field, inner, output_spot)),
            _ => skip("Output", &name, inner),
        }
    }
    // Go has no absent fields: the argument of a read and the result of a write are zero values.
    let echoes = matches!(function, Function::Put | Function::Write | Function::Enqueue | Function::Cas);
    if gives && !is_zero(&value) && value != result {
        skip("Input", "Value", value.clone());
    } else if echoes && result != value && result != Value::Bool(true) && !is_no_error(&result) {
        skip("Output", "Value", result.clone());
    }
    let (value, result) = match (&function, expected) {
        _ if gives => (Value::Nil, if is_missing { Value::Nil } else { result }),
        (Function::Cas, expected) => {
            let pair = expected.map_or(value.clone(), |expected| Value::Vector(vec![expected, value]));
            (pair.clone(), if result == Value::Bool(false) { result } else { pair })
        }
        _ if echoes => (value.clone(), value),
        (Function::Append, _) if matches!(result, Value::Bool(false) | Value::Int(0)) => (value.clone(), value),
        _ => (value, result),
    };
    fields.extend(key.map(|key| (Field::Key, key, spot)));
    fields.push((Field::Function, function.name().into(), spot));
    fields.extend([(Field::Value, value, spot), (Field::Result, result, output_spot)]);
    Ok(true)
}

/// The names and values of an object. The usual names come before their synonyms.
fn entries(object: Value) -> Vec<(String, Value)> {
    let Value::Map(entries) = object else { return Vec::new() };
    let name = |name: Value| String::from(name.to_string().trim_matches([':', '"']));
    let mut entries: Vec<_> = entries.into_iter().map(|(key, value)| (name(key), value)).collect();
    entries.sort_by_key(|(name, _)| !["op", "key", "value"].iter().any(|usual| name.eq_ignore_ascii_case(usual)));
    entries
}

/// A function by its name, or by its code in the models that come with Porcupine: the register of its README, the
/// register with `Arg1` and `Arg2`, and the key-value store. MIT 6.5840 adds code 3, an append that returns the old
/// value.
fn function(operation: &Value, has_key: bool, is_cas_register: bool) -> Option<Function> {
    let code = |functions: &[Function]| functions.get(usize::try_from(operation.as_int()?).ok()?).cloned();
    match operation {
        Value::Text(name) => Some(Function::named(name)),
        Value::Bool(true) => Some(Function::Read),
        Value::Bool(false) => Some(Function::Write),
        _ if is_cas_register => code(&[Function::Read, Function::Write, Function::Cas]),
        _ if has_key => code(&[Function::Get, Function::Put, Function::Append, Function::other("fetch-append")]),
        _ => None,
    }
}

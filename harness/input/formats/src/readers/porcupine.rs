//! Records in the shape of Porcupine's `Operation`: `ClientId`, `Input`, `Call`, `Output` and `Return`, with the
//! function, key and values inside `Input` and `Output`. etcd's robustness tests write their `operations.json` so.

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::syntax::SyntaxError;
use duress_core::history::{Function, Value};

use crate::record::{Field, Unused, is_no_error};

type Fields = Vec<(Field, Value, usize)>;

/// Replaces the input and output objects of a record without a function by the fields inside them.
pub(super) fn flatten(fields: &mut Fields, unused: &mut Vec<Unused>) -> Result<(), SyntaxError> {
    let has_object = fields.iter().any(|(field, value, _)| *field == Field::Value && matches!(value, Value::Map(_)));
    if !has_object || fields.iter().any(|(field, ..)| *field == Field::Function) {
        return Ok(());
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
        return Ok(());
    }
    let (mut operation, mut key, mut value, mut expected) = (Value::Nil, None, Value::Nil, None);
    let mut second = None;
    for (name, inner) in entries(input) {
        match (Field::named(&name), name.to_lowercase().as_str()) {
            (_, "arg1") => value = inner,
            (_, "arg2") => second = Some(inner),
            (Some(Field::Function | Field::Type), _) | (_, "kind") => operation = inner,
            (Some(Field::Key), _) => key = Some(inner),
            (Some(Field::Value), _) | (_, "new" | "to") => value = inner,
            (_, "old" | "from" | "expected") => expected = Some(inner),
            _ => unused.push((name.into(), inner, spot)),
        }
    }
    let unnamed =
        || SyntaxError::new(spot, format!("unknown operation code {operation}; use a name such as \"get\" or \"put\""));
    let is_cas_register = second.is_some();
    let function = function(&operation, key.is_some(), is_cas_register).ok_or_else(unnamed)?;
    let gives = takes_no_argument(&function);
    // A read with an argument shows that the numbering is not Porcupine's.
    if gives && operation.as_text().is_none() && !is_zero(&value) {
        return Err(unnamed());
    }
    match second {
        Some(to) if function == Function::Cas => expected = Some(std::mem::replace(&mut value, to)),
        Some(other) if !is_zero(&other) => unused.push(("Arg2".into(), other, spot)),
        _ => {}
    }
    let (mut result, mut is_missing) = (Value::Nil, false);
    if !matches!(output, Value::Map(_)) {
        result = output.clone();
    }
    for (name, inner) in entries(output) {
        match (Field::named(&name), name.to_lowercase().as_str()) {
            (Some(Field::Value | Field::Result), _) => result = inner,
            (_, "exists" | "found") => is_missing = inner == Value::Bool(false),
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
            _ => unused.push((name.into(), inner, output_spot)),
        }
    }
    // Go has no absent fields: the argument of a read and the result of a write are zero values.
    let (value, result) = match (&function, expected) {
        _ if gives => (Value::Nil, if is_missing { Value::Nil } else { result }),
        (Function::Cas, expected) => {
            let pair = expected.map_or(value.clone(), |expected| Value::Vector(vec![expected, value]));
            (pair.clone(), if result == Value::Bool(false) { result } else { pair })
        }
        (Function::Put | Function::Write | Function::Append | Function::Enqueue, _) => (value.clone(), value),
        _ => (value, result),
    };
    fields.extend(key.map(|key| (Field::Key, key, spot)));
    fields.push((Field::Function, function.name().into(), spot));
    fields.extend([(Field::Value, value, spot), (Field::Result, result, output_spot)]);
    Ok(())
}

/// The names and values of an object.
fn entries(object: Value) -> Vec<(String, Value)> {
    let Value::Map(entries) = object else { return Vec::new() };
    entries.into_iter().map(|(name, value)| (name.to_string().trim_matches([':', '"']).into(), value)).collect()
}

/// Whether a value is one of Go's zero values.
fn is_zero(value: &Value) -> bool {
    is_no_error(value) || *value == Value::Int(0)
}

/// A function by its name, or by its code in the models that come with Porcupine: the register of its README, the
/// register with `Arg1` and `Arg2`, and the key-value store.
fn function(operation: &Value, has_key: bool, is_cas_register: bool) -> Option<Function> {
    let code = |functions: [Function; 3]| functions.into_iter().nth(usize::try_from(operation.as_int()?).ok()?);
    match operation {
        Value::Text(name) => Some(Function::named(name)),
        Value::Bool(true) => Some(Function::Read),
        Value::Bool(false) => Some(Function::Write),
        _ if is_cas_register => code([Function::Read, Function::Write, Function::Cas]),
        _ if has_key => code([Function::Get, Function::Put, Function::Append]),
        _ => None,
    }
}

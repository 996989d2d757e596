//! Records in the shape of Porcupine's `Operation`: `ClientId`, `Input`, `Call`, `Output` and `Return`, with the
//! function, key and values inside `Input` and `Output`. etcd's robustness tests write their `operations.json` so.

use super::record::{Field, Unused, is_no_error, only_gives};
use super::{Fault, Function, Value};

type Fields = Vec<(Field, Value, usize)>;

/// Replaces the input and output objects of a record without a function by the fields inside them.
pub(super) fn flatten(fields: &mut Fields, unused: &mut Vec<Unused>) -> Result<(), Fault> {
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
    for (name, inner) in entries(input) {
        match (Field::named(&name), name.to_lowercase().as_str()) {
            (Some(Field::Function | Field::Type), _) | (_, "kind") => operation = inner,
            (Some(Field::Key), _) => key = Some(inner),
            (Some(Field::Value), _) | (_, "new" | "to") => value = inner,
            (_, "old" | "from" | "expected") => expected = Some(inner),
            _ => unused.push((name.into(), inner, spot)),
        }
    }
    let function = function(&operation, key.is_some()).ok_or_else(|| {
        Fault::new(spot, format!("the input's operation is {operation}; write its name, such as \"get\" or \"put\""))
    })?;
    let gives = only_gives(&function);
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
            (Some(Field::Type), _) if inner == Value::Bool(false) => {
                let message = format!("{name} is false, which may mean failed, unknown or not set; write a Status");
                return Err(Fault::new(output_spot, message));
            }
            (Some(Field::Type), _) if inner == Value::Bool(true) => {}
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

/// A function by its name, or by its number in Porcupine's key-value model.
fn function(operation: &Value, has_key: bool) -> Option<Function> {
    match operation {
        Value::Text(name) => Some(Function::named(name)),
        Value::Int(0) if has_key => Some(Function::Get),
        Value::Int(1) if has_key => Some(Function::Put),
        Value::Int(2) if has_key => Some(Function::Append),
        _ => None,
    }
}

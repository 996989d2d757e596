//! Extracts keys from Jepsen's `independent` tuples `[key value]`.

use duress_core::history::syntax::quote;
use duress_core::history::{Function, Moment, Operation, Outcome, Value};

use crate::Keys;
use crate::error::{ReadError, TextPosition};

/// The remedy for wrongly detected tuples.
const HINT: &str = "use --keys single if values are not [key value] tuples";

/// Moves keys out of tuples, and returns whether the values were tuples. `columns` has the start columns of each
/// operation's invocation and completion.
pub(super) fn split(operations: &mut [Operation], columns: &[(u32, u32)], keys: Keys) -> Result<bool, ReadError> {
    let independent = match keys {
        Keys::Single => false,
        Keys::Independent => !operations.is_empty(),
        Keys::Auto => carry_keys(operations),
    };
    if independent {
        operations.iter_mut().zip(columns).try_for_each(|(operation, columns)| extract_key(operation, *columns))?;
    }
    Ok(independent)
}

/// Whether all invocations carry a key. Where they might as well be plain pairs, completions decide.
fn carry_keys(operations: &[Operation]) -> bool {
    if operations.is_empty() || !operations.iter().all(carries_key) {
        return false;
    }
    let sure = |operation: &Operation| matches!(operation.op.f, Function::Read | Function::Cas | Function::Txn);
    let agrees = |operation: &Operation| match (operation.outcome, &operation.result) {
        (Outcome::Ok, Some(result)) if *result != Value::Nil => tuple(result)
            .is_some_and(|parts| tuple(&operation.op.value).is_some_and(|argument| argument[0] == parts[0])),
        _ => true,
    };
    operations.iter().any(sure) || operations.iter().all(agrees)
}

/// The parts of an independent tuple. Jepsen prints it as a vector; a tagged one is taken too.
fn tuple(value: &Value) -> Option<&[Value]> {
    let inner = match value {
        Value::Tagged(tag, inner) if tag.ends_with("tuple") => inner,
        other => other,
    };
    match inner {
        Value::Vector(parts) if parts.len() == 2 => Some(parts),
        _ => None,
    }
}

/// Whether an invocation's value can only be, or might be, an independent tuple. A transaction of
/// two micro-operations looks like one, and so does a cas, unless their parts are looked at.
fn carries_key(operation: &Operation) -> bool {
    let Some([key, value]) = tuple(&operation.op.value) else { return false };
    // A versioned register invokes reads with `[nil nil]` and writes with `[nil 3]`.
    let is_nothing =
        |value: &Value| value.is_nil() || value.as_sequence().is_some_and(|all| all.iter().all(Value::is_nil));
    if key.is_nil() {
        return false;
    }
    match operation.op.f {
        Function::Read => is_nothing(value),
        Function::Cas => value.as_sequence().is_some_and(|pair| pair.len() == 2),
        Function::Txn => key.as_sequence().is_none() && value.as_sequence().is_some(),
        Function::Transfer => false,
        _ => operation.op.key.is_none() && key.as_sequence().is_none(),
    }
}

/// Splits a tuple into key and value. A non-tuple is returned as the error.
pub(super) fn into_tuple(value: Value) -> Result<(Value, Value), Value> {
    let inner = match value {
        Value::Tagged(tag, inner) if tag.ends_with("tuple") => *inner,
        other => other,
    };
    match inner {
        Value::Vector(mut parts) if parts.len() == 2 => {
            let value = parts.pop().unwrap_or_default();
            Ok((parts.pop().unwrap_or_default(), value))
        }
        other => Err(other),
    }
}

fn extract_key(operation: &mut Operation, columns: (u32, u32)) -> Result<(), ReadError> {
    let position = |moment: Moment, column: u32| TextPosition { line: moment.line, column: column as usize };
    let invoked = position(operation.invoked, columns.0);
    let completed = position(operation.completed.unwrap_or(operation.invoked), columns.1);
    let no_tuple = |at: TextPosition, value: Value| {
        at.error(format!("{} is not a [key value] tuple; {HINT}", quote(&value.to_string())))
    };
    let (key, argument) =
        into_tuple(std::mem::take(&mut operation.op.value)).map_err(|value| no_tuple(invoked, value))?;
    match operation.result.take() {
        // A nil result need not be a tuple.
        Some(Value::Nil) => operation.result = Some(Value::Nil),
        Some(result) => {
            let (other, result) = into_tuple(result).map_err(|value| no_tuple(completed, value))?;
            if other != key {
                let message = format!("the invocation and the completion have different keys; {HINT}");
                return Err(completed.error(message));
            }
            operation.result = Some(result);
        }
        None => {}
    }
    operation.op.key = Some(key);
    operation.op.value = argument;
    Ok(())
}

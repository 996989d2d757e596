//! Queries on operations that several checkers share.

use std::collections::HashMap;

use duress_checker_api::{Initial, Run};
use duress_core::history::{KnownEffect, Operation, Value};

use crate::describe::abbreviate;
use crate::invariant::UnsupportedInput;

/// The elements that are known to have been there when the history began.
pub(crate) fn initial_elements<'i>(initial: &'i Initial, key: Option<&Value>) -> &'i [Value] {
    initial.value_for(key).and_then(Value::as_elements).unwrap_or_default()
}

/// Whether an element may have been there when the history began.
pub(crate) fn may_be_initial(initial: &Initial, key: Option<&Value>, element: &Value) -> bool {
    *initial == Initial::Any || initial_elements(initial, key).contains(element)
}

/// The result of a successful read, or `None` if it carries no information. An object that was never written may read
/// as nil.
pub(crate) fn read_result<'h>(history: &Run<'_>, read: &'h Operation) -> Option<&'h Value> {
    match read.effect(history.conventions) {
        KnownEffect::Happened(_) => read.result.as_ref(),
        _ => None,
    }
}

/// The elements that a successful read returned, treating nil as empty. `None` if the read carries no information.
pub(crate) fn elements<'h>(history: &Run<'_>, read: &'h Operation) -> Result<Option<&'h [Value]>, UnsupportedInput> {
    match read_result(history, read) {
        None => Ok(None),
        Some(Value::Nil) => Ok(Some(&[])),
        Some(other) => match other.as_elements() {
            Some(elements) => Ok(Some(elements)),
            None => Err(UnsupportedInput::new(
                read,
                format!("the read returned {}, which is not a collection", abbreviate(other)),
            )),
        },
    }
}

/// The operations of each key, as indices, keys in the order in which they first appear.
pub(crate) fn by_key<'r>(history: &'r Run<'_>) -> Vec<(Option<&'r Value>, Vec<usize>)> {
    let mut known: HashMap<Option<&Value>, usize> = HashMap::new();
    let mut keys: Vec<(Option<&Value>, Vec<usize>)> = Vec::new();
    for (at, operation) in history.operations.iter().enumerate() {
        let key = operation.op.key.as_ref();
        let index = *known.entry(key).or_insert_with(|| {
            keys.push((key, Vec::new()));
            keys.len() - 1
        });
        keys[index].1.push(at);
    }
    keys
}

/// The history index of an operation's completion, or `u64::MAX` if it never completed.
pub(crate) fn end(operation: &Operation) -> u64 {
    operation.completed.map_or(u64::MAX, |moment| moment.index)
}

/// Nanoseconds between two timestamps, if both are known. Saturates at zero.
pub(crate) fn nanos(from: Option<i64>, to: Option<i64>) -> Option<u64> {
    Some(u64::try_from(to?.saturating_sub(from?)).unwrap_or(0))
}

//! Interpretations of single operations that several checkers share.

use duress_core::history::{Function, OpRef, Operation, Value};

use crate::text;

/// The value that an operation writes: its argument, or the new value of a CAS.
#[inline]
pub fn written_value<'a>(op: impl Into<OpRef<'a>>) -> &'a Value {
    let op = op.into();
    match (op.f, op.value.as_sequence()) {
        (Function::Cas, Some([_, to])) => to,
        _ => op.value,
    }
}

/// The value that an operation observed: its result, or the expected value of a CAS.
#[inline]
pub fn observed_value(operation: &Operation) -> &Value {
    match (&operation.op.f, operation.op.value.as_sequence()) {
        (Function::Cas, Some([from, _])) => from,
        _ => operation.result.as_ref().unwrap_or(&Value::Nil),
    }
}

/// The result of a successful operation does not show that the operation took effect.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum AmbiguousResult {
    /// The result of an add.
    #[error("the result {0} is ambiguous: it may be a count, or mean that nothing was added")]
    Add(Value),
    /// The function and the result of a lock operation.
    #[error("a successful {0} returned {1}, which does not indicate whether the lock is held")]
    Lock(Function, Value),
}

/// Requires the result of an add to be a plain acknowledgement. A returned count would need checking too.
#[inline]
pub fn validate_add_result(operation: &Operation) -> Result<(), AmbiguousResult> {
    let result = operation.result.as_ref().unwrap_or(&Value::Nil);
    match result {
        Value::Nil | Value::Bool(true) | Value::Text(_) | Value::Keyword(_) => Ok(()),
        result if *result == operation.op.value => Ok(()),
        result => Err(AmbiguousResult::Add(result.clone())),
    }
}

/// The location of an operation: `line 4` or `lines 4 to 9` if imported, otherwise `c1 to n2, 1.204 s to 1.310 s`.
pub fn location(operation: &Operation) -> String {
    text::location(operation).unwrap_or_else(|| operation.location())
}

/// Returns `true` for a lock acquisition, `false` for a release and `None` otherwise.
#[inline]
pub fn acquires(function: &Function) -> Option<bool> {
    match function {
        Function::Acquire => Some(true),
        Function::Release => Some(false),
        Function::Other(name) => match name.as_str() {
            "lock" | "try-lock" | "try-acquire" | "tryLock" | "tryAcquire" | "try_lock" | "try_acquire" => Some(true),
            "unlock" => Some(false),
            _ => None,
        },
        _ => None,
    }
}

/// The fencing token in an acquisition's result: a number, or a map's `:fence` or `:token`.
pub fn token(result: &Value) -> Option<i64> {
    ["fence", "token"].into_iter().find_map(|field| result.get(field)).unwrap_or(result).as_int()
}

/// Requires the result of a successful lock operation to be an acknowledgement: nil, the echoed argument, a success
/// word or a token.
pub fn validate_lock_result(operation: &Operation) -> Result<(), AmbiguousResult> {
    let result = operation.result.as_ref().unwrap_or(&Value::Nil);
    let argument = &operation.op.value;
    let done = match result {
        Value::Nil | Value::Bool(true) => true,
        _ if result == argument => true,
        Value::Text(word) | Value::Keyword(word) => matches!(word.as_str(), "ok" | "OK" | "done"),
        // Some systems return 0 for failure.
        Value::Int(0) => false,
        _ => token(result).is_some(),
    };
    if done { Ok(()) } else { Err(AmbiguousResult::Lock(operation.op.f.clone(), result.clone())) }
}

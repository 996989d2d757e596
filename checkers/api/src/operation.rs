//! Interpretations of single operations that several checkers share.

use duress_core::history::{Function, Operation, Value};

use crate::text;

/// What an operation would leave behind: its argument, and of a cas the new value.
#[inline]
pub fn sets(operation: &Operation) -> &Value {
    match (&operation.op.f, operation.op.value.as_sequence()) {
        (Function::Cas, Some([_, to])) => to,
        _ => &operation.op.value,
    }
}

/// What an operation found: its result, and of a cas what it compared with.
#[inline]
pub fn saw(operation: &Operation) -> &Value {
    match (&operation.op.f, operation.op.value.as_sequence()) {
        (Function::Cas, Some([from, _])) => from,
        _ => operation.result.as_ref().unwrap_or(&Value::Nil),
    }
}

/// Whether the answer to an addition says no more than that it was made. A new count would have to be judged, too.
#[inline]
pub fn says_added(operation: &Operation) -> Result<(), String> {
    let result = operation.result.as_ref().unwrap_or(&Value::Nil);
    match result {
        Value::Nil | Value::Bool(true) | Value::Text(_) | Value::Keyword(_) => Ok(()),
        result if *result == operation.op.value => Ok(()),
        result => Err(format!("it gave {result}, which isn't heeded: a count, or that nothing was added")),
    }
}

/// Where an operation stands: `line 4`, `lines 4 to 9`; of a run of ours who asked whom and when,
/// `c1 to n2, 1.204 s to 1.310 s`.
pub fn lines(operation: &Operation) -> String {
    text::place(operation).unwrap_or_else(|| operation.place())
}

/// Whether an operation takes a lock, or gives it back; `None` if it is about something else.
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

/// The fencing token in what an acquire gave: a number, or that of a map's `:fence` or `:token`.
pub fn token(result: &Value) -> Option<i64> {
    ["fence", "token"].into_iter().find_map(|field| result.get(field)).unwrap_or(result).as_int()
}

/// Whether the answer to a successful operation can be that of a lock taken or given back: nothing, what was asked, a
/// name, a token. The error says that it can't.
pub fn says_done(operation: &Operation) -> Result<(), String> {
    let (result, asked) = (operation.result.as_ref().unwrap_or(&Value::Nil), &operation.op.value);
    let done = match result {
        Value::Nil | Value::Bool(true) => true,
        _ if result == asked => true,
        Value::Text(word) | Value::Keyword(word) => matches!(word.as_str(), "ok" | "OK" | "done"),
        // Some say so that it was not done.
        Value::Int(0) => false,
        _ => token(result).is_some(),
    };
    match done {
        true => Ok(()),
        false => Err(format!("a successful {} gave {result}, which says nothing of a lock", operation.op.f)),
    }
}

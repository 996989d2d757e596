//! Grow-only sets: one final read (`set-final`), every read (`set-full`), and final reads from every node ([`Set`]).

mod convergence;
pub(crate) mod final_read;
pub(crate) mod full;
#[doc(hidden)]
pub mod pages;

use duress_core::history::{Function, Operation, Value};

use crate::invariant::UnsupportedInput;

pub use self::convergence::Set;

/// Whether an operation adds an element: to a set, or to all nodes of a broadcast.
fn adds(operation: &Operation) -> Result<bool, UnsupportedInput> {
    let adds = operation.op.f == Function::Add || operation.op.f.name() == "broadcast";
    if adds && operation.result == Some(Value::Bool(false)) && operation.op.value != Value::Bool(false) {
        let reason = "the result false is ambiguous: the element was already present, or the add failed; --model set \
             assumes it was present";
        return Err(UnsupportedInput::new(operation, reason));
    }
    Ok(adds)
}

/// Explains `all` unexpected elements, of which `tried` had a failed add.
fn unexpected_reason(all: usize, tried: usize) -> &'static str {
    match tried {
        0 => "with no matching add",
        tried if tried == all => "whose add failed",
        _ => "with no successful add",
    }
}

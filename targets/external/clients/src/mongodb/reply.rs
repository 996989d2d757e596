//! Derives the outcome of an operation from a MongoDB reply.

use duress_core::history::{Op, Value};
use serde::Deserialize;
use serde_json::Value as Json;

use crate::failure::Failure;
use crate::operations::OPERATIONS;
use crate::values::{ResultShape, is_conditional};

/// `NotWritablePrimary`, `NotPrimaryNoSecondaryOk` and `NotPrimaryOrSecondary`. A primary that steps down after a write
/// reports a write concern error or an interruption instead.
const NOT_PRIMARY: [i64; 3] = [10_107, 13_435, 13_436];
const DUPLICATE_KEY: i64 = 11_000;

pub(super) fn is_not_primary(error: &Json) -> bool {
    NOT_PRIMARY.iter().any(|code| error["code"] == *code)
}

/// The error in a reply. A reply with `ok: 1` can have one too.
pub(super) fn failure(reply: &Json, is_batch: bool) -> Option<Failure> {
    let concern = reply.get("writeConcernError");
    let error = concern.or(reply.pointer("/writeErrors/0")).or((reply["ok"] != 1).then_some(reply))?;
    let name = error["codeName"].as_str().map_or_else(|| error["code"].to_string(), str::to_owned);
    let definite = concern.is_none() && !is_batch && (is_not_primary(error) || error["code"] == DUPLICATE_KEY);
    let text = error["errmsg"].as_str().unwrap_or_default();
    Some(Failure { definite, ..Failure::indeterminate(format_args!("{name}: {text}")) })
}

/// The result of `op` in a reply without errors. `pointer` is the template's `value`.
pub(super) fn result(op: &Op, shape: ResultShape, pointer: Option<&str>, reply: &Json) -> Result<Value, Failure> {
    if reply.pointer("/cursor/id").is_some_and(|id| *id != 0) {
        return Err(Failure::indeterminate("incomplete: the result has more batches; raise `batchSize`"));
    }
    match reply.get("n").or(reply.pointer("/lastErrorObject/n")).and_then(Json::as_u64) {
        Some(0) if is_conditional(op) => return Err(Failure::not_done()),
        None if is_conditional(op) => return Err(Failure::unexpected("the number of matched documents", reply)),
        Some(0) if op.is_write_only() && op.name() != "delete" && !op.is_probe() => {
            return Err(Failure::indeterminate("no-match: the update matched no document"));
        }
        _ => {}
    }
    match pointer {
        _ if shape == ResultShape::Nothing => Ok(Value::Nil),
        None if op.is_probe() || !OPERATIONS.contains(&op.name()) => Ok(Value::Nil),
        None => Err(Failure::indeterminate("no-value: the command does not declare `value`")),
        Some(pointer) => match select(reply, pointer) {
            Some(value) => shape.decode(op, &value),
            None => Err(Failure::indeterminate(format_args!("no-value: nothing at {pointer} in {reply}"))),
        },
    }
}

/// The value at `pointer`, or nil if the pointer leads into an empty batch or a null document.
fn select(reply: &Json, pointer: &str) -> Option<Value> {
    if let Some(found) = reply.pointer(pointer) {
        return Value::deserialize(found).ok();
    }
    let parent = pointer.rmatch_indices('/').find_map(|(end, _)| reply.pointer(&pointer[..end]))?;
    (parent.is_null() || parent.as_array().is_some_and(Vec::is_empty)).then_some(Value::Nil)
}

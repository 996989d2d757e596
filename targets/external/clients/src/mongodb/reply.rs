//! Extracts the evidence from a MongoDB reply.

use duress_core::history::Value;
use serde::Deserialize;
use serde_json::Value as Json;

use super::wire::Command;
use crate::failure::Failure;
use crate::outcome::{Data, Effect, Evidence};
use crate::values::ResultShape;

/// `NotWritablePrimary`, `NotPrimaryNoSecondaryOk` and `NotPrimaryOrSecondary`. A primary that steps down after a write
/// reports a write concern error or an interruption instead.
const NOT_PRIMARY: [i64; 3] = [10_107, 13_435, 13_436];
const DUPLICATE_KEY: i64 = 11_000;

pub(super) fn is_not_primary(reply: &Json) -> bool {
    error(reply).is_some_and(|error| NOT_PRIMARY.iter().any(|code| error["code"] == *code))
}

/// The document that describes a reply's first error. A reply with `ok: 1` can have one too.
fn error(reply: &Json) -> Option<&Json> {
    // `bulkWrite` counts its errors, and lists them in its cursor.
    let bulk = reply["nErrors"].as_u64().filter(|count| *count > 0).map(|_| {
        let results = reply["cursor"]["firstBatch"].as_array();
        results.into_iter().flatten().find(|result| result["ok"] != 1).unwrap_or(reply)
    });
    reply.get("writeConcernError").or(reply.pointer("/writeErrors/0")).or(bulk).or((reply["ok"] != 1).then_some(reply))
}

pub(super) fn failure(reply: &Json, is_batch: bool) -> Option<Failure> {
    let error = error(reply)?;
    let name = error["codeName"].as_str().map_or_else(|| error["code"].to_string(), str::to_owned);
    let text = error["errmsg"].as_str().map_or_else(|| error.to_string(), str::to_owned);
    let failure =
        Failure::from_server(format_args!("{name}: {text}"), is_not_primary(reply) || error["code"] == DUPLICATE_KEY);
    Some(failure.after_effects(is_batch || reply.get("writeConcernError").is_some()))
}

/// The evidence in a reply without errors. `pointer` is the template's `value`.
pub(super) fn evidence(
    command: &Command,
    shape: ResultShape,
    pointer: Option<&str>,
    reply: &Json,
) -> Result<Evidence, Failure> {
    let effect = effect(command, reply);
    if shape == ResultShape::Nothing || !command.is_acknowledged {
        return Ok(Evidence { effect, data: Data::Undeclared });
    }
    if reply.pointer("/cursor/id").is_some_and(|id| *id != 0) {
        return Err(Failure::indeterminate("incomplete: the result has more batches; raise `batchSize`"));
    }
    if reply["cursor"]["partialResultsReturned"] == true {
        return Err(Failure::indeterminate("incomplete: a shard did not reply"));
    }
    let data = match pointer.map(|pointer| (pointer, select(reply, pointer))) {
        None => Data::Undeclared,
        Some(("/n", Some(count))) => Data::Count(count),
        Some((_, Some(document @ Value::Map(_)))) => Data::Stored(document),
        Some((_, Some(value))) => Data::Value(value),
        Some((pointer, None)) => {
            return Err(Failure::indeterminate(format_args!("no-value: nothing at {pointer} in {reply}")));
        }
    };
    Ok(Evidence { effect, data })
}

fn effect(command: &Command, reply: &Json) -> Effect {
    let sum = |pointers: &[&str]| {
        pointers.iter().filter_map(|pointer| reply.pointer(pointer)?.as_u64()).reduce(u64::saturating_add)
    };
    // The counts of the plain commands, of `findAndModify` and of `bulkWrite`.
    let matched = sum(&["/n", "/lastErrorObject/n", "/nInserted", "/nMatched", "/nUpserted", "/nDeleted"]);
    let changed = sum(&["/nModified", "/nInserted", "/nUpserted", "/nDeleted"]);
    match matched {
        _ if !command.is_acknowledged => Effect::Unacknowledged,
        None => Effect::Completed,
        Some(0) => Effect::NoMatch,
        Some(count) if count < command.writes => Effect::Completed,
        Some(_) if changed == Some(0) && reply.get("upserted").is_none() => Effect::Unmodified,
        Some(_) => Effect::Applied,
    }
}

/// The value at `pointer`, or nil if the pointer leads into an empty batch or a null document.
fn select(reply: &Json, pointer: &str) -> Option<Value> {
    if let Some(found) = crate::pointers::find(reply, pointer) {
        return Value::deserialize(&*found).ok();
    }
    let parent = pointer.rmatch_indices('/').find_map(|(end, _)| reply.pointer(&pointer[..end]))?;
    (parent.is_null() || parent.as_array().is_some_and(Vec::is_empty)).then_some(Value::Nil)
}

//! Requests and responses as etcd's robustness tests serialize them (`EtcdRequest`, `MaybeEtcdResponse`).

use duress_core::history::Value;
use smol_str::SmolStr;

use crate::models::etcd::messages::{Condition, Content, Pair, Range, Request, Response, Step, StepResult};

fn required<'v>(object: &'v Value, name: &str) -> Result<&'v Value, String> {
    object
        .get(name)
        .filter(|value| !value.is_nil())
        .ok_or_else(|| format!("the field {name} of etcd's report format is missing"))
}

/// A number; Go leaves out zeros.
pub(super) fn number(object: &Value, name: &str) -> Result<i64, String> {
    object.get(name).map_or(Ok(0), |value| value.as_int().ok_or_else(|| format!("{name} is {value}, not an integer")))
}

fn text(object: &Value, name: &str) -> Result<SmolStr, String> {
    let Some(value) = object.get(name) else { return Ok(SmolStr::default()) };
    value.as_text().cloned().ok_or_else(|| format!("{name} is {value}, not a string"))
}

fn flag(object: &Value, name: &str) -> bool {
    object.get(name) == Some(&Value::Bool(true))
}

fn list<T>(object: &Value, name: &str, item: fn(&Value) -> Result<T, String>) -> Result<Vec<T>, String> {
    match object.get(name) {
        None | Some(Value::Nil) => Ok(Vec::new()),
        Some(Value::Vector(items)) => items.iter().map(item).collect(),
        Some(other) => Err(format!("{name} is {other}, not a list")),
    }
}

fn content(object: &Value) -> Result<Content, String> {
    match object.get("Value") {
        Some(Value::Text(text)) => Ok((text.clone(), 0)),
        Some(value) => Ok((text(value, "Value")?, number(value, "Hash")?)),
        None => Ok(Content::default()),
    }
}

fn range(options: &Value) -> Result<Range, String> {
    required(options, "Start")?;
    Ok(Range {
        start: text(options, "Start")?,
        end: text(options, "End")?,
        limit: usize::try_from(number(options, "Limit")?).unwrap_or(0),
        keys_only: flag(options, "KeysOnly"),
    })
}

fn condition(condition: &Value) -> Result<Condition, String> {
    let key = text(condition, "Key")?;
    Ok(match number(condition, "ExpectedVersion")? {
        0 => Condition::ModRevision(key, number(condition, "ExpectedRevision")?),
        version => Condition::Version(key, version),
    })
}

fn step(step: &Value) -> Result<Step, String> {
    match text(step, "Type")?.as_str() {
        "range-operation" => range(required(step, "Range")?).map(Step::Range),
        "put-operation" => {
            let put = required(step, "Put")?;
            Ok(Step::Put(text(put, "Key")?, content(put)?, number(put, "LeaseID")?))
        }
        "delete-operation" => text(required(step, "Delete")?, "Key").map(Step::Delete),
        other => Err(format!("the transaction step {other:?} is not supported")),
    }
}

/// The request of an `Input`. `None` for a defragmentation, which has no visible effect.
pub(super) fn request(input: &Value) -> Result<Option<Request>, String> {
    required(input, "Type")?;
    let inner = |object: &str, name: &str| number(required(input, object)?, name);
    Ok(Some(match text(input, "Type")?.as_str() {
        "range" => Request::Range(range(required(input, "Range")?)?, inner("Range", "Revision")?),
        "txn" => {
            let txn = required(input, "Txn")?;
            Request::Txn {
                conditions: list(txn, "Conditions", condition)?,
                success: list(txn, "OperationsOnSuccess", step)?,
                failure: list(txn, "OperationsOnFailure", step)?,
            }
        }
        "leaseGrant" => Request::LeaseGrant(inner("LeaseGrant", "LeaseID")?),
        "leaseRevoke" => Request::LeaseRevoke(inner("LeaseRevoke", "LeaseID")?),
        "compact" => Request::Compact(inner("Compact", "Revision")?),
        "defragment" => return Ok(None),
        other => return Err(format!("the request type {other:?} is not supported")),
    }))
}

fn pair(pair: &Value) -> Result<Pair, String> {
    Ok(Pair {
        key: text(pair, "Key")?,
        content: content(pair)?,
        mod_revision: number(pair, "ModRevision")?,
        version: Some(number(pair, "Version")?).filter(|version| *version != 0),
    })
}

fn result(result: &Value) -> Result<StepResult, String> {
    let pairs = list(result, "KVs", pair)?;
    Ok(StepResult { pairs, count: number(result, "Count")?, deleted: number(result, "Deleted")? })
}

/// The response of an `Output` without an `Error`.
pub(super) fn response(request: &Request, output: &Value) -> Result<Response, String> {
    if flag(output, "Persisted") || flag(output, "PartialResponse") {
        return Err("responses that were reconstructed from the WAL are not supported".into());
    }
    match text(output, "ClientError")?.as_str() {
        "" => {}
        error if error.contains("compacted") => return Ok(Response::Compacted),
        error if error.contains("future rev") => return Ok(Response::FutureRevision),
        error => return Err(format!("the client error {error:?} is not supported")),
    }
    let (failed, results) = match request {
        Request::Range(..) => (false, vec![result(required(output, "Range")?)?]),
        Request::Txn { .. } => {
            let txn = required(output, "Txn")?;
            (flag(txn, "Failure"), list(txn, "Results", result)?)
        }
        Request::LeaseGrant(_) | Request::LeaseRevoke(_) => (false, Vec::new()),
        Request::Compact(_) => return Ok(Response::CompactionDone),
    };
    Ok(Response::Done { revision: number(output, "Revision")?, failed, results })
}

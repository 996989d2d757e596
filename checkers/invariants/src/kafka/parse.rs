//! Reads the operations of a Kafka history.

use duress_core::history::{Operation, Outcome, Value};

use crate::invariant::UnsupportedInput;

/// A message that was sent or polled.
#[derive(Clone, Copy)]
pub(super) struct Message<'h> {
    pub(super) key: &'h Value,
    pub(super) offset: Option<i64>,
    pub(super) value: &'h Value,
    /// The position of its micro-operation in the operation.
    pub(super) micro_op: usize,
}

/// The content of one operation.
#[derive(Default)]
pub(super) struct KafkaOperation<'h> {
    pub(super) sent: Vec<Message<'h>>,
    pub(super) polled: Vec<Message<'h>>,
    /// Whether it polls, with or without a result.
    pub(super) polls: bool,
    /// Whether a poll names the offsets to start from, as those of Duress's own workload do.
    pub(super) seeks: bool,
    /// The keys of an `assign` or `subscribe`.
    pub(super) assigned: Option<&'h [Value]>,
}

/// The name and the arguments of a micro-operation.
fn micro_op(value: &Value) -> Option<(&str, &[Value])> {
    match value.as_sequence()? {
        [Value::Keyword(name) | Value::Text(name), arguments @ ..] => Some((name, arguments)),
        _ => None,
    }
}

/// Whether a value is a list of sends and polls, as opposed to an error.
fn is_transaction(value: &Value) -> bool {
    let is_step = |step| matches!(micro_op(step), Some(("send" | "poll", _)));
    value.as_sequence().is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

pub(super) fn step(operation: &Operation) -> Result<KafkaOperation<'_>, UnsupportedInput> {
    match operation.op.f.name() {
        "send" | "poll" | "txn" => transaction(operation),
        "assign" | "subscribe" => Ok(KafkaOperation {
            assigned: Some(operation.op.value.as_elements().unwrap_or_default()),
            ..KafkaOperation::default()
        }),
        "crash" | "debug-topic-partitions" => Ok(KafkaOperation::default()),
        _ => Err(UnsupportedInput::function(operation, "send, poll, txn, assign, subscribe and crash")),
    }
}

fn transaction(operation: &Operation) -> Result<KafkaOperation<'_>, UnsupportedInput> {
    let is_ok = operation.outcome == Outcome::Ok;
    // A transaction that failed or crashed may still report offsets and polled messages.
    let completion = match is_ok {
        true => operation.result.as_ref().filter(|result| !result.is_nil()),
        false => operation.result.iter().chain(&operation.error).find(|value| is_transaction(value)),
    };
    let malformed = |value: &Value| {
        let reason = format!("{value} is neither [:send key message] nor [:poll {{key [[offset message] ...]}}]");
        UnsupportedInput::new(operation, reason)
    };
    let requests = operation.op.value.as_sequence().unwrap_or_default();
    let seeks = requests.iter().any(|request| matches!(micro_op(request), Some(("poll", [Value::Map(_)]))));
    let mut step = KafkaOperation { seeks, ..KafkaOperation::default() };
    let value = completion.unwrap_or(&operation.op.value);
    for (position, micro) in value.as_sequence().ok_or_else(|| malformed(value))?.iter().enumerate() {
        let message = |key, (offset, value)| Message { key, offset, value, micro_op: position };
        match micro_op(micro) {
            Some(("send", [key, value])) => {
                step.sent.push(message(key, completion.and_then(|_| entry(value)).unwrap_or((None, value))));
            }
            Some(("poll", [] | [Value::Nil])) if is_ok => {
                return Err(UnsupportedInput::new(operation, "the poll has no result: found {}"));
            }
            Some(("poll", [] | [Value::Nil])) => {}
            Some(("poll", [Value::Map(_)])) if !is_ok && (completion.is_none() || seeks) => {}
            Some(("poll", [Value::Map(keys)])) => {
                step.polls = true;
                for (key, entries) in keys {
                    for pair in entries.as_sequence().ok_or_else(|| malformed(micro))? {
                        step.polled.push(message(key, entry(pair).ok_or_else(|| malformed(micro))?));
                    }
                }
            }
            _ => return Err(malformed(micro)),
        }
    }
    Ok(step)
}

/// `[offset message]`, where the offset may be `nil`.
fn entry(pair: &Value) -> Option<(Option<i64>, &Value)> {
    match pair.as_sequence()? {
        [offset @ (Value::Int(_) | Value::Nil), message] => Some((offset.as_int(), message)),
        _ => None,
    }
}

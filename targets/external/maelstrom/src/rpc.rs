//! Translates operations to the requests of Maelstrom's workloads, and replies to outcomes.

use std::collections::HashSet;

use duress_clients::ClientReply;
use duress_core::history::{Function, Op, Value};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use smol_str::format_smolstr;

use crate::message;
use crate::schema::{self, Shape};

/// Stands for "no value" in a compare-and-set. Maelstrom only sends integers, and workloads never write this one.
const NEVER_WRITTEN: i64 = 0;

/// The Maelstrom workload that a node implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MaelstromWorkload {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    /// `g-counter` and `pn-counter`, which have the same messages.
    Counter,
    Kafka,
    LinKv,
    ListAppend,
    RwRegister,
}

impl MaelstromWorkload {
    pub(crate) fn named(name: &str) -> MaelstromWorkload {
        match name {
            "echo" => MaelstromWorkload::Echo,
            "unique-ids" => MaelstromWorkload::UniqueIds,
            "broadcast" => MaelstromWorkload::Broadcast,
            "g-set" => MaelstromWorkload::GSet,
            "g-counter" | "pn-counter" => MaelstromWorkload::Counter,
            "kafka" => MaelstromWorkload::Kafka,
            "txn-list-append" => MaelstromWorkload::ListAppend,
            "txn-rw-register" => MaelstromWorkload::RwRegister,
            _ => MaelstromWorkload::LinKv,
        }
    }

    /// The operations that the node supports. Readiness probes carry the name of the first.
    pub(crate) fn functions(self) -> &'static [&'static str] {
        match self {
            MaelstromWorkload::Echo => &["echo"],
            MaelstromWorkload::UniqueIds => &["generate"],
            MaelstromWorkload::Broadcast | MaelstromWorkload::GSet | MaelstromWorkload::Counter => &["read", "add"],
            MaelstromWorkload::Kafka => &["assign", "send", "poll"],
            MaelstromWorkload::LinKv => &["write", "read", "cas"],
            MaelstromWorkload::ListAppend | MaelstromWorkload::RwRegister => &["txn"],
        }
    }

    /// Whether Maelstrom waits for recovery and then reads the final state.
    pub(crate) fn has_final_reads(self) -> bool {
        matches!(
            self,
            MaelstromWorkload::Broadcast
                | MaelstromWorkload::GSet
                | MaelstromWorkload::Counter
                | MaelstromWorkload::Kafka
        )
    }

    /// The request body for an operation, or `None` if the workload has no such operation.
    pub(crate) fn request(self, op: &Op) -> Option<Json> {
        let value = serde_json::to_value(&op.value).ok()?;
        let key = || op.key_text().map(|key| key_number(key));
        Some(match (self, op.name()) {
            (MaelstromWorkload::Echo, "echo") => json!({"type": "echo", "echo": value}),
            (MaelstromWorkload::UniqueIds, "generate") => json!({"type": "generate"}),
            (MaelstromWorkload::Broadcast | MaelstromWorkload::GSet | MaelstromWorkload::Counter, "read") => {
                json!({"type": "read"})
            }
            (MaelstromWorkload::Broadcast, "add") => json!({"type": "broadcast", "message": value}),
            (MaelstromWorkload::GSet, "add") => json!({"type": "add", "element": value}),
            (MaelstromWorkload::Counter, "add") => json!({"type": "add", "delta": value}),
            (MaelstromWorkload::Kafka, _) => kafka_request(op)?,
            (MaelstromWorkload::LinKv, "read") => json!({"type": "read", "key": key()?}),
            (MaelstromWorkload::LinKv, "write") => json!({"type": "write", "key": key()?, "value": value}),
            (MaelstromWorkload::LinKv, "cas") => {
                let from = if value.get(0)?.is_null() { &json!(NEVER_WRITTEN) } else { &value[0] };
                json!({"type": "cas", "key": key()?, "from": from, "to": value.get(1)?})
            }
            (MaelstromWorkload::ListAppend | MaelstromWorkload::RwRegister, "txn") => {
                json!({"type": "txn", "txn": value})
            }
            _ => return None,
        })
    }

    /// The field that carries the result of a request of this type, if it has one.
    fn result_field(self, request: &str) -> Option<(&'static str, Shape)> {
        Some(match (self, request) {
            (_, "echo") => ("echo", Shape::Any),
            (_, "generate") => ("id", Shape::Any),
            (MaelstromWorkload::Broadcast, "read") => ("messages", Shape::Array),
            (MaelstromWorkload::GSet, "read") => ("value", Shape::Array),
            (MaelstromWorkload::Counter, "read") => ("value", Shape::Integer),
            (_, "read") => ("value", Shape::Any),
            (_, "txn") => ("txn", Shape::Array),
            (_, "send") => ("offset", Shape::Integer),
            (_, "poll") => ("msgs", Shape::Logs),
            (_, "list_committed_offsets") => ("offsets", Shape::Offsets),
            _ => return None,
        })
    }

    /// The result in the `reply` to `request`, which was sent for `op`.
    ///
    /// # Errors
    /// The outcome of the operation, if the reply is an error or is malformed.
    pub(crate) fn result(self, op: &Op, request: &Json, reply: &Json, strict: bool) -> Result<Value, ClientReply> {
        if reply["type"] == "error" {
            return match reply["code"].as_i64() {
                Some(20) if self == MaelstromWorkload::LinKv && op.f == Function::Read => Ok(Value::Nil),
                // The codes that Maelstrom's errors.edn marks as definite.
                Some(code @ (1 | 10 | 11 | 12 | 14 | 20 | 21 | 22 | 30)) => {
                    Err(ClientReply::failed(format_smolstr!("error-{code}")))
                }
                Some(code) => Err(ClientReply::unknown(format_smolstr!("error-{code}"))),
                None => Err(ClientReply::unknown("error-without-code")),
            };
        }
        // The `maelstrom-protocol` checker looks for this prefix.
        let malformed = |problem| ClientReply::unknown(format_smolstr!("malformed-reply: {problem}"));
        self.parse(op, request, reply, strict).map_err(malformed)
    }

    fn parse(self, op: &Op, request: &Json, reply: &Json, strict: bool) -> Result<Value, String> {
        let kind = request["type"].as_str().unwrap_or_default();
        let field = self.result_field(kind);
        schema::check(kind, field.as_slice(), reply, strict)?;
        if kind == "cas" && op.value.as_sequence().and_then(<[Value]>::first) == Some(&Value::Nil) {
            return Err(format!("`cas_ok` for `from: {NEVER_WRITTEN}`, a value that was never written"));
        }
        let Some((name, _)) = field else { return Ok(Value::Nil) };
        let found = &reply[name];
        let result = match (self, kind) {
            // Maelstrom reads the array as a set, so duplicates are not an anomaly.
            (MaelstromWorkload::Broadcast | MaelstromWorkload::GSet, _) => {
                let mut seen = HashSet::new();
                found.as_array().into_iter().flatten().filter(|element| seen.insert(*element)).cloned().collect()
            }
            // In a history, nil would mean that there is no result to check.
            (MaelstromWorkload::Echo | MaelstromWorkload::UniqueIds, _) if found.is_null() => json!({name: null}),
            (_, "txn") => {
                schema::check_txn(&request["txn"], found, self == MaelstromWorkload::ListAppend)?;
                found.clone()
            }
            (_, "send") => {
                let key = serde_json::to_value(kafka_argument(op, 1)).unwrap_or_default();
                json!([["send", key, [found, request["msg"]]]])
            }
            (_, "poll") => {
                let log = |log: &Json| if log.is_null() { json!([]) } else { log.clone() };
                json!([["poll", map_values(found, log)]])
            }
            // The workload resumes after the offset returned here. Nodes often report 0 when nothing was committed, so
            // resume at the committed offset itself.
            (_, "list_committed_offsets") => map_values(found, |at| json!(at.as_i64().unwrap_or(0).max(0) - 1)),
            _ => found.clone(),
        };
        serde_json::from_value(result).map_err(|_| format!("`{name}` in `{kind}_ok` cannot be stored in a history"))
    }
}

fn map_values(object: &Json, convert: impl Fn(&Json) -> Json) -> Json {
    message::object(object.as_object().into_iter().flatten().map(|(key, value)| (key.clone(), convert(value)))).into()
}

/// An element of the single micro-operation of a `send` or `poll`.
fn kafka_argument(op: &Op, index: usize) -> Option<&Value> {
    op.value.as_sequence()?.first()?.as_sequence()?.get(index)
}

/// Maelstrom's log keys are strings.
fn kafka_request(op: &Op) -> Option<Json> {
    Some(match op.name() {
        "assign" => {
            let keys: Vec<String> = op.value.as_sequence()?.iter().map(ToString::to_string).collect();
            json!({"type": "list_committed_offsets", "keys": keys})
        }
        "send" => json!({"type": "send", "key": kafka_argument(op, 1)?.to_string(), "msg": kafka_argument(op, 2)?}),
        "poll" => json!({"type": "poll", "offsets": kafka_argument(op, 1)?}),
        _ => return None,
    })
}

/// The request that commits the offsets in a `poll_ok`, if it has any. It is part of the same operation.
pub(crate) fn commit_request(reply: &Json) -> Option<Json> {
    let highest = |(key, log): (&String, &Json)| {
        Some((key.clone(), log.as_array()?.iter().filter_map(|entry| entry[0].as_i64()).max()?.into()))
    };
    let logs = reply["msgs"].as_object().filter(|_| reply["type"] == "poll_ok")?;
    let offsets = message::object(logs.iter().filter_map(highest));
    (!offsets.is_empty()).then(|| json!({"type": "commit_offsets", "offsets": offsets}))
}

/// Maelstrom's `lin-kv` keys are integers: the digits of ours.
fn key_number(key: &str) -> u64 {
    key.chars().filter(char::is_ascii_digit).collect::<String>().parse().unwrap_or(0)
}

#[cfg(test)]
mod tests;

//! The JSON of `POST /rpc`, and its translation to and from history operations.
//!
//! This format is released. It is separate from the bundled service's own types, so that those can change.

use std::time::Duration;

use duress_core::history::{Function, Value};
use duress_target_api::NodeId;
use duress_target_api::client::Disposition;
use serde::{Deserialize, Serialize};

/// One request. A retry carries the same `client` and `sequence`, and is applied once.
#[derive(Deserialize)]
pub(super) struct Request {
    pub(super) client: u64,
    pub(super) sequence: u64,
    pub(super) op: Op,
}

#[derive(Deserialize)]
pub(super) enum Op {
    Read { key: String },
    Write { key: String, value: String },
    Cas { key: String, from: Option<String>, to: String },
    Scan { prefix: String },
    Acquire { lock: String, lease: Duration },
    Renew { lock: String, token: u64, lease: Duration },
    Release { lock: String, token: u64 },
}

#[derive(Serialize)]
pub(super) struct Response {
    pub(super) node: NodeId,
    pub(super) term: u64,
    pub(super) result: Result<Reply, Refusal>,
}

#[derive(Serialize)]
pub(super) enum Reply {
    Value(Option<String>),
    Entries(Vec<(String, String)>),
    Done,
    Granted(u64),
}

/// Why an operation did not succeed. All but `Unknown` are definite.
#[derive(PartialEq, Serialize)]
pub(super) enum Refusal {
    NotLeader { leader: Option<NodeId> },
    Unavailable,
    CasMismatch { actual: Option<String> },
    LockHeld,
    NotHolder,
    NotSupported,
    Superseded,
    Unknown,
}

impl Op {
    pub(super) fn to_history(&self) -> duress_core::history::Op {
        let text = |text: &String| Value::from(text.as_str());
        // Rounded up: a lease must not end earlier than its holder expects.
        let lease_ms = |lease: &Duration| {
            let millis = u64::try_from(lease.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
            (Value::keyword("lease-ms"), Value::from(millis))
        };
        let (function, key, value) = match self {
            Op::Read { key } => ("read", key, Value::Nil),
            Op::Write { key, value } => ("write", key, text(value)),
            Op::Cas { key, from, to } => {
                ("cas", key, Value::Vector(vec![from.as_ref().map_or(Value::Nil, text), text(to)]))
            }
            Op::Scan { prefix } => ("scan", prefix, Value::Nil),
            Op::Acquire { lock, lease } => ("acquire", lock, Value::Map(vec![lease_ms(lease)])),
            Op::Renew { lock, token, lease } => {
                ("renew", lock, Value::Map(vec![lease_ms(lease), (Value::keyword("token"), Value::from(*token))]))
            }
            Op::Release { lock, token } => ("release", lock, Value::from(*token)),
        };
        duress_core::history::Op::on(Function::named(function), text(key), value)
    }

    /// A machine's reply to this operation, in the wire format.
    pub(super) fn result(&self, reply: &duress_target_api::Reply) -> Result<Reply, Refusal> {
        let result = &reply.result;
        match (reply.disposition, reply.error.as_deref().unwrap_or_default()) {
            (Disposition::Ok, _) => self.success(result).ok_or(Refusal::Unknown),
            (Disposition::Redirect(leader), _) => Err(Refusal::NotLeader { leader: Some(leader) }),
            (Disposition::Retry, "not-leader") => Err(Refusal::NotLeader { leader: None }),
            (Disposition::Unknown, "superseded") => Err(Refusal::Superseded),
            (Disposition::Unknown, _) => Err(Refusal::Unknown),
            (Disposition::Fail, "cas-mismatch") => Err(Refusal::CasMismatch { actual: string(result) }),
            (Disposition::Fail, "lock-held") => Err(Refusal::LockHeld),
            (Disposition::Fail, "not-holder") => Err(Refusal::NotHolder),
            (Disposition::Fail, "not-supported" | "wrong-type") => Err(Refusal::NotSupported),
            // The format has no name for other definite failures.
            (Disposition::Fail | Disposition::Retry, _) => Err(Refusal::Unavailable),
        }
    }

    /// `None` if the result does not have the shape that this operation returns.
    fn success(&self, result: &Value) -> Option<Reply> {
        Some(match (self, result) {
            (Op::Read { .. }, _) => Reply::Value(string(result)),
            (Op::Scan { .. }, Value::Map(entries)) => {
                let entries = entries.iter().map(|(key, value)| string(key).zip(string(value)));
                Reply::Entries(entries.collect::<Option<_>>()?)
            }
            (Op::Scan { .. }, _) => return None,
            (Op::Acquire { .. }, _) => Reply::Granted(result.as_u64()?),
            _ => Reply::Done,
        })
    }
}

/// A stored value as a string; `None` for an unset key.
fn string(value: &Value) -> Option<String> {
    match value {
        Value::Nil => None,
        Value::Text(text) => Some(text.to_string()),
        other => Some(other.to_string()),
    }
}

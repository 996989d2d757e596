//! Converts history operations to service requests, and service responses to replies, for all modes.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::client::Answer;
use duress_target_api::{MembershipChange, ModelHints, Protocol, Reply, RequestOrigin};
use smol_str::{SmolStr, ToSmolStr, format_smolstr};

use super::{KvTarget, model_hints};
use crate::api::{self, ClientId, Held, Refusal, Request, Response, Step, Token};
use crate::config::Config;
use crate::store::Membership;
use crate::{paxos, primary_backup, quorum};

/// The key prefix for elements of the unnamed set. A named set uses its own key as the prefix.
const SET: &str = "set";
/// The values that mark a set element as present or removed.
const PRESENT: &str = "1";
const REMOVED: &str = "0";
/// The counter key used to generate ids.
const IDS: &str = "ids";

/// The key of an element of a set.
fn element(set: &str, element: &Value) -> Option<SmolStr> {
    Some(format_smolstr!("{set}/{}", text(element)?))
}

/// Converts a history operation to a service operation, or returns `None` if it is unsupported.
fn service_op(op: &Op) -> Option<api::Op> {
    let Some(key) = op.key_text() else { return op.key.is_none().then(|| keyless_service_op(op)).flatten() };
    let number = |name| op.value.get(name).and_then(Value::as_u64);
    let lease = || number("lease-ms").map(Duration::from_millis);
    let token = || number("token").map(Token);
    let key = key.clone();
    let step = |key, step| Some(api::Op::Txn { steps: vec![(key, step)] });
    Some(match (op.name(), op.value.as_sequence()) {
        ("read", _) => api::Op::Read { key },
        ("scan", _) => api::Op::Scan { prefix: key },
        ("write", _) if op.value.is_nil() => api::Op::Write { key, value: api::TOMBSTONE.into() },
        ("delete", _) => api::Op::Write { key, value: api::TOMBSTONE.into() },
        ("write", _) => api::Op::Write { key, value: text(&op.value)? },
        ("cas", Some([from, to])) => api::Op::Cas { key, from: text(from), to: text(to)? },
        ("acquire", _) => api::Op::Acquire { lock: key, lease: lease()? },
        ("renew", _) => api::Op::Renew { lock: key, token: token()?, lease: lease()? },
        ("release", _) => api::Op::Release { lock: key, token: Token(op.value.as_u64()?) },
        ("add", _) => api::Op::Write { key: element(&key, &op.value)?, value: PRESENT.into() },
        ("remove", _) => api::Op::Write { key: element(&key, &op.value)?, value: REMOVED.into() },
        ("contains", _) => api::Op::Read { key: element(&key, &op.value)? },
        ("increment", _) => return step(key, Step::Add(op.value.as_int()?)),
        ("enqueue" | "append", _) => return step(key, Step::Append(text(&op.value)?)),
        ("dequeue", _) => return step(key, Step::Take),
        _ => return None,
    })
}

/// Converts a history operation that has no key.
fn keyless_service_op(op: &Op) -> Option<api::Op> {
    let steps = match (&op.f, op.value.as_sequence()) {
        (Function::Add, _) => {
            let element = element(SET, &Value::Int(op.value.as_int()?))?;
            return Some(api::Op::Write { key: element, value: PRESENT.into() });
        }
        (Function::Read, None) => return Some(api::Op::Scan { prefix: format_smolstr!("{SET}/") }),
        (Function::Read, Some(accounts)) => {
            accounts.iter().map(|account| Some((text(account)?, Step::Read))).collect::<Option<_>>()?
        }
        (Function::Transfer, _) => {
            let amount = op.value.get("amount")?.as_int()?;
            let account = |which| text(op.value.get(which)?);
            vec![(account("from")?, Step::Add(amount.checked_neg()?)), (account("to")?, Step::Add(amount))]
        }
        (Function::Generate, _) => vec![(IDS.into(), Step::Add(1))],
        (Function::Txn, Some(steps)) => steps.iter().map(micro_op).collect::<Option<_>>()?,
        _ => return None,
    };
    Some(api::Op::Txn { steps })
}

/// A micro-operation of a transaction: `[:r k nil]`, `[:w k v]`, `[:append k v]`.
fn micro_op(step: &Value) -> Option<(SmolStr, Step)> {
    let [Value::Keyword(function), key, value] = step.as_sequence()? else { return None };
    let step = match function.as_str() {
        "r" => Step::Read,
        "w" => Step::Write(text(value)?),
        "append" => Step::Append(text(value)?),
        _ => return None,
    };
    Some((text(key)?, step))
}

/// Converts a successful reply to a history value, or returns `None` if it does not match `op`.
fn result(reply: &api::Reply, op: &Op) -> Option<Value> {
    Some(match (reply, &op.f, &op.key) {
        (api::Reply::Value(stored), Function::Read, Some(_))
        | (api::Reply::Value(stored), Function::Other(_), None) => value(stored.as_ref()),
        (api::Reply::Value(stored), Function::Other(_), Some(_)) => {
            Value::Bool(stored.as_ref().is_some_and(|stored| stored == PRESENT))
        }
        (api::Reply::Entries(entries), Function::Read, None) => {
            let present = entries.iter().filter(|(_, value)| value == PRESENT);
            let element = |(key, _): &(SmolStr, SmolStr)| {
                Some(Value::Int(key.strip_prefix(SET)?.strip_prefix('/')?.parse().ok()?))
            };
            Value::Vector(present.map(element).collect::<Option<_>>()?)
        }
        (api::Reply::Entries(entries), Function::Other(_), Some(_)) => {
            let entry = |(key, stored): &(SmolStr, SmolStr)| (Value::Text(key.clone()), value(Some(stored)));
            Value::map(entries.iter().map(entry).collect()).ok()?
        }
        (api::Reply::Granted(token), Function::Acquire, _) => token.0.into(),
        (api::Reply::Held(results), ..) => transaction_result(results, op)?,
        (api::Reply::Done, f, _) if !f.is_read() && *f != Function::Acquire => Value::Nil,
        _ => return None,
    })
}

/// Converts the step results of a transaction to the result of `op`.
fn transaction_result(results: &[Held], op: &Op) -> Option<Value> {
    Some(match (&op.f, results, op.value.as_sequence()) {
        // A log.
        (Function::Read, [one], None) => held(one),
        // Bank accounts. An unset account has a balance of zero.
        (Function::Read, _, Some(accounts)) if accounts.len() == results.len() => {
            let balance = |one: &Held| if *one == Held::Nothing { Value::Int(0) } else { held(one) };
            Value::map(accounts.iter().cloned().zip(results.iter().map(balance)).collect()).ok()?
        }
        (Function::Txn, _, Some(steps)) if steps.len() == results.len() => {
            let step = |(step, results): (&Value, &Held)| match step.as_sequence() {
                Some([function @ Value::Keyword(name), key, _]) if name == "r" => {
                    Value::Vector(vec![function.clone(), key.clone(), held(results)])
                }
                _ => step.clone(),
            };
            Value::Vector(steps.iter().zip(results).map(step).collect())
        }
        (Function::Append, [index], _) => Value::Vector(vec![held(index), op.value.clone()]),
        (Function::Dequeue | Function::Generate, [one], _) => held(one),
        (Function::Enqueue | Function::Transfer | Function::Other(_), ..) => Value::Nil,
        _ => return None,
    })
}

fn held(held: &Held) -> Value {
    match held {
        Held::Nothing => Value::Nil,
        Held::Text(text) => value(Some(text)),
        Held::List(list) => Value::Vector(list.iter().map(|text| value(Some(text))).collect()),
    }
}

/// A value as the service stores it; an unset key has none.
fn text(value: &Value) -> Option<SmolStr> {
    match value {
        Value::Nil => None,
        Value::Text(text) if text == api::TOMBSTONE => None,
        Value::Text(text) => Some(text.clone()),
        other => Some(other.to_smolstr()),
    }
}

/// The inverse of [`text`]. Only the canonical spelling of an integer is a number, so `007` and `+7` stay text.
fn value(stored: Option<&SmolStr>) -> Value {
    let Some(text) = stored.filter(|text| *text != api::TOMBSTONE) else { return Value::Nil };
    let is_canonical = text == "0" || !(text.starts_with(['+', '0']) || text.starts_with("-0"));
    text.parse().ok().filter(|_| is_canonical).map_or_else(|| Value::Text(text.clone()), Value::Int)
}

fn request(RequestOrigin { client, sequence }: RequestOrigin, op: &Op) -> Option<Request> {
    if let Some(op) = service_op(op) {
        return Some(Request { client: ClientId(client), sequence, op });
    }
    // The changes of one node form a session of their own, so that any client can repeat one.
    let change = MembershipChange::from_op(op)?;
    let client = ClientId(u64::MAX - u64::from(change.node.0));
    let sequence = Membership::version(change).into();
    Some(Request { client, sequence, op: api::Op::Reconfigure(change) })
}

fn reply(op: &Op, response: &Response) -> Reply {
    let reply = match &response.result {
        Ok(reply) => match result(reply, op) {
            Some(result) => Reply::ok(result),
            None => Reply::wrong(),
        },
        Err(refusal) => {
            let refused = Reply::refused(response.disposition(), SmolStr::new_static(refusal.name()));
            match refusal {
                Refusal::CasMismatch { actual } => Reply { result: value(actual.as_ref()), ..refused },
                _ => refused,
            }
        }
    };
    reply.by(response.node, response.term)
}

macro_rules! protocol {
    ($machine:ty, $target:expr, $mode:path, $hints:path) => {
        impl Protocol for $machine {
            fn target() -> &'static dyn Target {
                &$target
            }

            fn config(options: &Opts, seed: u64) -> Self::Config {
                match $target.config(options, Seed(seed)) {
                    $mode(config) => config,
                    other => unreachable!("{} is configured for a different mode", other.mode()),
                }
            }

            fn request(origin: RequestOrigin, op: &Op) -> Option<Request> {
                request(origin, op)
            }

            fn reply(op: &Op, response: &Response) -> Reply {
                reply(op, response)
            }

            fn explored() -> ModelHints<Self> {
                $hints()
            }
        }
    };
}

protocol!(paxos::Paxos, super::Paxos, Config::Paxos, model_hints::paxos::hints);
protocol!(quorum::Quorum, super::Quorum, Config::Quorum, model_hints::quorum::hints);
protocol!(
    primary_backup::PrimaryBackup,
    super::PrimaryBackup,
    Config::PrimaryBackup,
    model_hints::primary_backup::hints
);

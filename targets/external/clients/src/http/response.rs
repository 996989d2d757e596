//! Derives the outcome of an operation from an HTTP response.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{OptionError, Opts};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::failure::Failure;
use crate::operations::OPERATIONS;
use crate::pointers::Invalid;
use crate::values::{ResultShape, boolean};

/// In place of a JSON pointer, the whole body.
const BODY: &str = "body";
const NO_CONTENT: u16 = 204;

/// The scenario's rules for interpreting a response.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ResponseRules {
    /// The location of the result: a JSON pointer, or `body`.
    pub(super) value: Option<String>,
    pub(super) base64: bool,
    /// The statuses that mean that there is no value.
    pub(super) absent: Vec<u16>,
    /// Whether an unresolved JSON pointer also means that there is no value.
    pub(super) missing: bool,
    /// The statuses that mean that the operation had no effect.
    pub(super) fails: Vec<u16>,
    /// The location of a flag that says whether the operation was applied.
    pub(super) done: Option<String>,
}

impl ResponseRules {
    /// Validates the options.
    pub(super) fn parse(options: &Opts, invalid: Invalid<'_>) -> Result<ResponseRules, OptionError> {
        let location = |name| match options.maybe_text(name) {
            Some(text) if text != BODY && !text.starts_with('/') => {
                Err(invalid(name, format!("{text:?} is not a JSON pointer"))
                    .suggest("write it like `/node/value`, or `body`"))
            }
            text => Ok(text.map(ToString::to_string)),
        };
        let status = |name: &str, word: &str| {
            let number = word.parse().ok().filter(|status| (100..600).contains(status));
            number.ok_or_else(|| invalid(name, format!("{word:?} is not an HTTP status")).suggest("write it like 404"))
        };
        let absent = options.words("absent");
        let statuses = absent.iter().filter(|word| *word != "missing").map(|word| status("absent", word));
        Ok(ResponseRules {
            value: location("value")?,
            base64: options.choice("as") == "base64",
            absent: if absent.is_empty() { vec![404] } else { statuses.collect::<Result<_, _>>()? },
            missing: absent.iter().any(|word| word == "missing"),
            fails: options.words("fails").iter().map(|word| status("fails", word)).collect::<Result<_, _>>()?,
            done: location("done")?,
        })
    }

    /// The result of `op`, given the response's status and body.
    pub(super) fn interpret(&self, op: &Op, shape: ResultShape, status: u16, body: &str) -> Result<Value, Failure> {
        let message =
            || if body.trim().is_empty() { format!("status-{status}") } else { format!("status-{status}: {body}") };
        if self.fails.contains(&status) {
            return Err(Failure::definite(message()));
        }
        let may_be_absent =
            shape != ResultShape::Nothing && !matches!(op.f, Function::Acquire | Function::Generate | Function::Txn);
        if may_be_absent && self.absent.contains(&status) && (self.value.is_some() || shape == ResultShape::Boolean) {
            return shape.decode(op, &Value::Nil);
        }
        if !(200..300).contains(&status) {
            return Err(Failure::indeterminate(message()));
        }
        if let Some(location) = &self.done {
            check_done(location, body)?;
        }
        let reply = match (self.value.as_deref(), shape) {
            (_, ResultShape::Nothing) => return Ok(Value::Nil),
            (None, ResultShape::Boolean) => return Ok(true.into()),
            (None, _) if op.is_probe() || op.is_write_only() || op.name() == "assign" => return Ok(Value::Nil),
            (None, _) if !OPERATIONS.contains(&op.name()) => return Ok(Value::Nil),
            (None, _) => return Err(Failure::indeterminate("no-value: the request does not declare `value`")),
            (Some(BODY), _) if status == NO_CONTENT && op.f == Function::Dequeue => Json::Null,
            (Some(BODY), _) => body.into(),
            (Some(pointer), _) => match parse(body)?.pointer_mut(pointer) {
                Some(found) => found.take(),
                None if self.missing && may_be_absent && !reports_error(body) => Json::Null,
                None => return Err(Failure::indeterminate(format_args!("no-value: nothing at {pointer} in {body}"))),
            },
        };
        let reply = Value::deserialize(&reply).map_err(|e| Failure::indeterminate(format_args!("no-value: {e}")))?;
        shape.decode(op, &if self.base64 { from_base64(reply)? } else { reply })
    }
}

fn parse(body: &str) -> Result<Json, Failure> {
    serde_json::from_str(body).map_err(|_| Failure::indeterminate(format_args!("not-json: {body}")))
}

fn check_done(location: &str, body: &str) -> Result<(), Failure> {
    let flag = match location {
        BODY => boolean(&body.into()),
        pointer => match parse(body)?.pointer(pointer) {
            Some(flag) => Value::deserialize(flag).ok().and_then(|flag| boolean(&flag)),
            // JSON that is generated from Protocol Buffers, such as etcd's, omits false.
            None => (!reports_error(body)).then_some(false),
        },
    };
    match flag {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::not_done()),
        None => Err(Failure::unexpected(&format!("true or false at {location}"), body)),
    }
}

/// Some servers report an error with status 200. A field that is missing from such a body proves nothing.
pub(super) fn reports_error(body: &str) -> bool {
    let json: Json = serde_json::from_str(body).unwrap_or_default();
    let is_empty = |error: &Json| error.is_null() || error == false || error == "" || *error == Json::Array(Vec::new());
    ["error", "errors"].iter().any(|name| !is_empty(&json[name]))
}

pub(super) fn from_base64(reply: Value) -> Result<Value, Failure> {
    match reply {
        Value::Text(text) => {
            let decoded = STANDARD.decode(text.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
            decoded
                .map(|text| text.as_str().into())
                .ok_or_else(|| Failure::indeterminate(format_args!("not-base64: {text}")))
        }
        Value::Vector(items) => items.into_iter().map(from_base64).collect::<Result<_, _>>().map(Value::Vector),
        other => Ok(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_servers::json;

    #[test]
    fn only_declared_failures_are_definite() {
        let rules = |value: Option<&str>, done: Option<&str>| ResponseRules {
            value: value.map(Into::into),
            done: done.map(Into::into),
            absent: vec![404],
            fails: vec![409],
            ..ResponseRules::default()
        };
        let op = |name: &str| Op::on(Function::named(name), "k", 1);
        let (read, whole, bare) = (rules(Some("/n/0/v"), None), rules(Some(BODY), Some(BODY)), rules(None, None));
        let (etcd, flagged) =
            (ResponseRules { missing: true, base64: true, ..read.clone() }, rules(None, Some("/done")));
        let (fail, info) = (Err(true), Err(false));
        for (name, rules, status, body, expected) in [
            ("read", &read, 200, r#"{"n": [{"v": 3}]}"#, Ok("3")),
            ("read", &read, 200, r#"{"n": [{"v": "3"}]}"#, Ok("3")),
            ("read", &read, 200, r#"{"n": [{"v": "007"}]}"#, Ok(r#""007""#)),
            ("read", &read, 200, r#"{"n": [{"v": null}]}"#, Ok("null")),
            ("read", &read, 200, r#"{"n": []}"#, info),
            ("read", &read, 200, "oops", info),
            ("read", &read, 404, "", Ok("null")),
            ("read", &read, 500, "", info),
            ("read", &bare, 200, "3", info),
            ("read", &etcd, 200, r#"{"n": [{"v": "Nw=="}]}"#, Ok("7")),
            ("read", &etcd, 200, "{}", Ok("null")),
            ("read", &etcd, 200, r#"{"error": "no leader"}"#, info),
            ("cas", &flagged, 200, r#"{"done": true}"#, Ok("null")),
            ("cas", &flagged, 200, r#"{"done": 1}"#, Ok("null")),
            ("cas", &flagged, 200, "{}", fail),
            ("cas", &flagged, 200, r#"{"done": "pending"}"#, info),
            ("cas", &flagged, 200, r#"{"error": "timeout"}"#, info),
            ("cas", &whole, 200, "true\n", Ok("null")),
            ("cas", &whole, 200, "false", fail),
            ("cas", &whole, 404, "", info),
            ("write", &bare, 409, "", fail),
            ("write", &bare, 503, "", info),
            ("contains", &bare, 200, "", Ok("true")),
            ("contains", &bare, 404, "", Ok("false")),
        ] {
            let result = rules.interpret(&op(name), ResultShape::for_op(&op(name), "register"), status, body);
            assert_eq!(result.map_err(|failure| failure.definite), expected.map(json), "{name} {status} {body}");
        }
    }
}

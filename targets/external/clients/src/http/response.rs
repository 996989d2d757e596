//! Extracts the evidence from an HTTP response.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use duress_core::history::syntax::from_exact_json;
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{OptionError, Opts};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::failure::Failure;
use crate::json_errors::errors;
use crate::outcome::{Data, Effect, Evidence};
use crate::pointers::{Invalid, find, pointer, split_at_wildcard};
use crate::values::{ResultShape, boolean};

/// In place of a JSON pointer, the whole body.
pub(super) const BODY: &str = "body";
const ACCEPTED: u16 = 202;
const NO_CONTENT: u16 = 204;

/// A status, and a text that the body must contain. Written as `404` or `200 no such key`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ReplyPattern {
    status: u16,
    text: String,
}

impl From<u16> for ReplyPattern {
    fn from(status: u16) -> ReplyPattern {
        ReplyPattern { status, text: String::new() }
    }
}

fn matches_any(patterns: &[ReplyPattern], status: u16, body: &str) -> bool {
    patterns.iter().any(|pattern| pattern.status == status && body.contains(&pattern.text))
}

/// The scenario's rules for interpreting a response.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ResponseRules {
    /// The location of the result: a JSON pointer, or `body`.
    pub(super) value: Option<String>,
    /// The location of the accounts whose balances are at `value`.
    pub(super) accounts: Option<String>,
    pub(super) base64: bool,
    /// The replies that mean that there is no value.
    pub(super) absent: Vec<ReplyPattern>,
    /// Whether an unresolved JSON pointer also means that there is no value.
    pub(super) missing: bool,
    /// The replies that mean that the operation had no effect.
    pub(super) fails: Vec<ReplyPattern>,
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
            let (number, text) = word.split_once(' ').unwrap_or((word, ""));
            match number.parse() {
                Ok(status @ 100..600) => Ok(ReplyPattern { status, text: text.into() }),
                _ => Err(invalid(name, format!("{word:?} is not an HTTP status")).suggest("write it like 404")),
            }
        };
        let absent = options.words("absent");
        let statuses = absent.iter().filter(|word| *word != "missing").map(|word| status("absent", word));
        let value = location("value")?;
        let accounts = pointer(options, "accounts", invalid)?;
        let has_wildcard = |pointer: &Option<String>| pointer.as_deref().and_then(split_at_wildcard).is_some();
        if accounts.is_some() && !(has_wildcard(&accounts) && has_wildcard(&value)) {
            let problem = invalid("accounts", "this pointer and `value` must both contain `*`".into());
            return Err(problem.suggest("write them like `value: /*/balance, accounts: /*/id`"));
        }
        Ok(ResponseRules {
            value,
            accounts,
            base64: options.choice("as") == "base64",
            absent: if absent.is_empty() { vec![404.into()] } else { statuses.collect::<Result<_, _>>()? },
            missing: absent.iter().any(|word| word == "missing"),
            fails: options.words("fails").iter().map(|word| status("fails", word)).collect::<Result<_, _>>()?,
            done: location("done")?,
        })
    }

    /// Whether a reply proves that the operation had no effect.
    pub(super) fn is_rejection(&self, status: u16, body: &str) -> bool {
        matches_any(&self.fails, status, body)
    }

    /// The evidence in the response to `op`.
    pub(super) fn evidence(&self, op: &Op, shape: ResultShape, status: u16, body: &str) -> Result<Evidence, Failure> {
        let may_be_absent =
            shape != ResultShape::Nothing && !matches!(op.f, Function::Acquire | Function::Generate | Function::Txn);
        let is_rejection = self.is_rejection(status, body);
        let is_absent = may_be_absent && matches_any(&self.absent, status, body) && !is_rejection;
        if is_absent && (self.value.is_some() || shape == ResultShape::Boolean) {
            return Ok(Evidence::applied(Value::Nil));
        }
        if is_rejection || !(200..300).contains(&status) {
            let separator = if body.trim().is_empty() { "" } else { ": " };
            return Err(Failure::from_server(format_args!("status-{status}{separator}{body}"), is_rejection));
        }
        let json: Option<Json> = from_exact_json(body).ok();
        if let Some(error) = json.as_ref().and_then(|json| self.error(op, json)) {
            return Err(Failure::from_server(format_args!("status-{status}: {error}"), false));
        }
        let at = |pointer: &str| match &json {
            Some(json) => Ok(find(json, pointer)),
            None => Err(Failure::indeterminate(format_args!("not-json: {body}"))),
        };
        let done = self.done.as_deref().map(|location| {
            let flag = match location {
                BODY => boolean(&body.into()),
                // JSON that is generated from Protocol Buffers, such as etcd's, omits false.
                pointer => at(pointer)?.map_or(Some(false), |flag| boolean(&Value::deserialize(&*flag).ok()?)),
            };
            flag.ok_or_else(|| Failure::unexpected(&format!("true or false at {location}"), body))
        });
        let effect = match done.transpose()? {
            // The server may still apply a request that it has only accepted.
            Some(false) => return Err(Failure::not_done().after_effects(status == ACCEPTED)),
            None if json.as_ref().is_some_and(|json| denies(op, json)) => {
                Effect::unclear("success, or the option `done`", body)
            }
            None if status == ACCEPTED => Effect::Completed,
            _ => Effect::Applied,
        };
        let reply = match (self.value.as_deref(), shape) {
            (None, ResultShape::Boolean) if self.done.is_none() && json.as_ref().is_some_and(may_mean_absent) => {
                return Err(Failure::indeterminate(format_args!("no-value: declare `value` to read {body}")));
            }
            (None, ResultShape::Boolean) => return Ok(Evidence::applied(body.into())),
            (None, _) | (_, ResultShape::Nothing) => return Ok(Evidence { effect, data: Data::Undeclared }),
            (Some(BODY), _) if status == NO_CONTENT && op.f == Function::Dequeue => Json::Null,
            (Some(BODY), _) => body.into(),
            (Some(pointer), _) => match (at(pointer)?, split_at_wildcard(pointer)) {
                (Some(balances), Some(_)) if shape == ResultShape::Map => {
                    let accounts = self.accounts.as_deref().map(at).transpose()?.flatten();
                    pairs(accounts.as_deref(), &balances).ok_or_else(|| {
                        Failure::indeterminate(format_args!("no-value: `accounts` must name each balance in {body}"))
                    })?
                }
                (Some(found), _) => found.into_owned(),
                // A list whose elements lack the field is not a missing list.
                (None, wildcard)
                    if self.missing
                        && may_be_absent
                        && wildcard.is_none_or(|(list, _)| at(list).is_ok_and(|list| list.is_none())) =>
                {
                    Json::Null
                }
                (None, _) => {
                    return Err(Failure::indeterminate(format_args!("no-value: nothing at {pointer} in {body}")));
                }
            },
        };
        let reply = Value::deserialize(&reply).map_err(|e| Failure::indeterminate(format_args!("no-value: {e}")))?;
        Ok(Evidence { effect, data: Data::Value(if self.base64 { from_base64(reply)? } else { reply }) })
    }

    /// The error in a successful response. The declared result and an echo of the request's value are data.
    fn error<'a>(&self, op: &Op, json: &'a Json) -> Option<&'a Json> {
        let is_result = |location: &str| {
            let below = self.value.as_ref().and_then(|pointer| pointer.strip_prefix(location));
            below.is_some_and(|below| below.is_empty() || below.starts_with('/'))
        };
        errors(json).find(|(location, _)| !is_result(location)).map(|(_, error)| error).filter(|_| !is_echo(op, json))
    }
}

/// Each account with its balance.
fn pairs(accounts: Option<&Json>, balances: &Json) -> Option<Json> {
    let accounts = accounts?.as_array()?;
    let balances = balances.as_array()?;
    let pairs = accounts.iter().zip(balances).map(|(account, balance)| vec![account.clone(), balance.clone()]);
    (accounts.len() == balances.len()).then(|| pairs.collect())
}

fn is_echo(op: &Op, json: &Json) -> bool {
    match op.value.as_text() {
        Some(text) => from_exact_json::<Json>(text).is_ok_and(|sent| sent == *json),
        None => serde_json::to_value(&op.value).is_ok_and(|sent| sent == *json),
    }
}

/// Whether a body says that an update was not applied, as Consul's `false` does.
fn denies(op: &Op, json: &Json) -> bool {
    let flags = ["ok", "success", "succeeded", "applied"].map(|name| &json[name]);
    (*json == false || flags.iter().any(|flag| **flag == false)) && !is_echo(op, json)
}

fn may_mean_absent(json: &Json) -> bool {
    json.is_null() || *json == false || *json == 0 || json.as_array().is_some_and(Vec::is_empty)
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
            absent: vec![404.into()],
            fails: vec![409.into()],
            ..ResponseRules::default()
        };
        let op = |name: &str| Op::on(Function::named(name), "k", 1);
        let read = rules(Some("/n/0/v"), None);
        let whole = rules(Some(BODY), Some(BODY));
        let bare = rules(None, None);
        let etcd = ResponseRules { missing: true, base64: true, ..read.clone() };
        let flagged = rules(None, Some("/done"));
        let fail = Err(true);
        let info = Err(false);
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
            ("cas", &bare, 200, "false", info),
            ("cas", &bare, 202, "", info),
            ("cas", &flagged, 202, "{}", info),
            ("write", &bare, 200, r#"{"results": [], "error": "leadership lost"}"#, info),
            ("write", &bare, 200, r#"{"results": [{"rows_affected": 1}, {"error": "constraint failed"}]}"#, info),
            ("write", &bare, 200, r#"{"data": null, "errors": [{"message": "timeout"}]}"#, info),
            ("write", &bare, 200, r#"[{"id": "k", "error": "conflict"}]"#, info),
            ("write", &bare, 200, r#"{"ok": false}"#, info),
            ("write", &bare, 200, r#"{"error": null, "errors": [], "doc": {"error": "mine"}}"#, Ok("null")),
            ("write", &bare, 200, r#"{"error": 0, "errors": false}"#, Ok("null")),
            ("write", &bare, 200, r#"{"error": {"code": 0}}"#, Ok("null")),
            ("write", &bare, 200, r#"{"error": {"code": "OK", "message": "No error.", "id": "a1"}}"#, Ok("null")),
            ("write", &bare, 200, r#"{"error": {"message": "", "field": null}, "errors": [null]}"#, Ok("null")),
            ("write", &bare, 200, r#"{"error": "0", "errors": {"count": 0}}"#, Ok("null")),
            ("write", &bare, 200, r#"{"error": {"code": 0, "message": "timeout"}}"#, info),
            ("write", &bare, 200, r#"{"error": {"code": 14, "message": ""}}"#, info),
            ("write", &bare, 200, r#"{"error": {"retryable": false}}"#, info),
            ("read", &read, 200, r#"{"n": [{"v": null}], "errors": [{"message": "timeout"}]}"#, info),
            ("read", &rules(Some("/error"), None), 200, r#"{"error": 3}"#, Ok("3")),
            ("read", &rules(Some(BODY), None), 200, r#"{"error": "no leader"}"#, info),
            ("read", &read, 404, r#"{"error": "not_found"}"#, Ok("null")),
            ("contains", &bare, 200, "false", info),
            ("contains", &bare, 200, r#"{"error": "no leader"}"#, info),
            ("write", &bare, 409, "", fail),
            ("write", &bare, 503, "", info),
            ("contains", &bare, 200, "", Ok("true")),
            ("contains", &bare, 404, "", Ok("false")),
        ] {
            let (op, shape) = (op(name), ResultShape::for_op(&op(name), "register"));
            let result = rules.evidence(&op, shape, status, body).and_then(|evidence| evidence.classify(&op, shape));
            let result = result.map(crate::outcome::Success::into_value);
            assert_eq!(result.map_err(|failure| failure.definite), expected.map(json), "{name} {status} {body}");
        }
    }
}

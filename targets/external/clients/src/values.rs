//! Converts between history values and the untyped text that servers store.
//!
//! A reply is decoded according to the result that the operation expects, never by its appearance alone: `{"a":1}` is
//! text in a register and a map of balances in the bank workload.

use duress_core::history::syntax::{MAX_DIGITS, number};
use duress_core::history::{Op, Value};
use serde_json::json;

use crate::failure::Failure;
use crate::json_errors::reads_as_error;

/// The text under which a register value is stored. [`decode`] is its inverse.
///
/// Text is stored verbatim, unless it would decode as something else (`7`, `null`), read as a server's error, or
/// be omitted from a reply, as etcd omits the empty text; then it becomes a JSON string.
pub(crate) fn encode(value: &Value) -> String {
    match value {
        Value::Nil => "null".into(),
        _ if is_integer(value) => value.to_string(),
        Value::Text(text) if decode(text) == *value && !text.is_empty() && !reads_as_error(text) => text.to_string(),
        Value::Text(text) => json!(text).to_string(),
        other => json!({"#edn": other.to_string()}).to_string(),
    }
}

/// The register value that a stored text represents.
pub(crate) fn decode(text: &str) -> Value {
    let trimmed = text.trim();
    let is_json = trimmed == "null" || trimmed.starts_with('"') || trimmed.starts_with(r##"{"#edn":"##);
    let decoded = if is_json { Value::from_json(trimmed) } else { integer(trimmed) };
    decoded.unwrap_or_else(|| text.into())
}

/// Accepts only the canonical spelling of an integer, so that `007` and `+7` stay text.
pub(crate) fn integer(text: &str) -> Option<Value> {
    let is_numeric = text.len() <= MAX_DIGITS && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_digit());
    is_numeric.then(|| number(text))?.filter(|number| number.to_string() == text)
}

/// Whether a value is an integer of any size.
pub(crate) fn is_integer(value: &Value) -> bool {
    matches!(value, Value::Int(_)) || matches!(value, Value::Number(digits) if integer(digits).is_some())
}

/// Reads `true` and `false` as JSON, SQL and Redis spell them.
pub(crate) fn boolean(value: &Value) -> Option<bool> {
    match value {
        Value::Bool(flag) => Some(*flag),
        Value::Int(count) if *count >= 0 => Some(*count > 0),
        Value::Text(text) => match text.trim().to_ascii_lowercase().as_str() {
            "t" | "true" => Some(true),
            "f" | "false" => Some(false),
            other => boolean(&integer(other)?),
        },
        _ => None,
    }
}

/// The kind of result that an operation expects.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum ResultShape {
    /// No result: the operation only changes state.
    Nothing,
    /// One value, or nil.
    Scalar,
    Boolean,
    /// A list of integers.
    List,
    /// A map from accounts to balances.
    Map,
    /// Not known, so text that looks like JSON is parsed.
    Any,
}

/// The bundled workloads in which a read of a key returns one value. This includes `duress kv get`.
pub(crate) const SCALAR_READS: &[&str] = &[
    "bank",
    "consensus",
    "counter",
    "echo",
    "kafka",
    "lease",
    "lock",
    "multi-register",
    "pn-counter",
    "queue",
    "register",
    "rw-register",
    "set",
    "set-removes",
    "unique-ids",
    "watch",
    "write-skew",
];

impl ResultShape {
    /// The result that `op` expects under the workload of this name.
    pub(crate) fn for_op(op: &Op, workload: &str) -> ResultShape {
        match op.name() {
            "txn" => ResultShape::Any,
            name if op.is_write_only() || name == "remove" => ResultShape::Nothing,
            "grant" | "attach" if workload == "lease" => ResultShape::Nothing,
            "contains" => ResultShape::Boolean,
            "dequeue" | "acquire" | "propose" | "echo" => ResultShape::Scalar,
            "drain" => ResultShape::List,
            "read" | "pending" if matches!(workload, "job-queue" | "idempotency") => ResultShape::List,
            "read" | "get" => match (workload, op.key.is_some()) {
                ("append-log" | "list-append", true) | ("set", false) => ResultShape::List,
                ("bank", false) => ResultShape::Map,
                ("pn-counter", false) => ResultShape::Scalar,
                (_, true) if SCALAR_READS.contains(&workload) => ResultShape::Scalar,
                _ => ResultShape::Any,
            },
            _ => ResultShape::Any,
        }
    }

    /// Decodes the reply to `op`, in which text is still as the server sent it. A reply that does not have this shape
    /// is indeterminate, so that a misread value never reaches a checker.
    pub(crate) fn decode(self, op: &Op, reply: &Value) -> Result<Value, Failure> {
        let (decoded, expected) = match self {
            ResultShape::Nothing => return Ok(Value::Nil),
            ResultShape::Any => return Ok(structured(reply)),
            ResultShape::Scalar => (scalar(reply), "one value"),
            ResultShape::Boolean => (boolean(reply).map(Value::Bool), "true or false"),
            ResultShape::List => (list(reply), "a list of integers"),
            ResultShape::Map => (balances(reply), "the balances of the accounts"),
        };
        match decoded {
            Some(value) => Ok(value),
            // A probe only asks whether the node serves, and may use a statement that was written for other results.
            None if op.is_probe() => Ok(structured(reply)),
            None => Err(Failure::unexpected(expected, reply)),
        }
    }
}

/// Decodes a reply that consists of at most one value.
pub(crate) fn scalar(reply: &Value) -> Option<Value> {
    match reply {
        Value::Text(text) => Some(decode(text)),
        Value::Vector(items) => match &items[..] {
            [] => Some(Value::Nil),
            [only] => scalar(only),
            _ => None,
        },
        other => Some(other.clone()),
    }
}

fn list(reply: &Value) -> Option<Value> {
    match structured(reply) {
        Value::Nil => Some(Value::Vector(Vec::new())),
        only if is_integer(&only) => Some(Value::Vector(vec![only])),
        // Elements of another type are kept: the server may have corrupted them, which a checker must see.
        Value::Vector(items) if !items.iter().any(|item| matches!(item, Value::Vector(_) | Value::Map(_))) => {
            let unquoted = |item: Value| item.as_text().and_then(|text| integer(text)).unwrap_or(item);
            Some(Value::Vector(items.into_iter().map(unquoted).collect()))
        }
        Value::Set(items) => Some(Value::Set(items)),
        // `GROUP_CONCAT` and Redis's `APPEND` build such text.
        Value::Text(text) => {
            let items = text.split([',', ' ', '\n', '\r']).filter(|item| !item.is_empty());
            items.map(integer).collect::<Option<_>>().map(Value::Vector)
        }
        _ => None,
    }
}

fn balances(reply: &Value) -> Option<Value> {
    match structured(reply) {
        Value::Nil => Some(Value::Nil),
        Value::Map(entries) => map(entries.into_iter()),
        Value::Vector(items) => match items.iter().map(pair).collect::<Option<Vec<_>>>() {
            Some(pairs) => map(pairs.into_iter()),
            None => Some(Value::Vector(items.iter().map(amount).collect())),
        },
        _ => None,
    }
}

fn pair(row: &Value) -> Option<(Value, Value)> {
    match row.as_sequence()? {
        [key, value] => Some((key.clone(), value.clone())),
        _ => None,
    }
}

fn map(entries: impl Iterator<Item = (Value, Value)>) -> Option<Value> {
    Value::map(entries.map(|(key, value)| (key, amount(&value))).collect()).ok()
}

/// A balance. Web frameworks and SQL servers send exact decimals as text, such as `100.00`.
fn amount(reply: &Value) -> Value {
    let decimal = |text: &str| {
        let (whole, fraction) = text.trim().split_once('.')?;
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        let is_decimal = is_digits(whole.strip_prefix('-').unwrap_or(whole)) && is_digits(fraction);
        match is_decimal.then(|| fraction.trim_end_matches('0'))? {
            "" => number(whole),
            fraction => number(&format!("{whole}.{fraction}M")),
        }
    };
    reply
        .as_text()
        .filter(|text| text.len() < MAX_DIGITS)
        .and_then(|text| decimal(text))
        .unwrap_or_else(|| structured(reply))
}

/// Parses integers, booleans, JSON and PostgreSQL arrays (`{1,2}`) in the texts of a reply.
pub(crate) fn structured(reply: &Value) -> Value {
    let text = match reply {
        Value::Text(text) => text.trim(),
        Value::Vector(items) => return Value::Vector(items.iter().map(structured).collect()),
        other => return other.clone(),
    };
    let array = || {
        let items = text.strip_prefix('{')?.strip_suffix('}').filter(|items| !items.contains(['{', '"']))?;
        Some(Value::Vector(items.split_terminator(',').map(|item| structured(&item.into())).collect()))
    };
    let json = || matches!(text, "true" | "false" | "null") || text.starts_with(['[', '{']);
    let parsed = integer(text).or_else(array).or_else(|| json().then(|| Value::from_json(text))?);
    parsed.unwrap_or_else(|| reply.clone())
}

#[cfg(test)]
mod tests {
    use duress_core::history::Function;

    use super::*;
    use crate::test_servers::{TEXTS, json};

    #[test]
    fn every_value_decodes_as_it_was_encoded() {
        let others =
            ["null", "7", "-7", "true", "1.5", "[1]", r#"{"a":1}"#, "1267650600228229401496703205377"].map(json);
        for value in TEXTS.iter().map(|text| Value::from(*text)).chain(others) {
            assert_eq!(decode(&encode(&value)), value);
        }
        for text in ["nil", "007", "it's", r#"{"a":1}"#] {
            assert_eq!(encode(&text.into()), text, "ordinary text is stored verbatim");
        }
    }

    #[test]
    fn replies_are_decoded_by_the_expected_result() {
        let keyed = Op::on(Function::Read, "k", Value::Nil);
        let unkeyed = Op::new(Function::Read, Value::Nil);
        let contains = Op::on(Function::other("contains"), "k", 1);
        for (workload, op, reply, expected) in [
            ("register", &keyed, r#""[1]""#, Some(r#""[1]""#)),
            ("register", &keyed, r#""7\n""#, Some("7")),
            ("register", &keyed, r#"["1", "2"]"#, None),
            ("append-log", &keyed, r#""[1]""#, Some("[1]")),
            ("list-append", &keyed, r#""{1,2}""#, Some("[1,2]")),
            ("list-append", &keyed, r#""{}""#, Some("[]")),
            ("set", &unkeyed, r#""7""#, Some("[7]")),
            ("set", &unkeyed, r#""1,2,""#, Some("[1,2]")),
            ("set", &unkeyed, r#"["1", "2"]"#, Some("[1,2]")),
            ("set", &unkeyed, r#""[1,2""#, None),
            ("set", &unkeyed, r#""[\"1\", \"2\"]""#, Some("[1,2]")),
            ("set", &unkeyed, r#""{1267650600228229401496703205377}""#, Some("[1267650600228229401496703205377]")),
            ("register", &keyed, r#""-1267650600228229401496703205377""#, Some("-1267650600228229401496703205377")),
            ("set", &unkeyed, "null", Some("[]")),
            ("pn-counter", &unkeyed, r#""7""#, Some("7")),
            ("bank", &unkeyed, r#"[["0", "95"], ["1", "5"]]"#, Some(r#"{"0": 95, "1": 5}"#)),
            ("bank", &unkeyed, r#""{\"0\": \"95\"}""#, Some(r#"{"0": 95}"#)),
            ("bank", &unkeyed, r#""95""#, None),
            (
                "bank",
                &unkeyed,
                r#"{"0": "100.00", "1": "-5.0", "2": "1.x"}"#,
                Some(r#"{"0": 100, "1": -5, "2": "1.x"}"#),
            ),
            ("bank", &unkeyed, r#"["100.00", "0.00"]"#, Some("[100, 0]")),
            ("set-removes", &contains, "0", Some("false")),
            ("set-removes", &contains, r#""t""#, Some("true")),
            ("set-removes", &contains, r#""maybe""#, None),
            ("custom", &keyed, r#""[1]""#, Some("[1]")),
        ] {
            let decoded = ResultShape::for_op(op, workload).decode(op, &json(reply));
            assert_eq!(decoded.ok(), expected.map(json), "{workload} {reply}");
        }
    }
}

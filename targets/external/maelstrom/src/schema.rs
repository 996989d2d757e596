//! Checks replies against the schemas of Maelstrom's workloads.

use serde_json::Value as Json;

use crate::message::is_integer;

/// The type of a field of a reply.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Any,
    Integer,
    /// Maelstrom's schemas accept `null` for an empty array, which is how Go encodes a nil slice.
    Array,
    /// `{key: offset}`.
    Offsets,
    /// `{key: [[offset, message], ...]}`.
    Logs,
}

fn all_elements(array: &Json, fits: impl Fn(&Json) -> bool) -> bool {
    array.is_null() || array.as_array().is_some_and(|elements| elements.iter().all(fits))
}

impl Shape {
    fn fits(self, value: &Json) -> bool {
        let all_values = |fits: &dyn Fn(&Json) -> bool| value.as_object().is_some_and(|map| map.values().all(fits));
        let is_entry = |entry: &Json| matches!(entry.as_array().map(Vec::as_slice), Some([at, _]) if is_integer(at));
        match self {
            Shape::Any => true,
            Shape::Integer => is_integer(value),
            Shape::Array => all_elements(value, |_| true),
            Shape::Offsets => all_values(&is_integer),
            Shape::Logs => all_values(&|log| all_elements(log, is_entry)),
        }
    }

    fn description(self) -> &'static str {
        match self {
            Shape::Any => "a value",
            Shape::Integer => "an integer",
            Shape::Array => "an array",
            Shape::Offsets => "an object of integer offsets",
            Shape::Logs => "an object of arrays of [offset, message] pairs",
        }
    }
}

/// A name that the node chose, made safe to print.
fn quoted(name: &str) -> String {
    format!("`{}`", name.escape_debug().take(40).collect::<String>())
}

/// Checks the successful reply to a request of type `request`. If `strict`, it may have no other fields than
/// `fields` and the reserved ones.
pub(crate) fn check(request: &str, fields: &[(&str, Shape)], body: &Json, strict: bool) -> Result<(), String> {
    let expected = format!("{request}_ok");
    match body["type"].as_str() {
        Some(found) if found == expected => {}
        Some(found) => return Err(format!("the reply to `{request}` has type {}, not `{expected}`", quoted(found))),
        None => return Err(format!("the reply to `{request}` has no `type`")),
    }
    for (name, shape) in fields {
        let value = body.get(name).ok_or_else(|| format!("`{expected}` lacks the field `{name}`"))?;
        if !shape.fits(value) {
            return Err(format!("`{name}` in `{expected}` is not {}", shape.description()));
        }
    }
    for (name, value) in body.as_object().into_iter().flatten().filter(|_| strict) {
        match name.as_str() {
            "msg_id" if !is_integer(value) => return Err(format!("`msg_id` in `{expected}` is not an integer")),
            "type" | "in_reply_to" | "msg_id" => {}
            name if fields.iter().any(|(known, _)| *known == name) => {}
            name => return Err(format!("`{expected}` has the unexpected field {}", quoted(name))),
        }
    }
    Ok(())
}

/// Checks that `completed` is the transaction `requested` with its reads filled in. If `lists`, reads return arrays.
pub(crate) fn check_txn(requested: &Json, completed: &Json, lists: bool) -> Result<(), String> {
    let [requested, completed] = [requested, completed].map(|txn| txn.as_array().map_or(&[][..], Vec::as_slice));
    let completes = |(invoked, step): (&Json, &Json)| match step.as_array().map(Vec::as_slice) {
        Some([f, key, value]) if f == "r" => {
            invoked[0] == *f && invoked[1] == *key && (!lists || Shape::Array.fits(value))
        }
        _ => invoked == step,
    };
    if requested.len() == completed.len() && requested.iter().zip(completed).all(completes) {
        return Ok(());
    }
    Err("`txn` in `txn_ok` is not the requested transaction with its reads filled in".into())
}

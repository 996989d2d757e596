//! Builds Redis commands, and derives the outcome of an operation from a command and its reply.

use duress_core::history::{Function, Op, Value};

use super::resp::Reply;
use crate::failure::{Failure, Redirect};
use crate::operations::WATCH;
use crate::placeholders::{Context, words};
use crate::template::{Argument, Kind, render, verbatim};
use crate::values::{ResultShape, boolean, is_conditional};

/// Errors with which a server rejects a command or a script before it changes anything. The tests provoke each one.
pub(super) const REJECTIONS: &[&str] = &[
    "ASK",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOREPLICAS",
    "NOSCRIPT",
    "OOM",
    "READONLY",
    "TRYAGAIN",
];

/// Errors that reject one command. A script is not rolled back, so its earlier writes remain after them.
pub(super) const COMMAND_REJECTIONS: &[&str] = &["NOPERM", "WRONGTYPE"];

/// The words of a command. Never empty.
#[derive(Debug)]
pub(crate) struct Command(pub(super) Vec<String>);

impl Command {
    pub(crate) fn render(template: &str, op: &Op) -> Result<Command, String> {
        let words = words(template)?;
        let subscribes = matches!(words[0].to_ascii_uppercase().as_str(), "SUBSCRIBE" | "PSUBSCRIBE" | "SSUBSCRIBE");
        if op.name() == WATCH && !(subscribes && words.len() == 2) {
            return Err("expected SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE with one channel".into());
        }
        let has_source = matches!(words[0].to_ascii_uppercase().as_str(), "EVAL" | "EVAL_RO");
        let word =
            |(index, word): (usize, &String)| render(word, op, if has_source && index == 1 { &lua } else { &verbatim });
        words.iter().enumerate().map(word).collect::<Result<_, _>>().map(Command)
    }

    pub(super) fn is(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.0[0].eq_ignore_ascii_case(name))
    }

    fn is_script(&self) -> bool {
        self.is(&["EVAL", "EVALSHA", "FCALL"])
    }

    /// Whether this is a `SET` with one of these options.
    fn is_set_with(&self, options: &[&str]) -> bool {
        self.is(&["SET"]) && self.0.iter().skip(3).any(|word| options.iter().any(|o| word.eq_ignore_ascii_case(o)))
    }

    /// Whether this is a script whose only way to succeed is to reach its end, which replies nil: each `return` in it
    /// declines with 0. A script for a conditional operation must have such a `return`.
    fn succeeds_by_ending(&self, op: &Op) -> bool {
        let Some(source) = self.0.get(1).filter(|_| self.is(&["EVAL"])) else { return false };
        let mut returned =
            source.split("return").skip(1).map(|rest| rest.split([' ', '\n', '\t', ';']).nth(1)).peekable();
        (returned.peek().is_some() || !is_conditional(op)) && returned.all(|value| value == Some("0"))
    }

    /// Separates a value from an error, and classifies the error.
    pub(super) fn check(&self, reply: Reply) -> Result<Value, Failure> {
        let (text, whole) = match reply {
            Reply::Value(value) => return Ok(value),
            Reply::Error(text) => (text, true),
            Reply::PartialError(text) => (text, false),
        };
        let (code, detail) = text.split_once(' ').unwrap_or((&text, ""));
        let definite =
            whole && (REJECTIONS.contains(&code) || (COMMAND_REJECTIONS.contains(&code) && !self.is_script()));
        let redirect = (definite && matches!(code, "MOVED" | "ASK")).then(|| redirect(detail, code == "ASK")).flatten();
        let message = if detail.is_empty() { code.to_owned() } else { format!("{code}: {detail}") };
        Err(Failure { definite, redirect, ..Failure::indeterminate(message) })
    }

    /// The result of `op`, given this command's reply.
    pub(super) fn interpret(&self, op: &Op, shape: ResultShape, reply: Value) -> Result<Value, Failure> {
        let conditional_set = self.is_set_with(&["NX", "XX", "IFEQ", "IFNE"]);
        let returns_old_value = self.is(&["GETSET"]) || self.is_set_with(&["GET"]);
        let is_change = shape == ResultShape::Nothing || op.f == Function::Acquire;
        let reply = match (shape, reply) {
            (ResultShape::Nothing, reply) if returns_old_value && (conditional_set || is_conditional(op)) => {
                return Err(Failure::unexpected("OK or nil, without the option GET", reply));
            }
            (ResultShape::Nothing, _) if returns_old_value => Value::Nil,
            (_, Value::Nil) if is_change && conditional_set => return Err(Failure::not_done()),
            (ResultShape::Nothing, Value::Nil) if self.succeeds_by_ending(op) => Value::Nil,
            // Lua's `false` and a missing `return` are both nil.
            (_, Value::Nil) if is_change => return Err(Failure::unexpected("1 if applied and 0 if not", "nil")),
            (_, Value::Int(0)) if is_change && self.is(&["SETNX", "HSETNX", "MSETNX"]) && op.f != Function::Add => {
                return Err(Failure::not_done());
            }
            // A transfer's script may return a balance.
            (_, Value::Int(0)) if op.f == Function::Transfer => {
                return Err(Failure::unexpected("a positive number", 0));
            }
            (_, Value::Int(0)) if is_conditional(op) => return Err(Failure::not_done()),
            (_, reply) if op.f == Function::Cas && reply != Value::from("OK") && boolean(&reply) != Some(true) => {
                return Err(Failure::unexpected("1 if applied and 0 if not", reply));
            }
            // These return the element's position or data, which may be 0.
            (ResultShape::Boolean, reply) if self.is(&["LPOS", "ZRANK", "ZSCORE", "HGET", "GET"]) => {
                (!reply.is_nil()).into()
            }
            (ResultShape::Scalar, Value::Vector(mut key_and_element)) if self.is(&["BLPOP", "BRPOP"]) => {
                key_and_element.pop().unwrap_or_default()
            }
            (ResultShape::Map, Value::Vector(flat)) if self.is(&["HGETALL"]) => {
                Value::Vector(flat.chunks(2).map(|pair| pair.to_vec().into()).collect())
            }
            (_, reply) => reply,
        };
        shape.decode(op, &reply)
    }
}

/// Parses `SLOT HOST:PORT`.
fn redirect(detail: &str, asking: bool) -> Option<Box<Redirect>> {
    let (host, port) = detail.split_once(' ')?.1.rsplit_once(':')?;
    Some(Box::new(Redirect { host: host.into(), port: Some(port.parse().ok()?), asking, path: None }))
}

/// Escapes an argument in the source of a Lua script.
fn lua(argument: &Argument, context: Context<'_>) -> Result<String, String> {
    let escaped = |c: char| match c {
        '\\' | '\'' | '"' | '\n' | '\r' | '\0' => format!("\\{:03}", u32::from(c)),
        _ => c.to_string(),
    };
    let content = || argument.text.chars().map(escaped).collect::<String>();
    match (open_lua_string(context.before), argument.kind) {
        (Some("]]"), _) if argument.text.contains("]]") || argument.text.ends_with(']') => {
            Err(format!("{:?} could end a Lua long string; pass it in ARGV", argument.text))
        }
        (Some("]]"), _) => Ok(argument.text.clone()),
        (Some(_), _) => Ok(content()),
        // Two minus signs would start a comment.
        (None, Kind::Integer) if context.before.ends_with('-') => Ok(format!(" {}", argument.text)),
        (None, Kind::Integer) => Ok(argument.text.clone()),
        (None, Kind::Null) => Ok("nil".into()),
        (None, Kind::Json | Kind::Text) => Ok(format!("'{}'", content())),
    }
}

/// The delimiter that would close the string in which `source` ends.
fn open_lua_string(source: &str) -> Option<&'static str> {
    const DELIMITERS: [(&str, &str); 5] = [("'", "'"), ("\"", "\""), ("[[", "]]"), ("--[[", "]]"), ("--", "\n")];
    let (mut rest, mut closing) = (source, None::<&str>);
    while !rest.is_empty() {
        let mut characters = rest.chars();
        if characters.next() == Some('\\') && matches!(closing, Some("'" | "\"")) {
            characters.next();
        }
        let switch = match closing {
            Some(end) => rest.strip_prefix(end).map(|after| (after, None)),
            None => DELIMITERS.iter().find_map(|(start, end)| Some((rest.strip_prefix(start)?, Some(*end)))),
        };
        (rest, closing) = switch.unwrap_or((characters.as_str(), closing));
    }
    closing
}

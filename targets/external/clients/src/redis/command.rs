//! Builds Redis commands, and extracts the evidence from their replies.

use duress_core::history::{Function, Op, Value};

use super::resp::Reply;
use super::script::{Return, ends_with_return, returns};
use crate::failure::{Failure, Redirect};
use crate::operations::WATCH;
use crate::outcome::{Data, Effect, Evidence, is_conditional};
use crate::placeholders::{Context, words};
use crate::template::{Argument, Kind, render, verbatim};
use crate::values::{ResultShape, boolean};

/// Errors with which a server rejects a command or a script before it changes anything. The tests provoke each one.
pub(super) const REJECTIONS: &[&str] = &[
    "ASK",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MOVED",
    "NOAUTH",
    "NOSCRIPT",
    "TRYAGAIN",
];

/// Errors that reject a write. A script gets them at its first write, and `PUBLISH` does not count as one.
pub(super) const WRITE_REJECTIONS: &[&str] = &["MISCONF", "NOREPLICAS", "OOM", "READONLY"];

/// Errors that reject one command. A script is not rolled back, so its earlier writes remain after them.
pub(super) const COMMAND_REJECTIONS: &[&str] = &["NOPERM", "WRONGTYPE"];

const SCRIPTS: &[&str] = &["EVAL", "EVAL_RO", "EVALSHA", "EVALSHA_RO", "FCALL", "FCALL_RO"];

/// The words of a command. Never empty.
#[derive(Debug)]
pub(super) struct Command(pub(super) Vec<String>);

impl Command {
    pub(super) fn render(template: &str, op: &Op) -> Result<Command, String> {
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
        self.is(SCRIPTS)
    }

    /// Whether this is a `SET` with one of these options.
    fn is_set_with(&self, options: &[&str]) -> bool {
        self.is(&["SET"]) && self.0.iter().skip(3).any(|word| options.iter().any(|o| word.eq_ignore_ascii_case(o)))
    }

    /// The source of a script, unless only the server has it.
    fn source(&self) -> Option<&str> {
        self.0.get(1).filter(|_| self.is(&["EVAL", "EVAL_RO"])).map(String::as_str)
    }

    fn mentions(&self, text: &str) -> bool {
        self.0.iter().skip(1).any(|word| word.to_ascii_uppercase().contains(text))
    }

    /// Separates a value from an error.
    pub(super) fn check(&self, reply: Reply) -> Result<Value, Failure> {
        let (text, partial) = match reply {
            Reply::Value(value) => return Ok(value),
            Reply::Error(text) => (text, false),
            Reply::PartialError(text) => (text, true),
        };
        let (code, detail) = text.split_once(' ').unwrap_or((&text, ""));
        let rejects_write = WRITE_REJECTIONS.contains(&code);
        let rejects_command = COMMAND_REJECTIONS.contains(&code);
        let may_publish = || self.source().is_none() || self.mentions("PUBLISH");
        // A script can also make up an error with any code.
        let spells_code =
            self.source().is_some_and(|source| source.split(['\'', '"', ' ', '-']).any(|word| word == code));
        let script_ran = self.is_script() && (rejects_command || (rejects_write && may_publish()) || spells_code);
        let redirect = matches!(code, "MOVED" | "ASK").then(|| redirect(detail, code == "ASK")).flatten();
        let message = if detail.is_empty() { code.to_owned() } else { format!("{code}: {detail}") };
        let failure = Failure::from_server(message, REJECTIONS.contains(&code) || rejects_write || rejects_command);
        Err(Failure { redirect, ..failure }.after_effects(partial || script_ran))
    }

    /// The evidence in this command's reply to `op`.
    pub(super) fn evidence(&self, op: &Op, shape: ResultShape, reply: Value) -> Evidence {
        let name = self.0[0].to_ascii_uppercase();
        let returns = self.source().map_or(vec![Return::Computed], returns);
        let effect =
            if self.is_script() { self.script_effect(op, &returns, &reply) } else { self.effect(&name, op, &reply) };
        // A script that only passes on a command's reply is read like that command.
        let origin = match &returns[..] {
            [Return::Command(command)] => command,
            _ => &name,
        };
        let is_computed = SCRIPTS.contains(&origin.as_str())
            && returns.iter().any(|r| matches!(r, Return::Computed | Return::Command(_)));
        let data = match (shape, origin.as_str(), reply) {
            // These return the element's position or data, which may be 0.
            (_, "LPOS" | "ZRANK" | "ZREVRANK" | "ZSCORE" | "HGET" | "GET" | "GETEX", reply)
                if !matches!(reply, Value::Vector(_)) =>
            {
                Data::Stored(reply)
            }
            (ResultShape::Scalar, "BLPOP" | "BRPOP", Value::Vector(mut key_and_element)) => {
                Data::Value(key_and_element.pop().unwrap_or_default())
            }
            (ResultShape::Map, "HGETALL", Value::Vector(flat)) => {
                Data::Value(Value::Vector(flat.chunks(2).map(|pair| pair.to_vec().into()).collect()))
            }
            (_, "SMISMEMBER", flags) => Data::Count(flags),
            // Stored data is always a string.
            (_, _, count @ Value::Int(_)) if !is_computed => Data::Count(count),
            (_, _, reply) => Data::Value(reply),
        };
        Evidence { effect, data }
    }

    /// The effect of the built-in command `name`.
    fn effect(&self, name: &str, op: &Op, reply: &Value) -> Effect {
        let has =
            |options: &[&str]| self.0.iter().skip(2).any(|word| options.iter().any(|o| word.eq_ignore_ascii_case(o)));
        let conditional_set = self.is_set_with(&["NX", "XX", "IFEQ", "IFNE"]);
        let returns_old_value = name == "GETSET" || self.is_set_with(&["GET"]);
        match (name, reply) {
            _ if returns_old_value && conditional_set => Effect::unclear("OK or nil, without the option GET", reply),
            _ if returns_old_value => Effect::Completed,
            (_, Value::Nil) if conditional_set => Effect::Declined,
            ("SADD" | "SETNX" | "HSETNX" | "MSETNX" | "RENAMENX", Value::Int(0)) => Effect::Exists,
            ("ZADD", Value::Int(0)) if has(&["NX"]) => Effect::Exists,
            ("ZADD", Value::Int(0)) if has(&["XX", "GT", "LT"]) => Effect::Zero,
            ("DEL" | "UNLINK" | "SREM" | "HDEL" | "ZREM" | "LREM" | "XDEL" | "ZREMRANGEBYSCORE", Value::Int(0))
            | ("LPUSHX" | "RPUSHX" | "LINSERT" | "SMOVE", Value::Int(..=0)) => Effect::NoMatch,
            // These return a new value, an old one or a count that says nothing about the effect.
            (
                "INCR" | "INCRBY" | "DECR" | "DECRBY" | "HINCRBY" | "HSET" | "ZADD" | "SETBIT" | "PFADD",
                Value::Int(..=0),
            )
            | ("APPEND" | "SETRANGE" | "PUBLISH" | "SPUBLISH", Value::Int(0)) => Effect::Completed,
            _ => conventional_effect(op, reply),
        }
    }

    fn script_effect(&self, op: &Op, returns: &[Return], reply: &Value) -> Effect {
        let declines = returns.contains(&Return::Integer(0));
        let confirms = returns.iter().any(|value| matches!(value, Return::Integer(1..)));
        let only_declines = returns.iter().all(|value| *value == Return::Integer(0));
        let reaches_end = self.source().is_some_and(|source| !ends_with_return(source));
        let mut computed = returns.iter().filter(|value| matches!(value, Return::Command(_) | Return::Computed));
        match (reply, computed.next(), computed.next()) {
            // Reaching the end replies nil, and is the only way in which this script can succeed.
            (Value::Nil, ..) if only_declines && reaches_end => {
                if declines {
                    Effect::Applied
                } else {
                    Effect::Completed
                }
            }
            // In a script without another way to succeed, 0 may be the status of success.
            (Value::Int(0), None, _) if declines && (confirms || (only_declines && reaches_end)) => Effect::Declined,
            (Value::Int(number), ..) if returns.contains(&Return::Integer(*number)) => conventional_effect(op, reply),
            // The script passes on a command's reply.
            (Value::Int(..=0), Some(Return::Command(name)), None) if !(name == "ZADD" && self.mentions("XX")) => {
                match self.effect(name, op, reply) {
                    Effect::Completed if is_conditional(op) => conventional_effect(op, reply),
                    effect => effect,
                }
            }
            // A new value of a counter, and not a code that the script spells out.
            (Value::Int(..0), Some(Return::Computed), _) if self.source().is_some() && !is_conditional(op) => {
                Effect::Completed
            }
            _ => conventional_effect(op, reply),
        }
    }
}

/// The effect according to the convention of scripts: 1 or `OK` if applied, and 0 if not.
fn conventional_effect(op: &Op, reply: &Value) -> Effect {
    let is_negative = reply.as_int().is_some_and(|number| number < 0);
    match (reply, boolean(reply)) {
        (Value::Int(0), _) => Effect::Zero,
        (_, Some(true)) => Effect::Applied,
        _ if *reply == Value::from("OK") => Effect::Applied,
        // Lua's `false` and a missing `return` are both nil.
        (_, flag) if flag.is_some() || is_negative || reply.is_nil() || op.f == Function::Cas => {
            Effect::unclear("1 if applied and 0 if not", reply)
        }
        _ => Effect::Completed,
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
    let mut rest = source;
    let mut closing = None::<&str>;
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

//! Substitutes an operation's key and values into a request template.
//!
//! This module resolves placeholders. Each protocol supplies the escaping, which depends on where in the template a
//! placeholder stands.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use duress_core::history::syntax::unescape_wide_integers;
use duress_core::history::{Function, Op, Value};
use serde_json::json;

use crate::placeholders::{Context, fill_in_context, words};
use crate::values;

/// The value of one placeholder.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Argument {
    /// The value as text, not escaped.
    pub(crate) text: String,
    pub(crate) kind: Kind,
}

/// The type of an [`Argument`], for languages that have typed literals.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Null,
    Integer,
    /// The text is a JSON document.
    Json,
    Text,
}

impl Argument {
    /// Whether the text has no special meaning in any quoting context.
    pub(crate) fn is_word(&self) -> bool {
        self.text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    }
}

/// Makes an argument safe at its position in a template, or explains why that is impossible.
pub(crate) type Escape<'a> = &'a dyn Fn(&Argument, Context<'_>) -> Result<String, String>;

/// The escaping of protocols that frame each value by its length.
pub(crate) fn verbatim(argument: &Argument, _: Context<'_>) -> Result<String, String> {
    Ok(argument.text.clone())
}

/// Inside a JSON string an argument is its content, and elsewhere it is a JSON value.
pub(crate) fn json_content(argument: &Argument, context: Context<'_>) -> Result<String, String> {
    let mut characters = context.before.chars();
    let mut in_string = false;
    while let Some(c) = characters.next() {
        match c {
            '\\' => drop(characters.next()),
            '"' => in_string = !in_string,
            _ => {}
        }
    }
    let string = json!(argument.text).to_string();
    Ok(match argument.kind {
        _ if in_string => string[1..string.len() - 1].to_owned(),
        Kind::Text => string,
        _ => argument.text.clone(),
    })
}

/// Replaces the placeholders of `template` with the parts of `op`.
pub(crate) fn render(template: &str, op: &Op, escape: Escape<'_>) -> Result<String, String> {
    render_with(template, op, &[], escape)
}

/// The values that an operation has taken from its earlier replies, by name.
pub(crate) type Saved = [(String, Value)];

/// Like [`render`], where a placeholder may also name a saved value.
pub(crate) fn render_with(template: &str, op: &Op, saved: &Saved, escape: Escape<'_>) -> Result<String, String> {
    fill_in_context(template, &mut |placeholder, context| {
        let (name, format) = placeholder.split_once(':').unwrap_or((placeholder, ""));
        let argument = match saved.iter().rfind(|(known, _)| known == name) {
            Some((_, value)) => argument(&format!("value:{format}"), &Op::new(Function::Read, value.clone())),
            None => argument(placeholder, op),
        };
        escape(&argument?, context)
    })
}

/// Splits a command into words and then renders each word, so a value never becomes more than one word.
pub(crate) fn render_words(template: &str, op: &Op, escape: Escape<'_>) -> Result<Vec<String>, String> {
    words(template)?.iter().map(|word| render(word, op, escape)).collect()
}

/// An operation for validating templates before a run.
pub(crate) fn sample() -> Op {
    Op::on(Function::Cas, "sample", vec![Value::Int(1), Value::Int(2)])
}

/// A field of a map, or an element of a list by its index.
fn part<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    value.get(name).or_else(|| value.as_sequence()?.get(name.parse::<usize>().ok()?))
}

fn argument(placeholder: &str, op: &Op) -> Result<Argument, String> {
    let (name, format) = placeholder.split_once(':').unwrap_or((placeholder, ""));
    let value = match (name, op.value.as_sequence()) {
        ("key", _) => op.key.as_ref(),
        ("value", _) => Some(&op.value),
        ("from", Some([from, _])) => Some(from),
        ("to", Some([_, to])) => Some(to),
        ("token", _) if op.f == Function::Release => Some(&op.value),
        ("from" | "to" | "amount" | "token" | "lease-ms", _) => op.value.get(name),
        _ if name.starts_with("value.") => match name.split('.').skip(1).try_fold(&op.value, part) {
            None if op.key != sample().key && !op.is_probe() => {
                return Err(format!("{} has no `{{{name}}}`", op.value));
            }
            found => found,
        },
        _ => {
            return Err(format!(
                "unknown placeholder `{{{placeholder}}}`; available here: {{key}}, {{value}}, {{from}}, {{to}}, \
                 {{amount}}, {{token}}, {{lease-ms}} and {{value.FIELD}}. Write `{{{{…}}}}` for literal braces"
            ));
        }
    };
    let value = value.unwrap_or(&Value::Nil);
    let json = || serde_json::to_string(value).map(unescape_wide_integers).map_err(|e| e.to_string());
    let is_stored = match name {
        "value" => matches!(op.f, Function::Write | Function::Put),
        _ => name != "key" && op.f == Function::Cas,
    };
    let text = match value {
        _ if is_stored => values::encode(value),
        Value::Text(text) => text.to_string(),
        _ => json()?,
    };
    let kind = match value {
        Value::Nil => Kind::Null,
        _ if values::is_integer(value) => Kind::Integer,
        Value::Text(_) => Kind::Text,
        _ => Kind::Json,
    };
    Ok(match (format, kind) {
        ("json", Kind::Text) => Argument { text: json()?, kind: Kind::Json },
        ("" | "json", _) | ("sql", Kind::Null | Kind::Integer) => Argument { text, kind },
        ("sql", _) => Argument { text: format!("'{}'", text.replace('\'', "''")), kind: Kind::Text },
        ("base64", _) => Argument { text: STANDARD.encode(text), kind: Kind::Text },
        _ => return Err(format!("`{format}` is not a format of {name}; the formats are json, base64 and sql")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_resolve_to_the_parts_of_an_operation() {
        let write = Op::on(Function::Write, "it's", "a b");
        let amounts = Value::record([("amount", 5.into()), ("from", 0.into()), ("to", 1.into())]);
        let lease = Value::record([("lease-ms", 500.into()), ("token", 3.into())]);
        for (template, op, expected) in [
            ("{key} {value} {from} {to}", sample(), "sample [1,2] 1 2"),
            ("{value.1.to}", Op::new(Function::other("move"), vec![Value::Nil, amounts.clone()]), "1"),
            ("{key:base64} {value:json} {key:sql}", write.clone(), r#"aXQncw== "a b" 'it''s'"#),
            ("{from} {to} {amount}", Op::new(Function::Transfer, amounts), "0 1 5"),
            ("{token} {lease-ms}", Op::on(Function::other("renew"), "l", lease), "3 500"),
            ("{token}", Op::on(Function::Release, "l", 3), "3"),
            ("{key} {value}", Op::on(Function::Write, "7", "7"), r#"7 "7""#),
        ] {
            assert_eq!(render(template, &op, &verbatim).as_deref(), Ok(expected));
        }
        assert!(render("{vlaue}", &write, &verbatim).unwrap_err().contains("unknown placeholder `{vlaue}`"));
        assert_eq!(render_words("SET {key} {value}", &write, &verbatim).unwrap(), ["SET", "it's", "a b"]);
    }
}

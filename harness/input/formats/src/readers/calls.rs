//! Reads the method calls and returns of Violat and LiMo: `[1] call push(5)`, then `[1] return`. The number identifies
//! an operation or a thread. `#` starts a comment, and `# @object atomic-queue` names the data type.

use std::io::Read;

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::syntax::SyntaxError;
use duress_core::history::{Function, Outcome, Value};

use crate::error::ReadError;
use crate::input::source::Source;
use crate::pairing::processes::ProcessLabel;
use crate::pairing::{Entry, EntryType, Pairing};
use crate::record::parse_untyped;

/// Whether a line is a call.
pub(crate) fn is_call(line: &str) -> bool {
    parts(line).is_some_and(|(_, rest, _)| rest.starts_with("call "))
}

/// The name in brackets, the rest, and where that begins.
fn parts(line: &str) -> Option<(&str, &str, usize)> {
    let (name, rest) = line.strip_prefix('[')?.split_once(']')?;
    let rest = rest.trim_start();
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.'));
    is_name.then(|| (name, rest.trim_end(), line.len() - rest.len()))
}

pub(crate) fn read<R: Read>(source: &mut Source<R>, pairing: &mut Pairing) -> Result<(), ReadError> {
    // The function of each pending call, and any result recorded with the call.
    let mut open: std::collections::HashMap<String, (Function, Value)> = Default::default();
    let mut object = String::new();
    while let Some((start, end)) = source.line()? {
        let line = source.window()[start..end].trim_end();
        if let Some(comment) = line.trim_start().strip_prefix('#') {
            if let Some(named) = comment.trim().strip_prefix("@object") {
                object = named.trim().to_string();
                if let Some(model) = model_of(&object) {
                    pairing.name_model(model, source.position(start));
                }
            }
            continue;
        }
        if line.is_empty() {
            continue;
        }
        let indent = line.len() - line.trim_start().len();
        let is_cut = is_incomplete(line.trim_start());
        let entry = match parts(line.trim_start()) {
            Some((_, rest, at)) if rest.contains("] call ") || rest.contains("] return") => Err(SyntaxError::new(
                start + indent + at,
                "another call or return follows; each needs a line of its own",
            )),
            Some((name, rest, at)) => entry(name, rest, start + indent + at, &object, &mut open),
            None => Err(SyntaxError::new(start, "expected [1] call method(value) or [1] return value")),
        };
        match entry {
            Ok(entry) => {
                let place = source.position(start);
                pairing.push(entry, place)?;
            }
            Err(_) if is_cut && source.is_unterminated(start) && pairing.cut_line(source.position(start)) => break,
            Err(error) => return Err(source.locate(error)),
        }
    }
    Ok(())
}

/// The model for the object that Violat, LiMo or PolyLin name in a heading.
pub(crate) fn model_of(object: &str) -> Option<&'static str> {
    ["queue", "stack"].into_iter().find(|model| object.strip_prefix("atomic-").unwrap_or(object) == *model)
}

/// Whether a line is the start of a call or return, and can't be a whole one.
fn is_incomplete(line: &str) -> bool {
    match parts(line) {
        Some((_, rest, _)) if rest.starts_with("call ") => rest.contains('(') && !rest.contains(')'),
        Some((_, rest, _)) => "call".starts_with(rest) || "retur".starts_with(rest),
        None => line.starts_with('[') && !line.contains(']'),
    }
}

fn entry(
    name: &str,
    rest: &str,
    at: usize,
    object: &str,
    open: &mut std::collections::HashMap<String, (Function, Value)>,
) -> Result<Entry, SyntaxError> {
    let make_entry = |kind, function, value| Entry {
        kind,
        process: ProcessLabel::from_value(parse_untyped(name)),
        function,
        key: None,
        value,
        error: None,
        time: None,
        index: None,
        client: None,
        argument: None,
        node: None,
        term: None,
        committed: None,
        is_final: false,
    };
    if let Some(call) = rest.strip_prefix("call ") {
        let call = call.trim();
        let (method, arguments) = match call.split_once('(') {
            Some((method, arguments)) => match arguments.strip_suffix(')') {
                Some(arguments) => (method, arguments),
                None => return Err(SyntaxError::new(at, "unclosed parenthesis")),
            },
            None => call.split_once(' ').unwrap_or((call, "")),
        };
        let function = method_of(method.trim(), object);
        let argument = values(arguments);
        // Some tools record a read's result in its call.
        let is_nullary = takes_no_argument(&function);
        let (value, early_result) = if is_nullary { (Value::Nil, argument) } else { (argument, Value::Nil) };
        if !is_nullary && is_empty(&value) {
            return Err(SyntaxError::new(
                at,
                "an element named empty is indistinguishable from the result for an empty container",
            ));
        }
        let early_result = if is_empty(&early_result) { Value::Nil } else { early_result };
        open.insert(name.to_string(), (function.clone(), early_result));
        return Ok(make_entry(EntryType::Invoke, function, value));
    }
    let Some(returned) = rest.strip_prefix("return") else {
        return Err(SyntaxError::new(at, "expected call or return"));
    };
    let Some((function, early_result)) = open.remove(name) else {
        return Err(SyntaxError::new(at, format!("[{name}] returns from a call that it did not make")));
    };
    let returned = values(returned.trim().trim_start_matches("=>"));
    if takes_no_argument(&function) && is_empty(&returned) {
        return Ok(make_entry(EntryType::Complete(Outcome::Ok), function, Value::Nil));
    }
    Ok(make_entry(EntryType::Complete(Outcome::Ok), function, if returned.is_nil() { early_result } else { returned }))
}

/// Whether a result says that the container had no element.
fn is_empty(value: &Value) -> bool {
    matches!(value, Value::Text(word) | Value::Keyword(word) if word.eq_ignore_ascii_case("empty"))
}

fn values(text: &str) -> Value {
    let mut values: Vec<Value> = text.split(',').map(parse_untyped).collect();
    if values.len() == 1 { values.pop().unwrap_or_default() } else { Value::Vector(values) }
}

/// Maps a method to a function of the given data type. Both queues and stacks may use `add` and `rem`.
fn method_of(method: &str, object: &str) -> Function {
    let name = match (method, object) {
        ("add" | "put" | "enq", object) if object.contains("queue") => "enqueue",
        ("rem" | "remove" | "get" | "deq", object) if object.contains("queue") => "dequeue",
        ("add" | "put", object) if object.contains("stack") => "push",
        ("rem" | "remove" | "get", object) if object.contains("stack") => "pop",
        _ => method,
    };
    Function::named(name)
}

//! Replaces the values of a counterexample with small numbers and letters.

use std::collections::BTreeMap;

use duress_core::history::{EventKind, Imported, Value};

/// Maps 1, 2, … to a, b, …, z, a2, b2, ….
fn letters(number: u32) -> String {
    let letter = char::from(b'a' + ((number - 1) % 26) as u8);
    match (number - 1) / 26 {
        0 => letter.to_string(),
        round => format!("{letter}{}", round + 1),
    }
}

/// Consistently replaces integers with small ones, and strings with letters.
pub(super) fn renamed(history: &Imported) -> Imported {
    let mut names: BTreeMap<Value, Value> = BTreeMap::new();
    let mut history = history.clone();
    let mut numbers = 0;
    let mut texts = 0;
    let mut name = |value: &mut Value| {
        rename(value, &mut |leaf| {
            let known = names.entry(leaf.clone()).or_insert_with(|| match &*leaf {
                Value::Int(_) => {
                    numbers += 1;
                    Value::Int(numbers)
                }
                Value::Text(_) => {
                    texts += 1;
                    Value::Text(letters(texts).into())
                }
                other => other.clone(),
            });
            *leaf = known.clone();
        });
    };
    for operation in &mut history.operations {
        operation.op.key.iter_mut().for_each(&mut name);
        name(&mut operation.op.value);
        operation.result.iter_mut().for_each(&mut name);
    }
    for event in &mut history.events {
        match &mut event.kind {
            EventKind::Invoke(invocation) => {
                invocation.op.key.iter_mut().for_each(&mut name);
                name(&mut invocation.op.value);
            }
            EventKind::Complete(completion) => {
                completion.op.key.iter_mut().for_each(&mut name);
                name(&mut completion.op.value);
                name(&mut completion.result);
            }
            _ => {}
        }
    }
    history
}

fn rename(value: &mut Value, name: &mut dyn FnMut(&mut Value)) {
    match value {
        Value::Vector(items) => items.iter_mut().for_each(|item| rename(item, name)),
        Value::Set(items) => {
            items.iter_mut().for_each(|item| rename(item, name));
            items.sort();
        }
        Value::Map(entries) => {
            entries.iter_mut().for_each(|(key, value)| {
                rename(key, name);
                rename(value, name);
            });
            entries.sort();
        }
        Value::Tagged(_, inner) => rename(inner, name),
        leaf => name(leaf),
    }
}

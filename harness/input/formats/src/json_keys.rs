//! Chooses between keywords and strings for JSON object keys. By default `{"from": 1}` is `{:from 1}`. A key that also
//! occurs as a string, such as an account or register name, is a string everywhere.

use std::collections::HashSet;

use duress_core::history::{Operation, Value};
use smol_str::SmolStr;

/// Whether a value contains a map.
pub(crate) fn contains_map(value: &Value) -> bool {
    match value {
        Value::Map(_) => true,
        Value::Vector(items) => items.iter().any(contains_map),
        _ => false,
    }
}

/// Converts keyword keys to strings if they also occur as strings.
pub(crate) fn unify(operations: &mut [Operation]) {
    let texts = ambiguous_keys(operations);
    if texts.is_empty() {
        return;
    }
    for operation in operations {
        rename(&mut operation.op.value, &texts);
        operation.result.iter_mut().for_each(|result| rename(result, &texts));
    }
}

/// The keyword keys that also occur as strings. O(n).
pub(crate) fn ambiguous_keys(operations: &[Operation]) -> HashSet<SmolStr> {
    let all = || operations.iter().flat_map(|o| [o.op.key.as_ref(), Some(&o.op.value), o.result.as_ref()]).flatten();
    let mut names = HashSet::new();
    let mut texts = HashSet::new();
    all().for_each(|value| collect_names(value, &mut names));
    if !names.is_empty() {
        all().for_each(|value| collect_texts(value, &names, &mut texts));
    }
    texts
}

fn collect_names<'v>(value: &'v Value, names: &mut HashSet<&'v SmolStr>) {
    match value {
        Value::Vector(items) | Value::Set(items) => items.iter().for_each(|item| collect_names(item, names)),
        Value::Map(entries) => entries.iter().for_each(|(name, value)| {
            if let Value::Keyword(name) = name {
                names.insert(name);
            }
            collect_names(value, names);
        }),
        _ => {}
    }
}

fn collect_texts(value: &Value, names: &HashSet<&SmolStr>, texts: &mut HashSet<SmolStr>) {
    match value {
        Value::Text(text) if names.contains(text) => drop(texts.insert(text.clone())),
        Value::Vector(items) | Value::Set(items) => items.iter().for_each(|item| collect_texts(item, names, texts)),
        Value::Map(entries) => entries.iter().for_each(|(name, value)| {
            collect_texts(name, names, texts);
            collect_texts(value, names, texts);
        }),
        _ => {}
    }
}

fn rename(value: &mut Value, texts: &HashSet<SmolStr>) {
    match value {
        Value::Vector(items) => items.iter_mut().for_each(|item| rename(item, texts)),
        Value::Map(entries) => {
            for (name, value) in entries.iter_mut() {
                if let Value::Keyword(text) = name
                    && texts.contains(text)
                {
                    *name = Value::Text(std::mem::take(text));
                }
                rename(value, texts);
            }
            entries.sort();
        }
        _ => {}
    }
}

//! Fills the tables that rows refer to.

use std::hash::Hash;

use foldhash::HashMap;

use crate::history::Value;

/// The number of recent entries that [`share`] stores only once.
const MAX_SHARED: usize = 1 << 14;

/// Adds an entry to a table, and returns its index.
pub(super) fn add<T>(table: &mut Vec<T>, entry: T) -> u32 {
    table.push(entry);
    table.len() as u32 - 1
}

/// Like [`add`], unless the entry is among the `known` ones.
pub(super) fn share<T: Clone + Eq + Hash>(table: &mut Vec<T>, known: &mut HashMap<T, u32>, entry: T) -> u32 {
    if known.len() == MAX_SHARED {
        known.clear();
    }
    *known.entry(entry).or_insert_with_key(|entry| add(table, entry.clone()))
}

/// The memory that a value owns.
pub(super) fn nested_bytes(value: &Value) -> usize {
    let whole = |value| size_of::<Value>() + nested_bytes(value);
    match value {
        Value::Vector(items) | Value::Set(items) => items.iter().map(whole).sum(),
        Value::Map(entries) => entries.iter().map(|(key, value)| whole(key) + whole(value)).sum(),
        Value::Tagged(_, value) => whole(value),
        Value::Text(text) | Value::Number(text) if text.is_heap_allocated() => text.len(),
        _ => 0,
    }
}

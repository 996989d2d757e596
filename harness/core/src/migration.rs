//! Upgrades the documents of earlier releases when they are opened.
//!
//! This is the only module that knows an old name or parses old text. The rest of Duress reads and writes the current
//! formats alone. Each function leaves a damaged document as it is, so that the document's reader reports the damage.

pub mod clusters;
pub mod corpus;
pub mod history;
pub mod hunts;
pub mod names;
pub mod repro;
pub mod results;
pub mod scenario;
pub mod simulation;
pub mod trace;

use serde_json::Value;

/// Gives the fields of an object their current names. Each pair is `(current, old)`.
fn rename(object: &mut Value, renamed: &[(&str, &str)]) {
    for (current, old) in renamed {
        if let Some(value) = take(object, old) {
            object[current] = value;
        }
    }
}

/// Removes a field of an object.
fn take(object: &mut Value, field: &str) -> Option<Value> {
    object.as_object_mut()?.remove(field)
}

/// The items of the list in a field. None if the field is missing.
fn items<'a>(object: &'a mut Value, field: &str) -> &'a mut [Value] {
    object.get_mut(field).and_then(Value::as_array_mut).map(Vec::as_mut_slice).unwrap_or_default()
}

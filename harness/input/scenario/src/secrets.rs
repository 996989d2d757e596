//! The key `secrets`, by which a stored scenario or a repro refers to the sources of its secrets.

use std::path::{Path, PathBuf};

use duress_secrets::stored::{self, KEY, References, Values};
use serde_yaml::Value as Yaml;

use crate::document::{Located, Value};
use crate::error::Problem;

/// Removes the references from a document.
pub(crate) fn take_references(root: &mut Located) -> Result<References, Problem> {
    let Some(node) = root.remove(KEY) else { return Ok(References::default()) };
    serde_yaml::from_value::<Option<References>>(plain(&node))
        .map(Option::unwrap_or_default)
        .map_err(|error| Problem::new(&node.location, format!("{KEY}: {error}")))
}

/// Replaces the references of a document with the secrets at their sources. `base` is the directory of its file.
pub(crate) fn resolve(root: &mut Located, base: &Path) -> Result<(), Problem> {
    let Some(location) = root.get(KEY).map(|node| node.location.clone()) else { return Ok(()) };
    let references = take_references(root)?;
    let here: PathBuf = base.join(stored::directory(&plain(root)).unwrap_or_default());
    let values = references.values(&here, &Values::default(), &|token| contains(root, token));
    let values = values.map_err(|missing| Problem::new(&location, missing.to_string()))?;
    if let Some(project) = root.get_mut("target").and_then(|target| target.get_mut("file")) {
        fill(project, &|text| values.fill_project(text));
    }
    fill(root, &|text| values.fill(text));
    Ok(())
}

fn contains(node: &Located, token: &str) -> bool {
    let mut children = node.items().iter().chain(node.entries().iter().map(|entry| &entry.value));
    node.scalar().is_some_and(|text| text.contains(token)) || children.any(|child| contains(child, token))
}

fn fill(node: &mut Located, filled: &dyn Fn(&str) -> String) {
    if let Some(text) = node.scalar() {
        let new = filled(text);
        if new != text {
            node.value = Value::string(new);
        }
    }
    node.items_mut().iter_mut().for_each(|item| fill(item, filled));
    node.entries_mut().for_each(|(_, value)| fill(value, filled));
}

/// A document without its locations. Every scalar is a string.
fn plain(node: &Located) -> Yaml {
    match &node.value {
        Value::Scalar { .. } => node.as_text().map_or(Yaml::Null, Yaml::from),
        Value::List(items) => items.iter().map(plain).collect(),
        Value::Map(entries) => {
            Yaml::Mapping(entries.iter().map(|entry| (entry.key.as_str().into(), plain(&entry.value))).collect())
        }
    }
}

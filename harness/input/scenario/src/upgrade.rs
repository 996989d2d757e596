//! Gives the keys of a scenario their current names before it is read. [`Scope`] knows the old ones.

use duress_core::migration::scenario::Scope;
use duress_core::plugin::PluginCatalog;
use duress_yaml::{Entry, Node, Value};

use crate::error::{Problem, SourceLocation};

/// The format of the scenarios that this release writes.
pub(crate) const FORMAT: u64 = 1;

/// Refuses a scenario of a later release, whose other keys may mean nothing to this one.
pub(crate) fn check_format(root: &Node<SourceLocation>) -> Result<(), Problem> {
    // Other documents have formats of their own.
    let Some(node) = root.get("format").filter(|_| root.get("target").is_some()) else { return Ok(()) };
    match node.as_text().and_then(|text| text.parse::<u64>().ok()) {
        Some(format) if format > FORMAT => {
            let message = format!("the scenario has format {format}; this version of Duress reads format {FORMAT}");
            Err(Problem::new(&node.location, message).suggest("upgrade Duress"))
        }
        _ => Ok(()),
    }
}

/// Gives each key at or below `node` its current name. The locations stay, so errors point at the user's text.
pub(crate) fn upgrade(
    node: &mut Node<SourceLocation>,
    scope: Scope,
    plugins: &PluginCatalog<'_>,
) -> Result<(), Problem> {
    let in_map = scope.with_plugin(node.text_at("kind"), plugins);
    match &mut node.value {
        _ if matches!(scope, Scope::Verbatim) => Ok(()),
        Value::Scalar { .. } => Ok(()),
        Value::List(items) => items.iter_mut().try_for_each(|item| upgrade(item, scope.enter("0"), plugins)),
        Value::Map(entries) => {
            rename_keys(entries, in_map)?;
            entries.iter_mut().try_for_each(|entry| upgrade(&mut entry.value, in_map.enter(&entry.key), plugins))
        }
    }
}

fn rename_keys(entries: &mut [Entry<SourceLocation>], scope: Scope) -> Result<(), Problem> {
    for index in 0..entries.len() {
        let old = &entries[index].key;
        let current = scope.current(old);
        if current == old {
            continue;
        }
        if let Some(other) = entries.iter().position(|entry| entry.key == current) {
            let message = format!("duplicate key: `{old}` is an old name of `{current}`");
            let problem = Problem::new(&entries[index.max(other)].location, message);
            return Err(problem.suggest(format!("keep only `{current}`")));
        }
        entries[index].key = current.to_owned();
    }
    Ok(())
}

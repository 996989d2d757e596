//! The option `after`: the nodes that must be ready before a node starts.

use duress_clients::placeholders::{SERVER_PREFIX, group};
use duress_clients::settings::SettingResult;
use duress_core::history::Host;
use duress_core::plugin::{OptionError, Opts};
use smol_str::SmolStr;

use crate::admin;

/// The name that selects the nodes that serve clients, as the placeholder does.
const SERVERS: &str = "nodes";

/// The path of a node's `after`, and its names.
fn after<'a>(options: &'a Opts, node: &str) -> (String, &'a [SmolStr]) {
    match admin::entry(options, "groups", group(node)) {
        Some(own) => (format!("groups.{}.after", group(node)), own.words("after")),
        None => ("after".into(), options.words("after")),
    }
}

fn selects(name: &str, node: &str) -> bool {
    name == node || group(node) == if name == SERVERS { SERVER_PREFIX } else { name }
}

/// The nodes that `nodes[node]` waits for. With `after: [n1]`, the first node does not wait for itself.
pub(crate) fn prerequisites(options: &Opts, nodes: &[Host], node: usize) -> Vec<usize> {
    let (_, names) = after(options, &nodes[node]);
    let is_named = |other: &usize| names.iter().any(|name| *name != nodes[node] && selects(name, &nodes[*other]));
    (0..nodes.len()).filter(is_named).collect()
}

/// Refuses unknown names and cycles.
pub(crate) fn check(options: &Opts, nodes: &[Host]) -> SettingResult<()> {
    for (path, names) in nodes.iter().map(|node| after(options, node)) {
        if let Some(name) = names.iter().find(|name| !nodes.iter().any(|node| selects(name, node))) {
            let groups = options.groups("groups").iter().map(|(name, _)| name.as_str());
            let known: Vec<&str> = groups.chain([SERVERS]).collect();
            let problem = OptionError::at(&path, format!("target.{path}: there is no group or node {name:?}"));
            return Err(problem.suggest(format!("use a node's name, or one of: {}", known.join(", "))));
        }
    }
    let mut waiting: Vec<(usize, Vec<usize>)> =
        (0..nodes.len()).map(|node| (node, prerequisites(options, nodes, node))).collect();
    for _ in nodes {
        let unstarted: Vec<usize> = waiting.iter().map(|(node, _)| *node).collect();
        waiting.retain(|(_, others)| others.iter().any(|other| unstarted.contains(other)));
    }
    waiting.last().map_or(Ok(()), |(node, _)| {
        let (path, _) = after(options, &nodes[*node]);
        let names: Vec<&str> = waiting.iter().map(|(node, _)| nodes[*node].as_str()).collect();
        let message = format!("target.{path}: {} would never start, because `after` forms a cycle", names.join(", "));
        Err(OptionError::at(path, message).suggest("remove one of the names"))
    })
}

//! Says where the faults of a run went beyond the target's stated assumptions, which may explain a finding.

use std::collections::BTreeSet;

use duress_checker_api::{Run, text};
use duress_core::history::{Host, takes_down};
use duress_scenario::Scenario;

/// Faults that lose or change synced data.
const DATA_FAULTS: [&str; 5] = ["wipe", "restore", "damage", "bit-flip", "sync-lies"];

/// Sentences for a finding, each with a leading space. Nodes that are down at once can only explain an `outage`.
pub(super) fn exceeded(scenario: &Scenario, run: &Run<'_>, is_outage: bool) -> String {
    let facts = scenario.target.facts();
    let servers: Vec<Host> = facts.names().into_iter().take(facts.serving_nodes().into()).collect();
    let hit = |hosts: &BTreeSet<&Host>| servers.iter().filter(|node| hosts.contains(node)).count();
    let count = servers.len();
    let quorum = facts.quorum.map(usize::from);
    let injected = || run.faults.iter().filter(|fault| fault.start.is_some());
    let mut notes = Vec::new();

    let damaging = || injected().filter(|fault| DATA_FAULTS.contains(&fault.kind.as_str()));
    let damaged: BTreeSet<&Host> = damaging().flat_map(|fault| &fault.hosts).collect();
    if !damaged.is_empty() {
        let kinds: BTreeSet<&str> = damaging().map(|fault| fault.kind.as_str()).collect();
        let intact = count - hit(&damaged);
        let extent = match quorum {
            Some(quorum) if intact < quorum => format!(", so fewer nodes than `target.quorum` ({quorum}) kept theirs"),
            None if intact <= count / 2 => ", so no majority kept its data".into(),
            _ => ", which many protocols do not tolerate".into(),
        };
        let kinds = text::list(&Vec::from_iter(kinds), 5);
        let nodes = text::list(&Vec::from_iter(&damaged), 5);
        notes.push(format!("{kinds} faults put synced data on {nodes} at risk{extent}"));
    }

    let downs = || injected().filter(|fault| takes_down(&fault.kind) && !["exit", "halt"].contains(&&*fault.kind));
    let down_at = |at| hit(&downs().filter(|fault| fault.overlaps(at, at)).flat_map(|fault| &fault.hosts).collect());
    if let Some(quorum) = quorum.filter(|_| is_outage)
        && let Some(down) = downs().filter_map(|fault| fault.start).map(down_at).max()
        && count - down < quorum
    {
        notes.push(format!("{down} of {count} nodes were down at once, leaving fewer than `target.quorum` ({quorum})"));
    }
    if facts.assumes.to_lowercase().contains("clock") && injected().any(|fault| fault.kind.starts_with("clock")) {
        notes.push("clocks were skewed".into());
    }
    if notes.is_empty() {
        return String::new();
    }
    let stated = Some(facts.assumes.trim_end_matches('.')).filter(|stated| !stated.is_empty());
    let stated = stated.map(|stated| format!(" The target's assumptions: {stated}.")).unwrap_or_default();
    format!(" The faults may exceed the target's assumptions: {}.{stated}", notes.join("; "))
}

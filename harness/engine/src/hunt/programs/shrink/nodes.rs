//! Derives a smaller cluster, where that cannot change the meaning of a scenario.

use std::collections::BTreeMap;

use duress_core::history::Host;
use duress_fault::{Fault, Selector};
use duress_hunt::reduce::Input;
use duress_scenario::Scenario;

use super::candidate::Candidate;
use crate::hunt::programs::sizes;

/// The next smaller cluster, if there is a meaningful one. The victims of `current` must be pinned.
///
/// With faults or a quorum, the size keeps its parity, so that majorities and ties stay what they were.
pub(super) fn smaller(current: &Candidate) -> Option<Candidate> {
    let scenario = &current.scenario;
    let target = &current.scenario.target;
    let quorum = sizes::quorum(target);
    let step = if current.faults.is_empty() && quorum.is_none() { 1 } else { 2 };
    let min = if quorum.is_some() { 3 } else { 1 };
    let count = target.nodes().checked_sub(step).filter(|count| *count >= min)?;
    let names = scenario.node_names();
    let (kept, dropped) = names.split_at(count.into());
    let is_uniform = target.facts().groups.len() == 1
        && target.administration().absent.is_empty()
        && !current.faults.iter().any(|timed| matches!(timed.fault, Fault::Admin { .. }))
        && !mentions(scenario, &[dropped, &[target.nodes().to_string().into()]].concat());
    let smaller = sizes::with_nodes(target, count).filter(|smaller| is_uniform && smaller.nodes() == count)?;

    // A victim among the dropped nodes takes the place of a node that no fault hits.
    let is_victim = |node: &&Host| {
        let mut selectors = current.faults.iter().filter_map(|timed| timed.fault.selector());
        selectors.any(|selector| matches!(selector, Selector::Names(names) if names.contains(node)))
    };
    let mut spare = kept.iter().rev().filter(|node| !is_victim(node));
    let mut renamed: BTreeMap<&Host, Option<&Host>> = dropped.iter().map(|node| (node, None)).collect();
    for victim in dropped.iter().filter(is_victim) {
        let replaced = spare.next()?;
        renamed.extend([(victim, Some(replaced)), (replaced, None)]);
    }
    let rename = |host: &Host| renamed.get(host).copied().unwrap_or(Some(host)).cloned();
    Some(current.edited(|scenario| scenario.target = smaller).renamed(rename))
}

/// Whether the target's commands or files contain one of `words`. They may then fix the size or the members.
fn mentions(scenario: &Scenario, words: &[Host]) -> bool {
    let Ok(mut yaml) = duress_yaml::from_str::<serde_yaml::Value>(&scenario.to_yaml()) else { return true };
    let Some(target) = yaml.get_mut("target").and_then(serde_yaml::Value::as_mapping_mut) else { return true };
    target.retain(|key, _| {
        !matches!(key.as_str(), Some("nodes" | "quorum" | "vary" | "here" | "guarantees" | "assumptions"))
    });
    let text = serde_yaml::to_string(target).unwrap_or_default();
    text.split(|c: char| !c.is_alphanumeric()).any(|word| words.iter().any(|wanted| wanted == word))
}

//! Derives the scenarios with other numbers of nodes, for `target.vary.nodes` and for shrinking.

use std::collections::BTreeSet;

use duress_core::plugin::Value;
use duress_fault::{Kind, On, Plan};
use duress_scenario::{Faults, Override, Scenario, Target};

use super::settings;

const QUORUM: &str = "quorum";
const FINAL_CHECKS: &str = "final_checks";

/// The numbers of nodes that a hunt may draw, apart from the target's own.
pub(super) fn others(target: &Target) -> BTreeSet<u16> {
    let Some(range) = settings::node_range(target) else { return BTreeSet::new() };
    let bounds = range.maybe_integer("min").zip(range.maybe_integer("max"));
    let listed = range.words("values").iter().filter_map(|text| text.parse().ok());
    let all = bounds.into_iter().flat_map(|(min, max)| min as u16..=max as u16).chain(listed);
    all.filter(|nodes| *nodes != target.nodes()).collect()
}

/// The target's quorum, if it declares one.
pub(super) fn quorum(target: &Target) -> Option<u64> {
    target.options().has(QUORUM).then(|| target.options().maybe_integer(QUORUM)).flatten()
}

/// The target with another number of nodes. `None` if it has a quorum that is no majority, or would be invalid.
pub(super) fn with_nodes(target: &Target, nodes: u16) -> Option<Target> {
    let majority = |nodes: u16| u64::from(nodes / 2 + 1);
    let resized = target.with_nodes(nodes)?;
    let Some(quorum) = quorum(target) else { return Some(resized) };
    let mut options = Some(resized.options().clone()).filter(|_| quorum == majority(target.nodes()))?;
    options.set(QUORUM, Value::Integer(majority(nodes))).ok()?;
    Target::new(resized.plugin, options).ok()
}

/// The scenario with another number of nodes, and with the random faults that suit them.
pub(super) fn resized(scenario: &Scenario, nodes: u16) -> Result<Scenario, String> {
    let problem = "the target is not valid; its quorum must be a majority, and no option may name a missing node";
    let target = with_nodes(&scenario.target, nodes).ok_or(problem)?;
    let faults = match &scenario.faults {
        Faults::Planned(plan) => Faults::Planned(fitted(plan, &target).ok_or("none of the faults is possible")?),
        faults => faults.clone(),
    };
    Ok(Scenario { target, faults, ..scenario.clone() })
}

/// The further changes that a resized target needs. A single node has none to be compared with, so its final checks only
/// have to succeed.
pub(super) fn overrides(target: &Target) -> Vec<Override> {
    let checks =
        (target.members() == 1 && target.options().has(FINAL_CHECKS)).then(|| target.options().groups(FINAL_CHECKS));
    let succeed =
        |name| Override::option("target.vary.nodes", &format!("target.{FINAL_CHECKS}.{name}.expect"), "success");
    checks.into_iter().flatten().map(|(name, _)| succeed(name)).collect()
}

/// The part of a plan that is possible in a target, if there is any.
pub(super) fn fitted(plan: &Plan, target: &Target) -> Option<Plan> {
    let mut plan = plan.clone().fit(target.members().into(), target.has_leader());
    let drawable = plan.drawable_kinds();
    let is_single = target.members() < 2;
    let needs_peers = |kind: &Kind| kind.on() == On::Links || matches!(kind, Kind::RemoveNode | Kind::ReplaceNode);
    plan.kinds.retain(|kind| drawable.contains(kind) && !(is_single && needs_peers(kind)));
    plan.effects.retain(|kind, _| plan.kinds.contains(kind));
    (!plan.kinds.is_empty()).then_some(plan)
}

//! Checks that a partitioned store spreads its collections evenly, by counting each node's replicas at the end.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::admin::non_members;
use duress_core::plugin::{Opt, Opts};

use crate::findings::{Entry, Findings, Unreadable, member_count, succeeded};

pub(crate) const MAX_LOAD: Opt = Opt::number(
    "max_load",
    1.0..=1_024.0,
    2.0,
    "Limit on a node's replicas of the first 500 keys, as a multiple of the mean. Needs `inspect`.",
)
.unset();

/// The number of keys whose placement is compared. It is independent of the option `keys`, which hunts lower.
const SAMPLE: u64 = 500;

/// The number of keys that each node must be asked for.
pub(crate) fn sample(options: &Opts) -> u64 {
    options.maybe_number(MAX_LOAD.name).map_or(0, |_| SAMPLE)
}

/// Adds the comparison with [`MAX_LOAD`], if that is set.
pub(crate) fn check(run: &Run<'_>, options: &Opts, mut findings: Findings) -> Result<Findings, Unreadable> {
    let Some(limit) = options.maybe_number(MAX_LOAD.name) else { return Ok(findings) };
    let outside = non_members(run.events);
    let is_member = |copy: &Entry<'_>| copy.operation.node.as_ref().is_some_and(|node| !outside.contains(node));
    let mut answered = BTreeSet::new();
    let mut replicas = BTreeMap::<&str, Vec<Entry<'_>>>::new();
    let is_sampled = |copy: &Entry<'_>| copy.is_final && copy.key().is_ok_and(|key| (0..SAMPLE as i64).contains(&key));
    for copy in succeeded(run, "inspect").into_iter().filter(|copy| is_sampled(copy) && is_member(copy)) {
        // A node answers nil for a collection that it does not replicate.
        if answered.insert((copy.node(), copy.key()?)) && !copy.result().is_nil() {
            replicas.entry(copy.node()).or_default().push(copy);
        }
    }
    let members = member_count(run);
    let expected = SAMPLE as usize * members;
    findings.cover("placements inspected for `max_load`", answered.len(), expected);
    let busiest = replicas.iter().max_by_key(|(_, copies)| copies.len());
    findings.cover("nodes with replicas", replicas.len(), replicas.len());
    let Some((node, copies)) = busiest.filter(|_| answered.len() == expected) else { return Ok(findings) };
    let load = (copies.len() * members) as f64 / replicas.values().map(Vec::len).sum::<usize>() as f64;
    let description = format!("The busiest node, {node}, has {load:.2} times the mean number of replicas");
    findings.metrics.push(("max_load", load));
    if load > limit {
        findings.violation(
            AnomalyKind::named("imbalance"),
            format!("{description}; the limit is {limit}."),
            &copies[..1],
        );
    }
    findings.conclude(format!("{description}."))
}

//! The `lookups` workload asks for the owners of positions on a ring of 32-bit identifiers.
//!
//! At the end, each node states its identifier and the keys that it claims. The claims must cover the ring exactly once.
//! A lookup must return the first live member at or after its key, if the ring was at rest: the only active faults are
//! crashes and removals, and nothing has changed for the time `within`. The identifiers of former members come from
//! their `ring-id` facts.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, FaultSpan, Run};
use duress_core::history::admin::MEMBER;
use duress_core::history::{EventKind, Fact, Phase, Time, Value, takes_down};
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, keyed_op, rate};
use crate::findings::{Entry, Findings, Unreadable, member_count, succeeded};

const RING_SIZE: i64 = 1 << 32;
const FINAL_LOOKUPS: u64 = 64;

pub(crate) static WORKLOAD: Definition = Definition {
    name: "lookups",
    description: "looks up keys on a ring; at rest, each key must have one owner, which lookups return",
    options: &[
        Opt::concurrency(),
        rate(50.0),
        Opt::ops(),
        Opt::millis("within", 0..=600_000, 2_000, "Time after a fault's start or end until lookups must be right."),
    ],
    functions: &["lookup", "claim"],
    next: |_, draw| keyed_op("lookup", draw.decide(0).below(RING_SIZE as u64), Value::Nil),
    finale: |progress| {
        let keys = (0..FINAL_LOOKUPS).map(|number| progress.seed.decide(&[number]).below(RING_SIZE as u64).into());
        [progress.on_each_node("claim"), progress.on_each_key("lookup", keys)].concat()
    },
    property: "ownership",
    check,
    limit: None,
    model: |_| None,
};

fn facts<'a>(run: &Run<'a>, name: &'static str) -> impl Iterator<Item = (Time, &'a Fact)> {
    run.events.iter().filter_map(move |event| match &event.kind {
        EventKind::Fact(fact) if fact.what == name => Some((event.time, fact)),
        _ => None,
    })
}

/// The nodes that are down during a lookup, or `None` if the ring was not at rest. `changes` are the ascending times of
/// the membership changes.
fn down_during<'a>(run: &'a Run<'_>, lookup: Entry<'_>, within: u64, changes: &[Time]) -> Option<Vec<&'a str>> {
    if lookup.is_final {
        return Some(Vec::new());
    }
    let from = Time(lookup.operation.invoked_at().0.checked_sub(within)?);
    let to = lookup.operation.completed_at()?;
    let is_steady = |fault: &FaultSpan| {
        let is_absence = takes_down(&fault.kind) || fault.kind == "remove-node";
        is_absence && fault.start <= Some(from) && fault.end.is_none_or(|end| end > to)
    };
    let last_change = changes[..changes.partition_point(|change| *change <= to)].last().copied();
    let is_at_rest =
        run.phase_start(Phase::Main).max(last_change) <= Some(from) && run.faults_during(from, to).all(is_steady);
    is_at_rest
        .then(|| run.faults_during(from, to).flat_map(|fault| fault.hosts.iter().map(|host| host.as_str())).collect())
}

/// Compares each lookup at rest with the members of its time, and returns the number of such lookups. `ids` has the
/// identifiers of the final members.
fn check_lookups<'a>(
    run: &'a Run<'_>,
    mut ids: BTreeMap<&'a str, i64>,
    within: u64,
    findings: &mut Findings,
) -> Result<usize, Unreadable> {
    for (_, fact) in facts(run, "ring-id") {
        fact.value.as_int().into_iter().for_each(|id| _ = ids.entry(fact.node.as_str()).or_insert(id));
    }
    let ring: BTreeSet<(i64, &str)> = ids.iter().map(|(node, id)| (*id, *node)).collect();
    let nodes = run.header.iter().flat_map(|header| &header.nodes).map(|node| node.as_str());
    let without_id: Vec<&str> = nodes.filter(|node| !ids.contains_key(node)).collect();
    let times: Vec<Time> = facts(run, MEMBER).map(|(time, _)| time).collect();
    let mut changes = facts(run, MEMBER).peekable();
    let mut absent = BTreeSet::new();
    let mut checked = 0;
    for lookup in succeeded(run, "lookup") {
        while let Some((_, change)) = changes.next_if(|(time, _)| *time <= lookup.operation.invoked_at()) {
            match change.value {
                Value::Bool(false) => absent.insert(change.node.as_str()),
                _ => absent.remove(&change.node.as_str()),
            };
        }
        let are_ids_known = || without_id.iter().all(|node| absent.contains(node));
        let Some(down) = down_during(run, lookup, within, &times).filter(|_| are_ids_known()) else { continue };
        let key = lookup.key()?;
        let answer = lookup.require(lookup.result().as_text())?.as_str();
        let is_gone = |node: &str| down.contains(&node) || absent.contains(&node);
        let mut clockwise = ring.range((key, "")..).chain(ring.range(..(key, ""))).map(|(_, node)| *node);
        if let Some(owner) = clockwise.find(|node| !is_gone(node)).filter(|owner| *owner != answer) {
            let state = if is_gone(answer) { ", which was down" } else { "" };
            findings.violation(
                AnomalyKind::named("wrong_owner"),
                format!("The lookup of {key} returned {answer}{state}; the owner was {owner}."),
                &[lookup],
            );
        }
        checked += 1;
    }
    Ok(checked)
}

fn check(run: &Run<'_>, options: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    findings.cover_nodes(run, "claim");
    let mut ring = BTreeMap::new();
    for claim in succeeded(run, "claim").into_iter().filter(|claim| claim.is_final && !claim.result().is_nil()) {
        ring.insert(claim.field("id")?, claim);
    }
    let nodes = member_count(run);
    findings.cover("claims compared", ring.len(), nodes);
    if ring.len() < nodes {
        return Ok(findings);
    }
    for (claim, next) in ring.values().zip(ring.values().cycle().skip(1)) {
        let last = claim.field("last")?;
        let first = next.field("first")?;
        if last.wrapping_add(1).rem_euclid(RING_SIZE) != first {
            let node = claim.node();
            let other = next.node();
            let description = format!(
                "Keys have two owners or none: the range of {node} ends at {last}, and that of {other} starts at {first}."
            );
            findings.violation(AnomalyKind::named("broken_ring"), description, &[*claim, *next]);
        }
    }
    let ids = ring.iter().map(|(id, claim)| (claim.node(), *id)).collect();
    let checked = check_lookups(run, ids, options.duration("within").as_nanos() as u64, &mut findings)?;
    findings.cover("lookups at rest", checked, checked);
    findings.conclude(format!("Each key has one owner, and {} at rest returned it.", count(checked, "lookup")))
}

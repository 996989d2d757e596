//! The `lookups` workload asks for the owners of positions on a ring of 32-bit identifiers.
//!
//! At the end, each node states its identifier and the keys that it claims. The claims must cover the ring exactly once.
//! A lookup must return the first live node at or after its key, if the ring was at rest: the only active faults are
//! crashes, nothing has changed for the time `within`, and the members are the final ones.

use duress_checker_api::text::count;
use duress_checker_api::{FaultSpan, Run};
use duress_collections::SortedMap;
use duress_core::history::admin::MEMBER;
use duress_core::history::{Event, EventKind, Phase, Time, Value, takes_down};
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
    model: |_| None,
};

/// The nodes that are down during a lookup, or `None` if the ring was not at rest.
fn down_during<'a>(
    run: &'a Run<'_>,
    lookup: Entry<'_>,
    within: u64,
    last_change: Option<Time>,
) -> Option<Vec<&'a str>> {
    if lookup.is_final {
        return Some(Vec::new());
    }
    let (from, to) = (Time(lookup.operation.invoked_at().0.checked_sub(within)?), lookup.operation.completed_at()?);
    let is_steady = |fault: &FaultSpan| {
        takes_down(&fault.kind) && fault.start <= Some(from) && fault.end.is_none_or(|end| end > to)
    };
    let is_at_rest =
        run.phase_start(Phase::Main).max(last_change) <= Some(from) && run.faults_during(from, to).all(is_steady);
    is_at_rest
        .then(|| run.faults_during(from, to).flat_map(|fault| fault.hosts.iter().map(|host| host.as_str())).collect())
}

fn check(run: &Run<'_>, options: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    findings.cover_nodes(run, "claim");
    let mut ring = SortedMap::new();
    for claim in succeeded(run, "claim").into_iter().filter(|claim| claim.is_final && !claim.result().is_nil()) {
        ring.insert(claim.field("id")?, claim);
    }
    let nodes = member_count(run);
    findings.cover("claims compared", ring.len(), nodes);
    if ring.len() < nodes {
        return Ok(findings);
    }
    for (claim, next) in ring.values().zip(ring.values().cycle().skip(1)) {
        let (last, first) = (claim.field("last")?, next.field("first")?);
        if last.wrapping_add(1).rem_euclid(RING_SIZE) != first {
            let (node, other) = (claim.node(), next.node());
            let description = format!(
                "Keys have two owners or none: the range of {node} ends at {last}, and that of {other} starts at {first}."
            );
            findings.violation(description, &[*claim, *next]);
        }
    }
    let (within, mut checked) = (options.duration("within").as_nanos() as u64, 0);
    // The claims give the identifiers of the final members only.
    let is_change = |event: &&Event| matches!(&event.kind, EventKind::Fact(fact) if fact.what == MEMBER);
    let last_change = run.events.iter().rfind(is_change).map(|event| event.time);
    for lookup in succeeded(run, "lookup") {
        let Some(down) = down_during(run, lookup, within, last_change) else { continue };
        let (key, answer) = (lookup.key()?, lookup.require(lookup.result().as_text())?);
        let mut clockwise = ring.range(key..).chain(ring.range(..key)).map(|(_, claim)| claim.node());
        if let Some(owner) = clockwise.find(|node| !down.contains(node)).filter(|owner| owner != answer) {
            let state = if down.contains(&answer.as_str()) { ", which was down" } else { "" };
            findings
                .violation(format!("The lookup of {key} returned {answer}{state}; the owner was {owner}."), &[lookup]);
        }
        checked += 1;
    }
    findings.cover("lookups at rest", checked, checked);
    findings.conclude(format!("Each key has one owner, and {} at rest returned it.", count(checked, "lookup")))
}

//! The `events` workload publishes events with a topic and a price, and finally asks every node for its subscription and
//! its deliveries.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::{Outcome, Value};
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, keyed_op, rate};
use crate::findings::{Entry, Findings, Unreadable, invoked, succeeded};

const TOPICS: u64 = 4;
const PRICES: u64 = 100;

pub(crate) static WORKLOAD: Definition = Definition {
    name: "events",
    description: "publishes events; subscribers must get each matching one at least once, in publisher order",
    options: &[Opt::concurrency(), rate(50.0), Opt::ops()],
    functions: &["publish", "deliveries"],
    next: |_, draw| {
        let event = Value::record([("id", draw.unique.into()), ("price", draw.decide(1).below(PRICES).into())]);
        keyed_op("publish", draw.decide(0).below(TOPICS), event)
    },
    finale: |progress| progress.on_each_node("deliveries"),
    property: "delivery",
    check,
    limit: None,
    model: |_| None,
};

/// Whether an event satisfies every condition of a subscription.
fn matches(subscription: &Value, event: Entry<'_>) -> bool {
    let op = &event.operation.op;
    let condition = |name: &str| subscription.get(name);
    let price = op.value.get("price");
    condition("topic").is_none_or(|topic| Some(topic) == op.key.as_ref())
        && condition("min-price").is_none_or(|min| price >= Some(min))
        && condition("max-price").is_none_or(|max| price <= Some(max))
}

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let mut events = BTreeMap::new();
    for event in invoked(run, "publish").into_iter().filter(|event| event.operation.outcome != Outcome::Fail) {
        events.insert(event.require(event.operation.op.value.get("id").and_then(Value::as_int))?, event);
    }
    let mut findings = Findings::default();
    let mut deliveries = 0;
    for read in succeeded(run, "deliveries") {
        let node = read.node();
        let subscription = read.require(read.result().get("subscription"))?;
        // The latest acknowledged event of each publisher that has been delivered.
        let mut seen = BTreeSet::new();
        let mut latest = BTreeMap::new();
        for id in read.integers(read.result().get("events"))?.into_iter().filter(|id| seen.insert(*id)) {
            let Some(event) = events.get(&id).filter(|event| matches(subscription, **event)) else {
                findings.violation(
                    AnomalyKind::Unexpected,
                    format!("{node} got event {id}, which is not a published event that it wants."),
                    &[read],
                );
                continue;
            };
            if event.operation.outcome == Outcome::Ok
                && let Some((later_id, later)) = latest.insert(event.operation.process, (id, *event))
                && later.index > event.index
            {
                let description =
                    format!("{node} got event {later_id} before event {id}, against the order of their publisher.");
                findings.violation(AnomalyKind::named("out_of_order"), description, &[*event, later, read]);
            }
        }
        let is_due = |event: Entry<'_>| event.operation.outcome == Outcome::Ok && matches(subscription, event);
        let missed: Vec<_> = events.iter().filter(|(id, event)| is_due(**event) && !seen.contains(*id)).collect();
        if let (Some((id, event)), true) = (missed.first(), read.is_final) {
            let missed = count(missed.len(), "matching event");
            findings.violation(
                AnomalyKind::Lost,
                format!("{node} never got {missed}, such as {id}."),
                &[**event, read],
            );
        }
        deliveries += seen.len();
    }
    findings.cover("notifications checked", deliveries, deliveries);
    findings.cover_nodes(run, "deliveries");
    findings.conclude(format!(
        "Subscribers got every matching event in order; {} checked.",
        count(deliveries, "notification")
    ))
}

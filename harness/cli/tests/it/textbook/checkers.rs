//! Each checker notices one wrong reply in an otherwise valid history. These are the violations that no setting causes.

use duress::Verdict::{self, Invalid, Unknown, Valid};
use duress_core::history::{Completion, Event, EventKind, Outcome, Value};

use super::{EXAMPLES, report, simulate};

/// Changes the last successful, non-nil reply to `function`.
#[track_caller]
fn check(system: &str, settings: &str, function: &str, edit: fn(&mut Completion), verdict: Verdict, text: &str) {
    let simulated = simulate(&format!("{system}.yaml"), settings, 1);
    let mut events = simulated.run.events.clone();
    let completions = events.iter_mut().rev().filter_map(|event| match &mut event.kind {
        EventKind::Complete(one) if one.op.name() == function && !one.result.is_nil() => Some(one),
        _ => None,
    });
    completions.take(1).for_each(edit);
    let results = simulated.check_events(&events);
    let (_, checker) = EXAMPLES.iter().find(|one| one.0 == system).unwrap();
    let report = report(&results, checker);
    assert!(report.verdict == verdict && report.summary.contains(text), "{:?}: {}", report.verdict, report.summary);
}

fn items(list: &mut Value) -> &mut Vec<Value> {
    let Value::Vector(items) = list else { panic!("{list} is not a list") };
    items
}

fn field<'a>(map: &'a mut Value, name: &'static str) -> &'a mut Value {
    let Value::Map(entries) = map else { panic!("{map} is not a map") };
    &mut entries.iter_mut().find(|(key, _)| *key == Value::keyword(name)).unwrap().1
}

fn invent(list: &mut Value) {
    items(list).push(Value::Int(1 << 40));
}

#[test]
fn invented_and_missing_data_is_invalid() {
    check("dynamo", "", "list", |read| invent(&mut read.result), Invalid, "never inserted");
    check("dynamo", "", "inspect", |read| items(&mut read.result).clear(), Invalid, "The replica of");
    check("gossip", "", "updates", |read| invent(&mut read.result), Invalid, "never submitted");
    check("pubsub", "", "deliveries", |read| invent(field(&mut read.result, "events")), Invalid, "not a published");
    check("mapreduce", "", "output", |read| items(&mut read.result).clear(), Invalid, "0 times instead of 1");
    check("proof-of-stake", "", "ledger", |read| items(&mut read.result).clear(), Invalid, "is unspent");
    check("escrow", "", "settlements", |read| items(field(&mut read.result, "paid")).clear(), Invalid, "no ledger");
    check("chord", "", "lookup", |read| read.result = "n9".into(), Invalid, "returned n9");
}

#[test]
fn events_out_of_order_are_invalid() {
    check("pubsub", "", "deliveries", |read| items(field(&mut read.result, "events")).reverse(), Invalid, "order");
}

#[test]
fn a_vector_clock_must_not_order_concurrent_events() {
    let relabel = |read: &mut Completion| *field(&mut read.result, "clock") = "vector".into();
    check("logical-clocks", "target.clock=lamport", "events", relabel, Invalid, "did not happen before");
}

#[test]
fn a_failed_final_read_leaves_the_verdict_unknown() {
    let fail = |read: &mut Completion| (read.outcome, read.result) = (Outcome::Fail, Value::Nil);
    for (system, function) in [
        ("erasure", "fetch"),
        ("dynamo", "inspect"),
        ("gfs", "list"),
        ("chord", "claim"),
        ("gossip", "updates"),
        ("pubsub", "deliveries"),
        ("swarm", "download"),
        ("mapreduce", "output"),
        ("proof-of-work", "ledger"),
        ("escrow", "settlements"),
        ("logical-clocks", "events"),
    ] {
        check(system, "", function, fail, Unknown, "No verdict");
    }
}

#[test]
fn replicas_that_were_never_inspected_leave_the_verdict_unknown() {
    let simulated = simulate("dynamo.yaml", "", 1);
    let mut events = simulated.run.events.clone();
    events.retain(|event| match &event.kind {
        EventKind::Invoke(one) => one.op.name() != "inspect" || one.op.key != Some(Value::Int(0)),
        EventKind::Complete(one) => one.op.name() != "inspect" || one.op.key != Some(Value::Int(0)),
        _ => true,
    });
    assert_eq!(report(&simulated.check_events(&events), "collections").verdict, Unknown);
}

#[test]
fn a_replica_that_answers_twice_does_not_stand_for_another() {
    check("dynamo", "", "inspect", |read| read.node = Some("n1".into()), Unknown, "copies inspected");
}

#[test]
fn the_load_is_not_compared_without_every_placement() {
    let results = simulate("virtual-nodes.yaml", "target.virtual_nodes=1 workload.inspect=false", 1).check();
    assert_eq!(report(&results, "collections").verdict, Unknown);
}

/// n2 owns a part of the ring until it leaves, and makes no final claim.
#[test]
fn lookups_are_compared_with_the_members_of_their_time() {
    let settings = "target.spares=1 target.spacing=even workload.within=500ms duration=6s
        faults=[{at: 2s, add-node: n8}, {at: 4s, remove-node: n2}]";
    let simulated = simulate("chord", settings, 1);
    assert_eq!(report(&simulated.check(), "ownership").verdict, Valid);
    for (second, owner, wrong) in [(1, "n2", "n3"), (1, "n1", "n8"), (3, "n8", "n1"), (5, "n3", "n2")] {
        let mut events = simulated.run.events.clone();
        for event in events.iter_mut().filter(|event| event.time.0 / 1_000_000_000 == second) {
            match &mut event.kind {
                EventKind::Complete(lookup) if lookup.result == owner.into() => lookup.result = wrong.into(),
                _ => {}
            }
        }
        let results = simulated.check_events(&events);
        let summary = &report(&results, "ownership").summary;
        assert!(summary.contains(&format!("returned {wrong}")) && summary.contains(owner), "{second} s: {summary}");
    }
}

#[test]
fn a_run_without_operations_proves_nothing() {
    for (system, checker) in [("gossip", "dissemination"), ("pubsub", "delivery")] {
        let results = simulate(system, "faults=none duration=1s workload.rate=0.01", 1).check();
        assert_eq!(report(&results, checker).verdict, Unknown, "{system}");
    }
}

#[test]
fn a_malformed_reply_leaves_the_verdict_unknown() {
    for (system, function) in [("clock-sync", "time"), ("snapshot", "snapshot"), ("gfs", "list"), ("chord", "claim")] {
        check(system, "", function, |read| read.result = "text".into(), Unknown, "not supported");
    }
}

/// The nodes that were never asked may have the missing copies.
#[test]
fn copies_are_not_counted_if_the_run_ends_among_the_holdings() {
    let simulated = simulate("hash-ring", "faults=none duration=1s workload.concurrency=1", 1);
    let is_holdings = |event: &Event| matches!(&event.kind, EventKind::Complete(done) if done.op.name() == "holdings");
    let first = simulated.run.events.iter().position(is_holdings).unwrap();
    let results = simulated.check_events(&simulated.run.events[..=first]);
    assert_eq!(report(&results, "durability").verdict, Unknown);
    assert!(report(&simulated.check(), "durability").summary.ends_with("Each has all its copies."));
}

#[test]
fn the_summary_says_whether_slashing_was_tested() {
    for (settings, text) in
        [("", "Slashed for conflicting votes: 2 validators."), ("workload.ops=2", "was not tested.")]
    {
        let results = simulate("slashing.yaml", settings, 1).check();
        assert!(report(&results, "ledger").summary.ends_with(text), "{results:?}");
    }
}

//! The lease workload against a store with expiring keys, with and without defects.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::{Run, Settings};
use duress_core::history::{Completion, Event, EventKind, Invocation, Op, Outcome, Process, Time, Value};
use duress_core::plugin::Opts;
use duress_core::seed::Seed;
use duress_workload_api::{Next, Slot, WorkloadSize};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Behaviour {
    Correct,
    /// Requests and replies are lost for longer than a lease lasts, so that leases rightly expire.
    Outages,
    /// Replies take most of a time to live.
    Slow,
    IgnoresRenewals,
    /// Each renewal lasts a tenth of its time.
    ShortRenewals,
    /// No read finds its key, as with a mistyped template.
    Unreadable,
    RefusesRenewals,
}

/// Applies an operation to the keys and their expiry times.
fn apply(keys: &mut BTreeMap<String, Duration>, op: &Op, now: Duration, behaviour: Behaviour) -> (Outcome, Value) {
    keys.retain(|_, expiry| *expiry > now);
    let key = op.key_text().unwrap().to_string();
    let lease = op.value.get("lease-ms").and_then(Value::as_u64).map(Duration::from_millis).unwrap_or_default();
    match (op.name(), behaviour) {
        ("read", _) if keys.contains_key(&key) && behaviour != Behaviour::Unreadable => return (Outcome::Ok, 1.into()),
        ("read", _) | ("renew", Behaviour::IgnoresRenewals) => {}
        ("renew", _) if !keys.contains_key(&key) || behaviour == Behaviour::RefusesRenewals => {
            return (Outcome::Fail, Value::Nil);
        }
        ("renew", Behaviour::ShortRenewals) => _ = keys.insert(key, now + lease / 10),
        _ => _ = keys.insert(key, now + lease),
    }
    (Outcome::Ok, Value::Nil)
}

fn verdict(behaviour: Behaviour, seed: Seed) -> String {
    let workload = duress_standard_workloads::lease::WORKLOADS[0];
    let options = Opts::defaults(workload.options());
    let mut generator =
        workload.generator(&options, &WorkloadSize { concurrency: 1, nodes: 1, time: Duration::ZERO }, seed);
    let mut keys = BTreeMap::new();
    let mut events = Vec::new();
    let mut now = Duration::ZERO;
    let mut record = |now: Duration, kind| events.push(Event { time: Time(now.as_nanos() as u64), kind });
    for step in 0..600 {
        let process = Process(step);
        let decide = |topic| seed.decide(&[step, topic]);
        let slot = Slot { index: 0, process };
        let op = match generator.next(slot, now) {
            Next::Op(op) => op,
            Next::Wait(due) => {
                now = due;
                continue;
            }
            other => panic!("{other:?}"),
        };
        record(now, EventKind::Invoke(Invocation { process, client: None, op: op.clone() }));
        let latency = Duration::from_millis(if behaviour == Behaviour::Slow { 900 } else { 5 });
        now += decide(0).between(Duration::ZERO, latency);
        let is_lost = behaviour == Behaviour::Outages && now.as_secs() % 10 > 6;
        let reply = (!is_lost || decide(1).chance(0.1)).then(|| apply(&mut keys, &op, now, behaviour));
        let (outcome, result) = reply.filter(|_| !is_lost).unwrap_or((Outcome::Info, Value::Nil));
        now += decide(2).between(Duration::ZERO, latency);
        let completion = Completion { process, outcome, op, result, error: None, node: None, term: None };
        generator.completed(slot, &completion, now);
        record(now, EventKind::Complete(completion));
    }
    workload.checkers(&options)[0].check(&Run::new(&events, false).unwrap(), &Settings::default()).verdict.to_string()
}

#[test]
fn only_a_key_that_disappears_within_its_lease_is_a_violation() {
    for (behaviour, expected) in [
        (Behaviour::Correct, "valid"),
        (Behaviour::Outages, "valid"),
        (Behaviour::Slow, "valid"),
        (Behaviour::IgnoresRenewals, "invalid"),
        (Behaviour::ShortRenewals, "invalid"),
        (Behaviour::Unreadable, "unknown"),
        (Behaviour::RefusesRenewals, "unknown"),
    ] {
        (0..20).for_each(|seed| assert_eq!(verdict(behaviour, Seed(seed)), expected, "{behaviour:?}, seed {seed}"));
    }
}

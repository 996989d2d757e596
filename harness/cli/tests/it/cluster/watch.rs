//! The watch workload on real change feeds.

use duress_testkit::requires;

use crate::support::real;

#[requires("userns", "etcd", "etcdctl", "python3")]
#[test]
fn etcd_watches_continue_after_a_reset_and_a_deletion() {
    let delete = "{at: 1100ms, run: {on: n2, command: [etcdctl, '--endpoints={address}:2379', del, w0]}}";
    // The number of operations ends the run, because client programs can be slow to start.
    let scenario = |name: &str| {
        real(&format!("examples/systems/{name}.yaml --duration 60s --seed 1"))
            .set("workload={kind: watch, rate: 60, ops: 140, concurrency: 4}")
            .set(&format!(
                "faults=[{{when: {{operations: 30}}, duration: 500ms, reset: {{links: [[c1, n1]]}}}}, {delete}]"
            ))
    };
    scenario("etcd-watch").set("workload.value_size=8192").valid("watch");
    scenario("etcd")
        .set("target.client={command: [python3, '{here}/../clients/watch.py', '{address}']}")
        .valid("watch");
}

#[requires("userns", "redis-server")]
#[test]
fn redis_subscribers_lose_messages_only_when_they_reconnect() {
    real("examples/systems/redis-pubsub.yaml --duration 1s --faults none").valid("watch");
    real("examples/systems/redis-pubsub.yaml --seed 1").invalid("watch");
}

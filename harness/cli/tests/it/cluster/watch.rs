//! The watch workload on real change feeds.

use duress_testkit::requires;

use crate::support::real;

#[requires("userns", "etcd", "python3")]
#[test]
fn etcd_watches_resume_after_a_reset() {
    let scenario = || {
        real("examples/systems/etcd-watch.yaml --duration 3s --seed 1")
            .set("workload={kind: watch, rate: 60, concurrency: 4}")
            .set("faults=[{at: 1s, duration: 1s, reset: {links: [[c1, n1]]}}]")
    };
    scenario().set("workload.value_size=8192").valid("watch");
    scenario().set("target.client={command: [python3, '{here}/../clients/watch.py', '{address}']}").valid("watch");
}

#[requires("userns", "redis-server")]
#[test]
fn redis_subscribers_lose_messages_only_when_they_reconnect() {
    real("examples/systems/redis-pubsub.yaml --duration 1s --faults none").valid("watch");
    real("examples/systems/redis-pubsub.yaml --seed 1").invalid("watch");
}

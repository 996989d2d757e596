//! The watch workload on real change feeds.

use duress_testkit::requires;

use crate::support::{Workspace, real, root, simulated, stored_history};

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
    // A message must be published before a subscriber has reconnected.
    real("examples/systems/redis-pubsub.yaml --seed 1").racy().invalid("watch");
}

/// Debian's etcd has <https://github.com/etcd-io/etcd/issues/18089>, which needs all three operations.
#[requires("userns", "etcd")]
#[test]
fn etcd_drops_a_deletion_at_the_compacted_revision() {
    let scenario = |others: &str| {
        let workload = format!("{{kind: watch, rate: 100, ops: 400, concurrency: 4, replays: 25, {others}}}");
        simulated("examples/systems/etcd-watch.yaml --nodes 1 --faults none --set target.quorum=1")
            .set(&format!("workload={workload}"))
    };
    scenario("deletes: 25, slow_subscriber: 300ms").valid("watch");
    scenario("compactions: 25").valid("watch");
    scenario("deletes: 25, compactions: 25").invalid("watch").prints("never received a deletion");
}

#[requires("userns", "etcd")]
#[test]
fn registers_can_be_deleted_and_have_values_of_many_sizes() {
    let workspace = Workspace::new();
    let scenario = std::fs::read_to_string(root().join("examples/systems/etcd-watch.yaml")).unwrap();
    workspace.write("etcd-watch.yaml", &scenario);
    let run = "run etcd-watch.yaml --backend sim --nodes 1 --faults none --seed 1 --no-report \
               --set target.quorum=1 --set target.client.max_value_size=4000 \
               --workload register --set workload.ops=200 --set workload.deletes=30 --set workload.value_size=32";
    workspace.json(run, 0);
    let history = stored_history(&workspace.latest("etcd-watch"));
    let is_deletion =
        |event: &&serde_json::Value| event["outcome"] == "ok" && event["f"] == "write" && event["value"].is_null();
    assert!(history.iter().filter(is_deletion).count() > 10);

    // This request succeeds too, but deletes nothing.
    workspace.write("etcd-watch.yaml", &scenario.replace("kv/deleterange", "kv/range"));
    assert!(workspace.text(run, 255).contains("a read after an acknowledged delete returned 71"));
}

#[requires("userns", "redis-server")]
#[test]
fn replays_of_a_feed_without_revisions_rule_out_valid() {
    let run = simulated("examples/systems/redis-pubsub.yaml --duration 1s --faults none");
    run.set("workload.replays=20").unknown("watch-revisions");
}

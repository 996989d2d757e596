//! Every standard workload runs on real nodes under a partition, a kill and a pause.
//!
//! The faults are scripted, because a short planned schedule may lack one of the kinds.

use std::collections::BTreeSet;

use duress_testkit::requires;

use crate::support::{Workspace, real};

/// Runs a cluster that must stay valid while the given links are cut, a node is paused and a node is killed.
/// The kill is last, because a slow restart would delay the next fault.
fn survives(arguments: &str, [isolated, killed, paused]: [&str; 3], checker: &str) {
    let faults = format!(
        "faults=[{{at: 400ms, duration: 1s, partition: {{links: {isolated}}}}}, \
         {{at: 1700ms, duration: 800ms, pause: {paused}}}, {{at: 2800ms, duration: 500ms, kill: {killed}}}]"
    );
    let run = real(&format!("{arguments} --duration 5s --seed 1")).set(&faults).allow_programs();
    run.valid(checker).and("faults-proven", "valid").prints("3 faults verified");
}

/// Some workloads have their own pace.
fn rate(workload: &str) -> &'static str {
    if matches!(workload, "lock" | "lease") { "" } else { "--rate 50" }
}

/// Each node is hit once, so the leader is too.
fn bundled(target: &str, workload: &str, checker: &str) {
    let arguments = format!("--target {target} --nodes 3 --workload {workload} {}", rate(workload));
    survives(&arguments, ["[[n1, n2], [n1, n3]]", "n2", "n3"], checker);
}

/// Serves the operations that no bundled target has.
const REDIS: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, "{address}", --protected-mode, "no", --dir, "{data}", --appendonly, "yes", --appendfsync, always]
  port: 6379
  client:
    redis:
      echo: "ECHO {value}"
      pn-counter/add: "INCRBY sum {value}"
      pn-counter/read: "INCRBY sum 0"
      broadcast/add: "SADD all {value}"
      broadcast/read: "SMEMBERS all"
      lease/grant: "SET {key} 1 PX {lease-ms}"
      lease/renew: "PEXPIRE {key} {lease-ms}"
      lease/read: "GET {key}"
"#;

fn redis(workload: &str, checker: &str) {
    let workspace = Workspace::new();
    workspace.write("redis.yaml", REDIS);
    let arguments = format!("{} --workload {workload} {}", workspace.path("redis.yaml").display(), rate(workload));
    survives(&arguments, ["[[c1, n1]]", "n1", "n1"], checker);
}

/// Defines the tests, and lists their workloads.
macro_rules! workload_tests {
    ($($name:ident: $workload:literal, $requirements:tt, $run:expr;)*) => {
        $(
            #[requires $requirements]
            #[test]
            fn $name() {
                $run($workload);
            }
        )*

        const TESTED: &[&str] = &[$($workload),*];
    };
}

workload_tests! {
    register: "register", ("userns"), |name| bundled("paxos", name, "linearizable");
    lock: "lock", ("userns"), |name| bundled("paxos", name, "mutual-exclusion");
    set: "set", ("userns"), |name| bundled("paxos", name, "set-replicas");
    set_on_quorums: "set", ("userns"), |name| bundled("quorum", name, "set-replicas");
    set_on_backups: "set", ("userns"), |name| bundled("primary-backup", name, "set-replicas");
    counter: "counter", ("userns"), |name| bundled("paxos", name, "counter");
    queue: "queue", ("userns"), |name| bundled("paxos", name, "queue");
    append_log: "append-log", ("userns"), |name| bundled("primary-backup", name, "append-log");
    set_removes: "set-removes", ("userns"), |name| bundled("quorum", name, "set");
    bank: "bank", ("userns"), |name| bundled("primary-backup", name, "bank-bounds");
    unique_ids: "unique-ids", ("userns"), |name| bundled("paxos", name, "unique-ids");
    multi_register: "multi-register", ("userns"), |name| bundled("paxos", name, "multi-register");
    list_append: "list-append", ("userns"), |name| bundled("paxos", name, "list-append");
    rw_register: "rw-register", ("userns"), |name| bundled("paxos", name, "rw-register");
    write_skew: "write-skew", ("userns"), |name| bundled("paxos", name, "rw-register");
    consensus: "consensus", ("userns"), |name| bundled("synod", name, "consensus");
    pn_counter: "pn-counter", ("userns", "redis-server"), |name| redis(name, "pn-counter");
    echo: "echo", ("userns", "redis-server"), |name| redis(name, "echo");
    broadcast: "broadcast", ("userns", "redis-server"), |name| redis(name, "set-replicas");
    lease: "lease", ("userns", "redis-server"), |name| redis(name, "lease");
    kafka: "kafka", ("userns", "python3"), relayed;
    custom: "custom", ("userns", "etcd", "python3"), generated;
}

/// The first node keeps the data in memory, so the kill hits a node that only relays.
fn relayed(workload: &str) {
    let workspace = Workspace::with_examples();
    let command = format!(r#"[python3, "{{here}}/examples/maelstrom/any.py", {workload}]"#);
    let target = format!("target: {{kind: maelstrom, nodes: 2, command: {command}, serves: {workload}, settle: 1s}}");
    workspace.write("relayed.yaml", &target);
    let arguments = format!("{} --workload {workload} --rate 50", workspace.path("relayed.yaml").display());
    survives(&arguments, ["[[n1, n2]]", "n2", "n1"], workload);
}

fn generated(_: &str) {
    survives("examples/custom-checks/etcd.yaml", ["[[n1, n2], [n1, n3]]", "n2", "n3"], "revisions");
}

#[test]
fn every_standard_workload_has_a_test() {
    let standard = duress_standard_workloads::ALL.iter().chain(duress_standard_workloads::lease::WORKLOADS);
    let standard = standard.map(|workload| workload.name());
    // `idle` has no operations for a fault to overlap, so such a run has no verdict.
    let standard = standard.filter(|name| *name != "idle");
    assert_eq!(BTreeSet::from_iter(TESTED.iter().copied()), BTreeSet::from_iter(standard));
}

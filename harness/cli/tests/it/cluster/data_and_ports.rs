//! Wipes, restores, file damage and the faults of single ports, against Redis.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{RUN, Workspace, assert_verdict, share_machine, stored_results};

/// One durable Redis node. Its `prepare` step counts its runs, and creates a file that Redis never touches.
const REDIS: &str = r#"
target:
  kind: exec
  nodes: 1
  prepare: [{run: [sh, -c, "printf x >>../prepare-count; printf 0123456789 >extra.txt"]}]
  command: [redis-server, --bind, "{address}", --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
  port: 6379
  client: {timeout: 300ms, redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: {kind: register, rate: 50, concurrency: 4, ops_per_key: 2}
duration: 2s
seed: 1
limits: {recovery: 3s}
"#;

/// Runs [`REDIS`] with these faults, and checks the exit code and the named verdicts.
#[track_caller]
fn run(faults: &str, code: i32, verdicts: &[(&str, &str)]) -> Workspace {
    let _machine = share_machine();
    let here = Workspace::new();
    here.write("s.yaml", &format!("{REDIS}faults: [{faults}]"));
    let (actual, _) = here.run("run s.yaml");
    let results = stored_results(&here.path(RUN));
    for (checker, verdict) in verdicts {
        assert_verdict(&results, checker, verdict);
    }
    assert_eq!(actual, code, "{results:#}");
    here
}

/// The evidence of a fault's start and of its end.
fn evidence(here: &Workspace, fault: u64) -> Vec<Value> {
    let history = here.read(&format!("{RUN}/history.jsonl"));
    let events = history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    events.filter(|event| event["fault"] == fault && event["proven"].is_boolean()).collect()
}

fn node_file(here: &Workspace, name: &str) -> Vec<u8> {
    fs::read(here.path(&format!("{RUN}/nodes/n1/{name}"))).unwrap()
}

#[requires("userns", "redis-server")]
#[test]
fn a_wiped_node_is_prepared_again_and_has_lost_its_writes() {
    let here =
        run("{at: 1s, duration: 200ms, wipe: n1}", 1, &[("linearizable", "invalid"), ("faults-proven", "valid")]);
    assert_eq!(node_file(&here, "prepare-count"), b"xx");
}

#[requires("userns", "redis-server")]
#[test]
fn a_restore_loses_recent_writes_and_leaves_no_copy() {
    let fault = "{at: 1500ms, duration: 200ms, restore: {hosts: n1, age: 1s}}";
    let here = run(fault, 1, &[("linearizable", "invalid"), ("faults-proven", "valid")]);
    assert_eq!(node_file(&here, "prepare-count"), b"x");
    assert_eq!(node_file(&here, "data/extra.txt"), b"0123456789");
    assert!(!here.path(&format!("{RUN}/nodes/n1/data.copy-1")).exists());
}

#[requires("userns", "redis-server", "fuse")]
#[test]
fn damage_ignores_disk_faults_and_survives_a_power_loss() {
    let faults =
        "{at: 100ms, duration: 700ms, read-error: n1}, {at: 400ms, damage: {hosts: n1, files: '*.txt', how: bit-flip}},
      {at: 1s, duration: 200ms, power-loss: n1}";
    // The harness's own reads do not verify the first fault.
    let here = run(faults, 2, &[("linearizable", "valid"), ("faults-proven", "unknown")]);
    let is_verified = |fault| evidence(&here, fault).iter().all(|stage| stage["proven"] == true);
    assert_eq!([1, 2, 3].map(is_verified), [false, true, true]);
    let offset = node_file(&here, "data/extra.txt").iter().zip(b"0123456789").position(|(a, b)| a != b).unwrap();
    let start = &evidence(&here, 2)[0];
    assert!(start["what"].as_str().unwrap().contains(&format!("byte {offset} of extra.txt")), "{start}");
}

#[requires("userns", "redis-server")]
#[test]
fn a_node_may_refuse_damaged_data() {
    let faults =
        "{at: 500ms, damage: {hosts: n1, files: '*.incr.aof', how: delete}}, {at: 1s, duration: 100ms, kill: n1}";
    run(faults, 2, &[("node-ends", "valid"), ("faults-proven", "valid"), ("complete", "unknown")]);
}

#[requires("userns", "redis-server")]
#[test]
fn faults_that_hit_nothing_are_unverified() {
    let faults = "{at: 100ms, damage: {hosts: n1, files: '*.wal', how: truncate}},
      {at: 300ms, duration: 1s, reset: {links: [[c1, n1]], port: 6380}}";
    let here = run(faults, 2, &[("faults-proven", "unknown")]);
    assert_eq!(evidence(&here, 1)[0]["proven"], false);
    assert_eq!(evidence(&here, 2)[1]["proven"], false);
}

#[requires("userns", "redis-server")]
#[test]
fn one_port_is_cut_and_connections_are_reset_at_a_limit() {
    let faults = "{at: 100ms, duration: 1800ms, partition: {links: [[c1, n1]], port: 6379}},
      {at: 200ms, duration: 1700ms, reset: {links: [[c2, n1]], after: 40}}";
    let here = run(faults, 0, &[("linearizable", "valid"), ("faults-proven", "valid")]);
    let measured = &evidence(&here, 1)[0]["measured"];
    assert_eq!([measured["probes_silent"].as_f64(), measured["other_ports_open"].as_f64()], [Some(2.0), Some(6.0)]);
}

//! A cluster that syncs survives disk faults, ignored syncs lose data, and faults without effect are detected.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use duress_testkit::requires;

use crate::support::{duress, finish, real, root, share_machine, simulated};

/// Every kind of disk fault. Some overlap, but never on more than a minority of nodes.
const EVERY_KIND: &str = "
target: {kind: paxos, nodes: 5}
workload: {kind: register, concurrency: 6, rate: 300}
time: 6s
faults:
  - {at: 300ms, lasts: 700ms, slow-disk: {who: n1, by: 20ms}}
  - {at: 300ms, lasts: 700ms, sync-lies: n2}
  - {at: 1400ms, lasts: 700ms, read-only-disk: n1}
  - {at: 1400ms, lasts: 700ms, sync-fails: n2}
  - {at: 2500ms, lasts: 800ms, read-error: n3}
  - {at: 2600ms, lasts: 300ms, crash: n3}
  - {at: 2500ms, lasts: 800ms, bit-flip: n4}
  - {at: 2600ms, lasts: 300ms, crash: n4}
  - {at: 3800ms, lasts: 400ms, full-disk: n1}
  - {at: 3800ms, lasts: 400ms, power-loss: n5}
  - {at: 4600ms, lasts: 400ms, power-loss: {who: n5, torn: true}}
";

const KINDS: [&str; 8] =
    ["slow-disk", "sync-lies", "read-only-disk", "sync-fails", "read-error", "bit-flip", "full-disk", "power-loss"];

#[requires("userns", "fuse")]
#[test]
fn paxos_keeps_every_acknowledged_write_through_power_losses() {
    real("examples/power-loss.yaml --rate 300").valid("linearizable");
}

#[requires("userns", "fuse")]
#[test]
fn ignored_syncs_lose_acknowledged_writes() {
    real("examples/sync-lies.yaml --rate 1000").invalid("linearizable");
}

fn hunt(scenario: &str, code: i32) {
    let out = tempfile::tempdir().unwrap();
    let args = ["hunt", scenario, "--seeds", "40", "--seed", "1", "--shrink", "2s", "--out"];
    let output = finish(duress(&[&args[..], &[out.path().to_str().unwrap()]].concat()));
    assert_eq!(output.status.code(), Some(code), "{}", String::from_utf8_lossy(&output.stdout));
}

/// Linux marks pages as clean when their sync fails. A node that reads them back from the cache and relies on
/// the next sync loses them in a power loss.
const FAILED_SYNC: &str =
    "faults=[{at: 500ms, lasts: 300ms, sync-fails: all}, {at: 2s, lasts: 300ms, power-loss: all}]";

#[requires("userns", "fuse")]
#[test]
fn pages_of_a_failed_sync_are_not_trusted() {
    real("examples/power-loss.yaml --nodes 3 --time 4s --rate 1000").set(FAILED_SYNC).valid("linearizable");
}

#[test]
fn the_simulator_gives_the_same_verdicts() {
    simulated("examples/power-loss.yaml").valid("linearizable");
    hunt("examples/power-loss.yaml", 0);
    simulated("examples/sync-lies.yaml").invalid("linearizable");
    hunt("examples/sync-lies.yaml", 1);
    simulated("examples/power-loss.yaml --nodes 3 --time 4s").set(FAILED_SYNC).valid("linearizable");
}

#[requires("userns", "fuse")]
#[test]
fn disk_faults_are_verified_only_if_injected() {
    let _machine = share_machine();
    let out = tempfile::tempdir().unwrap();
    let scenario = out.path().join("disks.yaml");
    std::fs::write(&scenario, EVERY_KIND).unwrap();
    let run = |world: &str, sabotage: &str| {
        let out = out.path().to_str().unwrap();
        let mut command = duress(&["run", "-v", scenario.to_str().unwrap(), "--backend", world, "--out", out]);
        command.env("DURESS_TEST_SABOTAGE", sabotage);
        let output = finish(command);
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    };
    for world in ["sim", "local"] {
        let (code, text) = run(world, "");
        assert_eq!(code, Some(0), "{world}: {text}");
    }
    let (code, text) = run("local", &KINDS.join(","));
    assert_eq!(code, Some(2), "{text}");
    assert!(text.contains("not verified"), "{text}");
    let unverified = unverified(&out.path().join("disks/latest/history.jsonl"));
    assert_eq!(unverified, KINDS.map(String::from).into_iter().collect());
}

/// The kinds of faults that were not shown to have taken effect.
fn unverified(history: &Path) -> BTreeSet<String> {
    let mut kinds = BTreeMap::new();
    let mut unverified = BTreeSet::new();
    for line in std::fs::read_to_string(history).unwrap().lines() {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        if event["type"] == "fault" {
            kinds.insert(event["fault"].as_u64().unwrap(), event["kind"].as_str().unwrap().to_owned());
        } else if event["type"] == "evidence" && event["stage"] == "start" && event["proven"] == false {
            unverified.insert(kinds[&event["fault"].as_u64().unwrap()].clone());
        }
    }
    unverified
}

#[requires("userns", "fuse")]
#[test]
fn without_fuse_a_fault_of_disks_is_refused_before_anything_runs() {
    let out = tempfile::tempdir().unwrap();
    let binary = duress(&[]).get_program().to_owned();
    let mut command = std::process::Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c"]);
    command.arg("mount --bind /dev/null /dev/fuse && exec \"$@\"").arg("sh").arg(binary);
    command.args(["run", "examples/power-loss.yaml", "--out"]).arg(out.path()).current_dir(root());
    let output = finish(command);
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(254), "{text}");
    assert!(text.contains("power-loss") && text.contains("FUSE"), "{text}");
    assert_eq!(std::fs::read_dir(out.path()).unwrap().count(), 0, "no run was started");
}

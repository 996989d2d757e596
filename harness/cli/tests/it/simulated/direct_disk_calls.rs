//! The writes and syncs that reach a disk with faults without FUSE.

use std::process::Command;

use duress_testkit::requires;
use nix::libc::{EIO, EROFS};
use serde_json::Value;

use super::runtimes::tool;
use crate::support::{Workspace, root};

/// Simulates a program from `programs/disks`, and returns its log. A replay in isolation, which sends every call through
/// FUSE, must have the same hash.
fn simulate(workspace: &Workspace, program: &str, faults: &str) -> String {
    let source = root().join(format!("harness/cli/tests/programs/disks/{program}.c"));
    tool(workspace, "cc", &[source.to_str().unwrap(), "-o", program]);
    workspace.write("client.sh", r#"while read -r _; do echo '{"type": "ok", "value": null}'; done"#);
    let scenario = format!(
        "
target:
  kind: exec
  nodes: 1
  command: [sh, -c, 'echo started; {{here}}/{program}; exec sleep 1000']
  ready: {{log: started}}
  client: {{command: [sh, '{{here}}/client.sh']}}
workload: {{kind: register, rate: 2, concurrency: 1, mix: {{read: 1}}}}
duration: 4s
faults: {faults}"
    );
    workspace.write("s.yaml", &scenario);
    let (_, run) = workspace.run("run s.yaml --backend sim --json --no-report --seed 1");
    let record: Value = serde_json::from_str(&workspace.read("duress-runs/s/latest/simulation.json")).unwrap();
    assert!(record["direct_disk_calls"].as_u64().unwrap() > 100, "{record:#}");
    let log = workspace.read("duress-runs/s/latest/nodes/n1/log");
    let (_, replay) = workspace.run("replay duress-runs/s/latest --allow-programs --json");
    assert_eq!(replay["trace_hash"], run["simulation"]["trace_hash"]);
    log
}

fn numbers(log: &str, label: &str) -> Vec<i32> {
    log.lines().filter_map(|line| line.strip_prefix(label)?.trim().parse().ok()).collect()
}

#[requires("userns", "fuse", "cc")]
#[test]
fn overwrites_and_syncs_have_the_results_of_linux() {
    let workspace = Workspace::new();
    let log = simulate(&workspace, "overwrites", "[{at: 3s, duration: 100ms, slow-disk: {hosts: n1, by: 10ms}}]");
    let native = Command::new(workspace.path("overwrites")).current_dir(workspace.path(".")).output().unwrap();
    let native = String::from_utf8(native.stdout).unwrap();
    assert!(native.ends_with("finished\n"), "{native}");
    assert_eq!(log, format!("started\n{native}"));
}

#[requires("userns", "fuse", "cc")]
#[test]
fn a_power_loss_keeps_the_synced_writes_and_mapped_pages() {
    let log = simulate(&Workspace::new(), "syncs", "[{at: 2s, duration: 100ms, power-loss: n1}]");
    let (before, after) = log.rsplit_once("started").unwrap();
    let synced = numbers(before, "synced").pop().unwrap();
    for label in ["recovered", "mapped"] {
        let kept = numbers(after, label)[0];
        assert!(synced > 100 && (synced..=synced + 1).contains(&kept), "{label} {kept} after {synced}");
    }
}

#[requires("userns", "fuse", "cc")]
#[test]
fn calls_meet_the_faults_and_each_descriptor_reports_a_failed_sync() {
    let faults = "[{at: 1s, duration: 200ms, read-only-disk: n1}, {at: 2s, duration: 200ms, sync-fails: n1}]";
    let log = simulate(&Workspace::new(), "syncs", faults);
    let errors = numbers(&log, "error");
    assert!(errors.starts_with(&[EROFS]) && errors.ends_with(&[0, EIO, 0]), "{errors:?}");
    assert_eq!(numbers(&log, "other"), [0, EIO]);
}

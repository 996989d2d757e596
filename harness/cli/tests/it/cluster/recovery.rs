//! The end of a run on real processes.

use duress_testkit::requires;

use crate::support::misbehaving::check_draws;
use crate::support::{Workspace, binary_path, stored_history};

#[requires("userns", "python3")]
#[test]
fn a_misbehaving_server_gets_the_verdict_of_its_behaviour() {
    check_draws("local", 40..44);
}

#[requires("userns")]
#[test]
fn a_killed_holder_loses_its_lock_to_another_client() {
    let here = Workspace::new();
    here.write(
        "case.yaml",
        "target: paxos
workload: {kind: lock, work: 300ms}
duration: 3s
faults: [{at: 1s, duration: 200ms, kill: holder}]",
    );
    here.text("run case.yaml --seed 1 --no-report", 0);
    assert!(stored_history(&here.latest("case")).iter().any(|event| event["error"] == "client-killed"));
}

#[requires("userns")]
#[test]
fn a_full_disk_of_the_machine_is_no_finding() {
    let here = Workspace::new();
    let script = "sleep 1; head -c 30000000 /dev/zero >snapshot; rm snapshot; exit 1";
    let target = format!("{{kind: exec, nodes: 1, command: [sh, -c, '{script}']}}");
    here.write("case.yaml", &format!("target: {target}\nworkload: idle\nduration: 2s\nfaults: none"));
    let run = format!("mount -t tmpfs -o size=20m small small && {} run case.yaml --runs-dir small", binary_path());
    let output = here.shell(&format!("mkdir small; unshare -rm sh -c '{run}' 2>&1 || echo exit code $?"));
    assert!(output.contains("--runs-dir") && output.contains("exit code 254"), "{output}");
}

//! The virtual machine backend. Emulated clusters miss their timeouts beside other clusters.

use std::fs;

use duress_testkit::requires;

use crate::cluster::backends::{check_backend, transcript};
use crate::support::{duress, finish, reserve_machine};

/// Faults that affect a whole virtual machine.
const MACHINES: &str = "
target: {kind: paxos, nodes: 3, heartbeat: 250ms, election_timeout: 1500ms, attempt_timeout: 2s}
workload: {kind: register, concurrency: 2, rate: 100}
hosts: {clocks: machine, memory_mb: 128}
time: 12s
faults:
  - {at: 0s, lasts: 2s, clock-jump: {who: n3, by: -1h}}
  - {at: 1s, lasts: 2s, clock-rate: {who: n3, by: 50050ppm, clocks: all}}
  - {at: 1s, lasts: 3s, suspend: n1}
  - {at: 5s, lasts: 2s, power-loss: n2}
";

#[requires("userns", "fuse", "qemu-system-x86_64", "/boot/vmlinuz-*")]
#[test]
fn passes_the_backend_checks() {
    let _machine = reserve_machine();
    check_backend("vm", &[], &[]);
}

#[requires("userns", "fuse", "qemu-system-x86_64", "/boot/vmlinuz-*")]
#[test]
fn suspend_power_loss_and_clock_faults_affect_the_whole_machine() {
    let _machine = reserve_machine();
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("runs");
    let scenario = folder.path().join("machines.yaml");
    fs::write(&scenario, MACHINES).unwrap();
    let mut command = duress(&["run", "-v", scenario.to_str().unwrap(), "--backend", "vm", "--out"]);
    command.arg(&out);
    let (code, output) = transcript(finish(command));
    assert!(code == Some(0) && output.contains("4 faults verified and healed"), "{output}");
    let history = fs::read_to_string(out.join("machines/latest/history.jsonl")).unwrap();
    assert!(history.contains("the VM of n1 is suspended") && history.contains("n2: the VM is powered off"));
    assert!(!history.contains("(read "), "no process has clocks of its own");
    for (backend, why) in [("vm", "per-process clocks"), ("local", "`--backend vm`")] {
        let command =
            duress(&["run", "-v", scenario.to_str().unwrap(), "--backend", backend, "--faults", "clock-freeze"]);
        let (code, output) = transcript(finish(command));
        assert!(code == Some(254) && output.contains(why) && !output.contains("Run directory:"), "{output}");
    }
}

//! The virtual machine backend, with one machine.

use std::process::Command;

use duress_testkit::requires;

use super::{Remote, minimal_root};
use crate::support::share_machine;

/// Faults that affect a whole virtual machine.
const MACHINE: &str = "
target: {kind: paxos, nodes: 1, heartbeat: 250ms, election_timeout: 1500ms, attempt_timeout: 2s}
workload: {kind: register, concurrency: 2, rate: 50}
hosts: {clocks: machine, memory_mb: 128}
duration: 14s
faults:
  - {at: 0s, duration: 4s, clock-jump: {hosts: n1, by: -1h}}
  - {at: 500ms, duration: 2s, clock-rate: {hosts: n1, by: 50050ppm, clocks: all}}
  - {at: 5s, duration: 1s, suspend: n1}
  - {at: 7s, duration: 1s, power-loss: n1}
";

#[requires("userns", "fuse", "qemu-system-x86_64", "/boot/vmlinuz-*")]
#[test]
fn faults_without_effect_are_not_verified() {
    let _machine = share_machine();
    Remote::new("vm", &[]).check_faults_without_effect();
}

#[requires("userns", "fuse", "qemu-system-x86_64", "/boot/vmlinuz-*")]
#[test]
fn suspend_power_loss_and_clock_faults_affect_the_whole_machine() {
    let _machine = share_machine();
    let vm = Remote::new("vm", &[]);
    vm.workspace.write("machine.yaml", MACHINE);
    vm.expect("run machine.yaml", 0, "4 faults verified and healed");
    let history = vm.workspace.read("duress-runs/machine/latest/history.jsonl");
    assert!(history.contains("the VM of n1 is suspended") && history.contains("n1: the VM is powered off"));
    assert!(!history.contains("(read "), "no process has clocks of its own");
    for (backend, why) in [("vm", "per-process clocks"), ("local", "`--backend vm`")] {
        let output = vm.workspace.text(&format!("run -v machine.yaml --backend {backend} --faults clock-freeze"), 254);
        assert!(output.contains(why) && !output.contains("Run directory:"), "{output}");
    }
}

#[requires("userns", "fuse", "qemu-system-x86_64", "/boot/vmlinuz-*", "mke2fs", "etcd")]
#[test]
fn programs_run_from_a_user_disk_image() {
    let _machine = share_machine();
    let vm = Remote::new("vm", &[]);
    let [root, disk] = ["root", "disk"].map(|name| vm.workspace.path(name));
    minimal_root(&root, &["etcd"]);
    let made = Command::new("/sbin/mke2fs").args(["-q", "-t", "ext4", "-d"]).arg(&root).arg(&disk).arg("200M").status();
    assert!(made.unwrap().success());
    // On a busy machine a write takes seconds, and too few would complete within the default limits.
    let line = format!(
        "run examples/systems/etcd.yaml --duration 5s --rate 50 --set target.nodes=1 --set target.quorum=1 \
         --set 'faults=[{{at: 1s, duration: 500ms, pause: n1}}]' --set target.client.timeout=20s \
         --set target.ready.within=4m --set limits.min_ok=3 --set hosts.disk={}",
        disk.display()
    );
    vm.expect(&line, 0, "1 fault verified and healed");
}

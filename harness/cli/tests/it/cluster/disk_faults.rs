//! A cluster that syncs survives disk faults, and ignored syncs lose data.

use duress_testkit::requires;

use crate::support::{Workspace, binary_path, finish, real, root, share_machine, simulated};

/// Every kind of disk fault. Some overlap, but never on more than a minority of nodes.
const EVERY_KIND: &str = "
target: {kind: paxos, nodes: 5}
workload: {kind: register, concurrency: 6, rate: 300}
duration: 6s
faults:
  - {at: 300ms, duration: 700ms, slow-disk: {hosts: n1, by: 20ms}}
  - {at: 300ms, duration: 700ms, sync-lies: n2}
  - {at: 1400ms, duration: 700ms, read-only-disk: n1}
  - {at: 1400ms, duration: 700ms, sync-fails: n2}
  - {at: 2500ms, duration: 800ms, read-error: n3}
  - {at: 2600ms, duration: 300ms, kill: n3}
  - {at: 2500ms, duration: 800ms, bit-flip: n4}
  - {at: 2600ms, duration: 300ms, kill: n4}
  - {at: 3800ms, duration: 400ms, full-disk: n1}
  - {at: 3800ms, duration: 400ms, power-loss: n5}
  - {at: 4600ms, duration: 400ms, power-loss: {hosts: n5, torn: true}}
";

#[requires("userns", "fuse")]
#[test]
fn paxos_keeps_every_acknowledged_write_through_power_losses() {
    // On a busy disk, the restarts after the first power loss can delay the second one by seconds.
    real("examples/power-loss.yaml --rate 100 --set faults.0.at=300ms --set faults.1.at=1600ms").valid("linearizable");
}

#[requires("userns", "fuse")]
#[test]
fn ignored_syncs_lose_acknowledged_writes() {
    // A lost write must be read before it is overwritten.
    real("examples/sync-lies.yaml --rate 1000 --duration 4s").racy().invalid("linearizable");
}

/// Linux marks pages as clean when their sync fails. A node that reads them back from the cache and relies on
/// the next sync loses them in a power loss.
const FAILED_SYNC: &str =
    "faults=[{at: 500ms, duration: 300ms, sync-fails: all}, {at: 2s, duration: 300ms, power-loss: all}]";

#[requires("userns", "fuse")]
#[test]
fn pages_of_a_failed_sync_are_not_trusted() {
    for run in [real, simulated] {
        run("examples/power-loss.yaml --nodes 3 --duration 3s --rate 1000").set(FAILED_SYNC).valid("linearizable");
    }
}

#[requires("userns", "fuse")]
#[test]
fn overlapping_disk_faults_are_verified_and_survived() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("disks.yaml", EVERY_KIND);
    for backend in ["sim", "local"] {
        workspace.text(&format!("run -v disks.yaml --seed 1 --backend {backend}"), 0);
        workspace.assert_verdict("disks", "faults-proven", "valid");
    }
}

#[requires("userns", "fuse")]
#[test]
fn without_fuse_a_fault_of_disks_is_refused_before_anything_runs() {
    let out = tempfile::tempdir().unwrap();
    let mut command = std::process::Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c"]);
    command.arg("mount --bind /dev/null /dev/fuse && exec \"$@\"").arg("sh").arg(binary_path());
    command.args(["run", "examples/power-loss.yaml", "--runs-dir"]).arg(out.path()).current_dir(root());
    let output = finish(command);
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(254), "{text}");
    assert!(text.contains("power-loss") && text.contains("FUSE"), "{text}");
    assert_eq!(std::fs::read_dir(out.path()).unwrap().count(), 0, "no run was started");
}

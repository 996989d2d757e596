//! A single virtual machine with a custom disk image.

use std::process::Command;

use duress_testkit::requires;

use crate::cluster::backends::{minimal_root, transcript};
use crate::support::{duress, finish, reserve_machine};

#[requires("userns", "fuse", "qemu-system-x86_64", "/boot/vmlinuz-*", "mke2fs", "etcd")]
#[test]
fn programs_run_from_a_user_disk_image() {
    let _machine = reserve_machine();
    let folder = tempfile::tempdir().unwrap();
    let (root, disk) = (folder.path().join("root"), folder.path().join("disk"));
    minimal_root(&root, &["etcd"]);
    let made = Command::new("/sbin/mke2fs").args(["-q", "-t", "ext4", "-d"]).arg(&root).arg(&disk).arg("200M").status();
    assert!(made.unwrap().success());
    let out = folder.path().join("runs");
    let mut command = duress(&["run", "-v", "examples/systems/etcd.yaml", "--backend", "vm", "--time", "10s"]);
    command.args(["--set", "target.nodes=1", "--set", "target.quorum=1", "--faults", "pause", "--out"]).arg(&out);
    // On a busy machine a write takes seconds, and too few would complete within the default timeout.
    command.args(["--set", "target.client.timeout=20s"]);
    command.args(["--set", "target.ready.within=4m", "--set"]).arg(format!("hosts.disk={}", disk.display()));
    let (code, output) = transcript(finish(command));
    assert!(code == Some(0), "{output}");
}

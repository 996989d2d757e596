//! A cluster of virtual machines, which misses its timeouts beside other clusters if it is emulated.

use std::time::Duration;

use duress_testkit::requires;

use crate::cluster::backends::Remote;
use crate::support::reserve_machine;

#[requires("userns", "fuse", "qemu-system-x86_64", "/boot/vmlinuz-*")]
#[test]
fn a_cluster_survives_a_fault_of_each_family() {
    let _machine = reserve_machine();
    Remote::new("vm", &[]).check_each_family(Duration::from_secs(1), "");
}

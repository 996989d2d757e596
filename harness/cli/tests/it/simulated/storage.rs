//! Linux AIO under disk faults, and preallocation.

use std::fs;
use std::os::unix::fs::MetadataExt;

use duress_testkit::requires;

use super::machine::{redis_scenario, simulate};
use super::runtimes::tool;
use crate::support::{Workspace, root};

/// Runs `aio_log.c` beside Redis. Returns the node's log, and checks that the preallocated file stays sparse.
fn run(faults: &str) -> String {
    let workspace = Workspace::new();
    let source = root().join("harness/cli/tests/programs/aio_log.c");
    tool(&workspace, "cc", &[source.to_str().unwrap(), "-o", "aio_log"]);
    let scenario = redis_scenario("({here}/aio_log &)", &format!("duration: 3s\nfaults: {faults}"));
    // Redis has no persistence here, so the clients only read.
    workspace.write("s.yaml", &scenario.replace("rate: 25", "rate: 25, mix: {read: 1}"));
    let log = simulate(&workspace, 1);
    let file = fs::metadata(workspace.path("duress-runs/s/latest/nodes/n1/data/blocks")).unwrap();
    assert!(file.len() == 64 << 20 && file.blocks() * 512 < 8 << 20, "{file:?}");
    log
}

fn numbers(log: &str, label: &str) -> Vec<u64> {
    log.lines().filter_map(|line| line.strip_prefix(label)?.trim().parse().ok()).collect()
}

#[requires("userns", "cc", "redis-server")]
#[test]
fn preallocation_is_sparse_and_synchronous_writes_take_the_time_of_a_sync() {
    let log = run("[]");
    let latencies = numbers(&log, "took");
    // The ring has 127 slots.
    assert!(latencies.len() > 127 && latencies.iter().all(|micros| (500..3000).contains(micros)), "{log}");
}

#[requires("userns", "fuse", "cc", "redis-server")]
#[test]
fn asynchronous_requests_meet_disk_faults() {
    let log = run("[{at: 200ms, duration: 400ms, slow-disk: {hosts: n1, by: 10s}}, \
                   {at: 800ms, duration: 300ms, read-only-disk: n1}, \
                   {at: 1500ms, duration: 1s, slow-disk: {hosts: n1, by: 10s}}, \
                   {at: 2s, duration: 700ms, power-loss: n1}]");
    assert!(numbers(&log, "took").iter().any(|micros| (300_000..500_000).contains(micros)), "{log}");
    assert!(numbers(&log, "failed").contains(&(nix::libc::EROFS as u64)), "{log}");
    let last = |label| numbers(&log, label).pop().unwrap_or_else(|| panic!("{log}"));
    assert_eq!([last("submitted"), last("recovered")], [last("completed") + 1, last("completed")], "{log}");
}

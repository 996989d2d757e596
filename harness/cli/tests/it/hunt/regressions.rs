//! Runs that once failed. Each test also proves that its run still reaches the situation of the failure.

use serde_json::json;

use super::{clean, hunt};
use crate::support::{Workspace, simulated};

/// A backup must keep the acknowledged entries that follow an installed snapshot. The seed depends on that, because
/// it fails with the planted bug.
#[test]
fn a_seed_that_lost_a_write_is_clean() {
    let seed = "examples/bugs/vote-late-snapshots.yaml --seed 10000051 --runs 1";
    // As written, this seed misses one of the script's triggers, so only its varied run has a verdict.
    let results = hunt(seed, 2);
    assert_eq!(json!([results["clean"], results["failed"]]), json!([1, 0]), "{results:#}");
    let planted = hunt(&format!("{seed} --bug snapshot-replaces-whole-log --shrink 0s"), 1);
    assert_eq!(planted["findings"][0]["property"], "linearizable");
}

/// The first holder, on c1, cannot renew its lease, which expires under a new leader whose clock is ahead.
const LEASE_ACROSS_LEADERS: &str = "
target: {kind: paxos, nodes: 3, heartbeat: 25ms, election_timeout: 100ms, attempt_timeout: 100ms}
workload: {kind: lock, concurrency: 32, locks: 1, lease: 1s, hold: 5s, work: 1ms, fencing: false}
duration: 1500ms
seed: 1
faults:
  - {at: 100ms, duration: 1300ms, clock-jump: {hosts: followers, by: 1ms}}
  - {at: 100ms, duration: 1300ms, kill: leader}
  - {at: 100ms, duration: 1300ms, partition: {links: [{from: c1, to: all}]}}
";

/// The second run adds the allowance to the offset, which cancels it. Its violation shows that only the allowance
/// saves the first run.
#[test]
fn a_lock_is_not_granted_twice_by_leaders_whose_clocks_differ() {
    let workspace = Workspace::new();
    workspace.write("s.yaml", LEASE_ACROSS_LEADERS);
    let allowance = duress_kv::store::MAX_CLOCK_OFFSET.as_millis();
    for (offset, verdict) in [(20, "valid"), (20 + allowance, "invalid")] {
        workspace.run(&format!("run s.yaml --backend sim --no-report --set faults.0.clock-jump.by={offset}ms"));
        workspace.assert_verdict("s", "mutual-exclusion", verdict);
    }
}

#[test]
fn a_short_renewal_does_not_shorten_a_lease() {
    let run = simulated("--workload lock --faults none --duration 2s").set("workload.renewal=100ms");
    let history = run.valid("mutual-exclusion").history;
    let times = |function: &str| -> Vec<u64> {
        let successes = history.iter().filter(|event| event["f"] == function && event["outcome"] == "ok");
        successes.filter(|event| event["key"] == "l0").map(|event| event["time"].as_u64().unwrap()).collect()
    };
    let grants = times("acquire");
    let renewals = times("renew");
    // The renewal's own lease ends well before the grant's second does.
    assert!(renewals[0] - grants[0] < 700_000_000, "{grants:?} {renewals:?}");
    assert!(grants[1] - grants[0] > 950_000_000, "{grants:?}");
}

/// Packet loss stalls connections, so the nodes fence each other until the 20 s for their logs to converge are over.
#[test]
fn repeated_fencing_is_not_a_violation() {
    for seed in [53_342, 77_626] {
        let results = clean(&format!("examples/bugs/fenced-restarts.yaml --seed {seed} --runs 1"));
        let rows = results["coverage"].as_array().unwrap().iter().filter(|row| row["event"] == "fence");
        let fences: u64 = rows.filter_map(|row| row["count"].as_u64()).sum();
        assert!(fences > 20 && results["simulated_s"].as_f64() > Some(20.0), "{results:#}");
    }
}

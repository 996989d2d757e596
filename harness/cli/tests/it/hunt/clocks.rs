//! Hunts under clock faults.

use super::{clean, found, hunt, run_into};
use crate::support::printed;

/// Clock-dependent configurations fail under clock faults, and their safe variants pass.
#[test]
fn clock_findings_are_kept_and_replayed() {
    for (scenario, property, safe_setting) in [
        ("examples/lease-clock-jump.yaml", "linearizable", "target.max_clock_drift_ppm=900000"),
        ("examples/lease-suspend.yaml", "linearizable", "target.reads=log"),
        ("examples/quorum-wall-clock.yaml", "linearizable", "target.timestamps=logical"),
        ("examples/lock-clock-drift.yaml", "mutual-exclusion", "workload.fencing=true"),
    ] {
        let results = found(&[scenario, "--seed", "1", "--runs", "100"]);
        assert_eq!(results["findings"][0]["property"], property, "{scenario}");
        clean(&[scenario, "--set", safe_setting, "--seed", "1", "--runs", "60"]);
    }
}

#[test]
fn clocks_that_are_asked_to_jump_break_leases_and_nothing_else() {
    let out = tempfile::tempdir().unwrap();
    let hunt = |reads: &str| {
        let jumps = ["--also", "clock-jump", "--seed", "1", "--runs", "2000", "--shrink", "0s"];
        hunt(&[&["--target", "paxos", "--set", reads], &jumps[..]].concat(), out.path())
    };
    let (code, results) = hunt("target.reads=lease");
    assert_eq!(code, Some(1), "{results:#}");
    assert!(results["assumption"].as_str().unwrap().contains("exceeded the target's clock assumption"), "{results:#}");
    let replay = run_into(&["replay", results["findings"][0]["repro"].as_str().unwrap()], out.path());
    assert_eq!(replay.status.code(), Some(1), "{}", printed(&replay));
    assert_eq!(hunt("target.reads=log").0, Some(0));
}

#[test]
fn a_leader_whose_clock_falls_behind_outlives_its_lease() {
    let out = tempfile::tempdir().unwrap();
    for kind in ["clock-rate", "clock-freeze", "suspend"] {
        let failures = ["--also", kind, "--seed", "200001", "--runs", "2000", "--shrink", "0s"];
        let (code, results) =
            hunt(&[&["--target", "paxos", "--set", "target.reads=lease"], &failures[..]].concat(), out.path());
        assert_eq!(code, Some(1), "{kind}: {results:#}");
    }
}

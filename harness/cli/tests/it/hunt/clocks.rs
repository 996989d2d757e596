//! Hunts under clock faults.

use super::{SHORT, clean, found, hunt};

/// Clock-dependent configurations fail under clock faults, and their safe variants pass.
#[test]
fn clock_findings_are_kept_and_replayed() {
    for (example, property, safe_setting) in [
        ("lease-clock-jump", "linearizable", "target.max_clock_drift_ppm=900000"),
        ("lease-suspend", "linearizable", "target.reads=log"),
        ("quorum-wall-clock", "linearizable", "target.timestamps=logical"),
        ("lock-clock-drift", "mutual-exclusion", "workload.fencing=true"),
    ] {
        let scenario = format!("examples/{example}.yaml --seed 1");
        assert_eq!(found(&format!("{scenario} --runs 100"))["findings"][0]["property"], property, "{example}");
        clean(&format!("{scenario} --set {safe_setting} --runs 30"));
    }
}

/// The hunts start shortly before a seed that fails.
#[test]
fn clocks_beyond_the_assumptions_break_leases_and_nothing_else() {
    for (kind, seed) in [("clock-jump", 480), ("clock-rate", 200_028), ("clock-freeze", 200_028), ("suspend", 200_028)]
    {
        let options = format!("--also {kind} --seed {seed} --shrink 0s {SHORT}");
        let results = hunt(&format!("--set target.reads=lease --runs 2000 {options}"), 1);
        assert!(results["assumption"].as_str().unwrap().contains("exceeded the target's clock assumption"), "{kind}");
        hunt(&format!("--set target.reads=log --runs {} {options}", results["runs"].as_u64().unwrap() + 40), 0);
    }
}

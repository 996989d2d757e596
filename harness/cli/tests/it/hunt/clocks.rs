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
        let results = hunt(&format!("--target paxos --set target.reads=lease --runs 2000 {options}"), 1);
        assert!(results["assumption"].as_str().unwrap().contains("exceeded the target's clock assumption"), "{kind}");
        hunt(
            &format!(
                "--target paxos --set target.reads=log --runs {} {options}",
                results["runs"].as_u64().unwrap() + 40
            ),
            0,
        );
    }
}

/// One client cannot write fast enough for the natural error of the clocks to reorder its writes.
#[test]
fn wall_clocks_are_skewed_as_far_as_the_target_declares() {
    let options =
        "--target quorum --set target.timestamps=wall --concurrency 1 --rate 10 --duration 4s --runs 60 --seed 1";
    hunt(options, 0);
    let results = found(&format!("{options} --set target.max_clock_offset=2s"));
    assert_eq!(results["findings"][0]["after"]["faults"], 0, "{results:#}");
}

//! Searches for violations in the simulator, with and without a planted bug.

use std::time::Duration;

use duress::{HuntOptions, ReplayOptions, ScenarioBuilder, Verdict};
use raft_rs_example::TARGETS;

/// Followers with slow disks lose power, then elect a new leader while the old one is down.
const POWER_LOSS: &str = "
target: {kind: raft-rs}
workload: {kind: register, concurrency: 4, rate: 100}
duration: 3s
faults:
  - {at: 500ms, duration: 1s, slow-disk: {hosts: [n2, n3], by: 100ms}}
  - {at: 1s, duration: 1500ms, kill: n1}
  - {at: 1s, duration: 200ms, power-loss: [n2, n3]}
";

fn assert_valid(scenario: &ScenarioBuilder) -> Result<(), duress::Error> {
    let hunt = duress::hunt(scenario, &HuntOptions::seeds(50))?;
    assert_eq!(hunt.verdict, Verdict::Valid, "{hunt}");
    assert!(hunt.stats.nondeterminism.is_none(), "{hunt}");
    Ok(())
}

#[test]
fn raft_survives_random_partitions_crashes_and_power_loss() -> Result<(), duress::Error> {
    let faults = ["partition", "kill", "power-loss"];
    assert_valid(&duress::scenario(TARGETS).faults(&faults).time(Duration::from_secs(5)).set("workload.rate", "100"))
}

#[test]
fn syncing_before_sending_keeps_acknowledged_writes() -> Result<(), duress::Error> {
    assert_valid(&duress::scenario(TARGETS).yaml(POWER_LOSS))
}

#[test]
fn sending_before_syncing_is_caught_and_replayed() -> Result<(), duress::Error> {
    let scenario = duress::scenario(TARGETS).yaml(POWER_LOSS).set("target.send-before-sync", "true");
    let hunt = duress::hunt(&scenario, &HuntOptions::seeds(50))?;
    assert_eq!(hunt.verdict, Verdict::Invalid, "{hunt}");
    let finding = &hunt.findings[0];
    assert_eq!(finding.property.name(), "linearizable", "{hunt}");

    let replay = duress::replay(TARGETS, &finding.repro(), &ReplayOptions::default())?;
    assert_eq!(replay.verdict, Verdict::Invalid);
    assert!(replay.same_run);
    Ok(())
}

#[test]
fn a_fault_that_copies_the_machine_is_refused() {
    let hunt = duress::hunt(&duress::scenario(TARGETS).faults(&["adversary"]), &HuntOptions::seeds(1));
    assert!(hunt.is_err_and(|error| error.to_string().contains("adversary")));
}

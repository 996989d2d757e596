//! Searches for violations in the simulator.

use duress::{HuntOptions, ReplayOptions, Verdict};
use own_system::TARGETS;

#[test]
fn reads_from_the_primary_are_linearizable() -> Result<(), duress::Error> {
    let hunt = duress::hunt(&duress::scenario(TARGETS), &HuntOptions::seeds(50))?;
    assert_eq!(hunt.verdict, Verdict::Valid, "{hunt}");
    Ok(())
}

#[test]
fn a_stale_read_from_a_mirror_is_found_and_replayed() -> Result<(), duress::Error> {
    let scenario = duress::scenario(TARGETS).set("target.reads", "anywhere");
    let hunt = duress::hunt(&scenario, &HuntOptions::seeds(50))?;
    assert_eq!(hunt.verdict, Verdict::Invalid, "{hunt}");
    let finding = &hunt.findings[0];
    assert_eq!(finding.property.name(), "linearizable");

    let replay = duress::replay(TARGETS, &finding.repro(), &ReplayOptions::default())?;
    assert_eq!(replay.verdict, Verdict::Invalid);
    assert!(replay.same_run);
    Ok(())
}

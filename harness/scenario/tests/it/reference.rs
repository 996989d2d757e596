//! Compares the key reference with the keys of a written scenario.

use duress_core::plugin::Plugs;
use duress_scenario::{Scenario, reference};
use serde_yaml::Value;

/// The keys of the table below a heading.
fn told(reference: &str, heading: &str) -> Vec<String> {
    let (_, section) = reference.split_once(&format!("{heading}\n\n")).expect(heading);
    let rows = section.lines().skip(2).take_while(|line| line.starts_with('|'));
    rows.map(|row| row.split('`').nth(1).unwrap().to_owned()).collect()
}

/// A scenario that is written spells every key out, except `hosts` and `log_patterns` if they are not set.
#[test]
fn every_key_is_told_and_no_other() {
    let plugs =
        Plugs { targets: duress_kv::target::TARGETS, workloads: duress_standard_workloads::plugs(), judges: &[] };
    let scenario = "{target: paxos, hosts: {image: any}, log_patterns: {add: [corrupt]}}";
    let written = Scenario::parse(scenario, "", &[], &plugs).unwrap().to_yaml();
    let written: Value = serde_yaml::from_str(&written).unwrap();
    let keys = |value: &Value| -> Vec<String> {
        value.as_mapping().unwrap().keys().map(|key| key.as_str().unwrap().to_owned()).collect()
    };
    let reference = reference();
    assert_eq!(keys(&written), told(&reference, "## Scenario"));
    assert_eq!(keys(&written["faults"]), told(&reference, "### faults, planned"));
    assert_eq!(keys(&written["limits"]), told(&reference, "### limits"));
}

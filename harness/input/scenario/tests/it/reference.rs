//! Compares the key reference with the keys of a written scenario.

use duress_core::plugin::PluginCatalog;
use duress_scenario::{Scenario, reference};
use serde_yaml::Value;

/// The keys of the table below a heading.
fn documented_keys(reference: &str, heading: &str) -> Vec<String> {
    let (_, section) = reference.split_once(&format!("{heading}\n\n")).expect(heading);
    let rows = section.lines().skip(2).take_while(|line| line.starts_with('|'));
    rows.map(|row| row.split('`').nth(1).unwrap().to_owned()).collect()
}

/// A scenario that is written spells out every key that has a value, so the others are set here.
#[test]
fn reference_lists_exactly_the_scenario_keys() {
    let plugins = PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: &[],
    };
    let scenario = "{target: paxos, hosts: {image: any, disk: /d, ssh: [a], memory_mb: 512, cpus: 1}, seed: 1, \
         checkers: [{command: [a]}], log_patterns: {add: [corrupt]}, steps: [{at: 1s, load: stop}], \
         known_findings: [{property: panic, reason: open}], faults: {kinds: [partition, wipe], port: 80}, \
         keep: [reports], secrets: {TOKEN: null}}";
    let written = Scenario::parse_stored(scenario, "", &plugins).unwrap().to_yaml();
    let written: Value = serde_yaml::from_str(&written).unwrap();
    let keys = |value: &Value| -> Vec<String> {
        value.as_mapping().unwrap().keys().map(|key| key.as_str().unwrap().to_owned()).collect()
    };
    let reference = reference();
    assert_eq!(keys(&written), documented_keys(&reference, "## Scenario"));
    assert_eq!(keys(&written["faults"]), documented_keys(&reference, "### faults, planned"));
    assert_eq!(keys(&written["hosts"]), documented_keys(&reference, "### hosts"));
    // A scenario with steps cannot have rounds.
    let limits = "{round: 5s, min_available: 50%, max_latency: 1s, max_messages: 9, heal: all}";
    let written =
        Scenario::parse(&format!("{{target: paxos, limits: {limits}}}"), "", &[], &plugins).unwrap().to_yaml();
    let written: Value = serde_yaml::from_str(&written).unwrap();
    assert_eq!(keys(&written["limits"]), documented_keys(&reference, "### limits"));
}

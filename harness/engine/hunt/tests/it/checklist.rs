//! A checklist has the obvious experiments, and stays within the scenario's fault model.

use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_hunt::checklist::Checklist;
use duress_scenario::Scenario;

fn checklist(target: &str, rest: &str) -> Checklist {
    let plugins = PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    };
    let yaml = format!("{{target: {{kind: paxos, {target}}}, {rest}}}");
    Checklist::new(&Scenario::parse(&yaml, "t", &[], &plugins).unwrap(), true)
}

#[test]
fn each_kind_hits_each_node_and_all_nodes_if_the_plan_allows_that() {
    for (nodes, faults, expected) in [
        (3, "[kill]", "kill all nodes at once, kill n1, kill n2, kill n3"),
        (1, "[kill, pause]", "kill n1, pause n1"),
        (7, "[pause]", "pause n1, pause n2, pause n3, pause leader"),
        (3, "{kinds: [kill], keep_majority: true}", "kill n1, kill n2, kill n3"),
        (3, "{kinds: [kill], kill: [leader]}", "kill leader"),
        (3, "{kinds: [partition], grudges: [bridge, leader-alone]}", "partition bridge, partition leader"),
        (
            3,
            "[partition]",
            "partition all nodes at once, partition n1, partition n2, partition n3, partition a client's link",
        ),
        (1, "[sync-fails, power-loss]", "power-loss n1, sync-fails n1, sync-fails before power-loss n1"),
        (3, "[wipe]", "wipe one node"),
        (3, "[{at: 1s, duration: 1s, kill: n1}]", ""),
    ] {
        let experiments = checklist(&format!("nodes: {nodes}"), &format!("faults: {faults}")).experiments;
        let names: Vec<_> = experiments.iter().map(|one| format!("{} {}", one.name.fault, one.name.victim)).collect();
        assert_eq!(names.join(", "), expected, "{faults} on {nodes} nodes");
    }
}

#[test]
fn a_fault_outlasts_the_timeout_of_the_clients_and_ends_within_its_slot() {
    for (timeout, duration, hold_ms) in [("500ms", 30, 2_500), ("8s", 30, 12_000), ("8s", 10, 7_000), ("8s", 1, 700)] {
        let checklist = checklist(
            &format!("nodes: 3, attempt_timeout: {timeout}"),
            &format!("duration: {duration}s, faults: [kill]"),
        );
        let slot = checklist.slot();
        assert!((Duration::from_secs(1)..=Duration::from_secs(duration)).contains(&slot), "{slot:?}");
        for (faults, index) in checklist.script(&checklist.experiments, Seed(1), &Default::default()).iter().zip(0..) {
            assert_eq!(faults[0].duration, Duration::from_millis(hold_ms));
            assert!(slot * index < faults[0].at && faults[0].end() < slot * (index + 1), "{faults:?}");
        }
    }
}

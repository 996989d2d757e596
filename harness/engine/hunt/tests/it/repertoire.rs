//! A guided search stays within the scenario's fault model.

use duress_core::plugin::PluginCatalog;
use duress_fault::Kind;
use duress_hunt::guided::Repertoire;
use duress_hunt::{ExtraFaults, implied};
use duress_scenario::Scenario;

#[test]
fn only_faults_whose_worst_case_is_planned_are_aimed() {
    let plugins = PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    };
    for (faults, expected) in [
        (
            "[partition, kill, pause]",
            &[Kind::Partition, Kind::Delay, Kind::Kill, Kind::PowerLoss, Kind::Pause, Kind::SlowDisk][..],
        ),
        ("[partition]", &[Kind::Partition, Kind::Delay]),
        ("{kinds: [partition], grudges: [leader-alone]}", &[]),
        ("{kinds: [partition, kill], keep_majority: true}", &[]),
        ("[{at: 1s, duration: 1s, kill: n1}]", &[]),
    ] {
        let scenario = Scenario::parse(&format!("{{target: paxos, faults: {faults}}}"), "t", &[], &plugins).unwrap();
        assert_eq!(Repertoire::new(&scenario, &implied(&scenario)).kinds, expected, "{faults}");
        let none = ExtraFaults { kinds: Vec::new(), requested: true };
        assert_eq!(Repertoire::new(&scenario, &none).kinds, [], "{faults} with --also none");
    }
}

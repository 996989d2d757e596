//! `duress validate` and `duress classify` agree with the theory of the bundled protocols.

use crate::hunt::run_into;
use crate::support::printed;

/// Reads see the last write exactly if two quorums have a member in common.
#[test]
fn the_map_of_quorums_is_right() {
    let out = tempfile::tempdir().unwrap();
    let matrix = ["--matrix", "read_quorum=1..3,write_quorum=1..3"];
    let requested = ["validate", "--target", "quorum", "--nodes", "3", "--seed", "1", "--time", "1s", "--json"];
    let output = run_into(&[&requested[..], &matrix].concat(), out.path());
    let text: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let cells = text["cells"].as_array().unwrap();
    assert_eq!((cells.len(), output.status.code()), (9, Some(0)), "{text:#}");
    for cell in cells {
        let quorum = |name: &str| cell["settings"][name].as_str().unwrap().parse::<u64>().unwrap();
        let safe = quorum("read_quorum") + quorum("write_quorum") > 3;
        assert_eq!(cell["came"], if safe { "safe" } else { "unsafe" }, "{cell:#}");
    }
}

/// The measured classes match the known classes of these designs.
#[test]
fn configurations_stand_where_theory_puts_them() {
    let class = |settings: &[&str]| {
        let requested = ["classify", "--seed", "1", "--json"];
        let settings = settings.iter().flat_map(|set| ["--set", set]);
        let out = tempfile::tempdir().unwrap();
        let output = run_into(&requested.into_iter().chain(settings).collect::<Vec<_>>(), out.path());
        let text: serde_json::Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| printed(&output).into());
        text["class"].as_str().unwrap_or_else(|| panic!("{text:#}")).to_owned()
    };
    assert_eq!(class(&["target.kind=paxos"]), "PC/EC");
    assert_eq!(class(&["target.kind=paxos", "target.reads=local"]), "PC/EL");
    let quorums = ["target.nodes=3", "target.read_quorum=1", "target.write_quorum=1"];
    assert_eq!(class(&[&["target.kind=quorum"][..], &quorums].concat()), "PA/EL");
    assert_eq!(class(&["target.kind=primary-backup", "target.failover=timeout"]), "PA/EC");
}

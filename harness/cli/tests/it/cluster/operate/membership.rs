//! Manual membership changes, and their recording.

use duress_testkit::requires;

use super::Operator;
use crate::support::share_machine;

#[requires("userns")]
#[test]
fn data_survives_manual_membership_changes() {
    let _machine = share_machine();
    let operator = Operator::new();
    let state = |node: usize| operator.json(&["status"])["look"]["nodes"][node]["state"].clone();
    operator.succeed(&["up", "-d", "--nodes", "4", "--set", "target.absent=[n4]"]);
    operator.succeed(&["kv", "put", "x", "7"]);
    assert_eq!(state(3), "absent");
    operator.succeed(&["join", "n4"]);
    assert_eq!(operator.run(&["fault", "add", "add-node", "n4"]).0, Some(255), "n4 is a member");
    operator.succeed(&["fault", "add", "remove-node", "n1"]);
    operator.succeed(&["leave", "n2"]);
    assert_eq!([0, 1, 2, 3].map(state), ["absent", "absent", "running", "running"]);
    // Two of four nodes are a quorum only if the others were really removed.
    assert_eq!(operator.json(&["kv", "get", "x", "--node", "n4"])["completion"]["result"], 7);
    operator.succeed(&["join", "n2"]);
    std::fs::write(operator.0.path().join("drill.yaml"), operator.succeed(&["record"])).unwrap();
    operator.succeed(&["down"]);
    operator.run(&["run", "drill.yaml", "--backend", "sim", "--seed", "1"]);
    for scenario in ["paxos-register", "paxos-register-by-hand"] {
        operator.assert_verdict(scenario, "faults-proven", "valid");
        operator.assert_verdict(scenario, "linearizable", "valid");
    }
}

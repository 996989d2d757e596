//! Manual membership changes, and their recording.

use duress_testkit::requires;

use super::status;
use crate::support::{Workspace, share_machine};

#[requires("userns")]
#[test]
fn data_survives_manual_membership_changes() {
    let _machine = share_machine();
    let operator = Workspace::new();
    let state = |node: usize| status(&operator)["nodes"][node]["state"].clone();
    operator.text("up -d --target paxos --nodes 4 --set target.absent=[n4]", 0);
    operator.text("kv put x 7", 0);
    assert_eq!(state(3), "absent");
    operator.text("join n4", 0);
    // n4 is a member.
    operator.text("fault add add-node n4", 255);
    operator.text("fault add remove-node n1", 0);
    operator.text("leave n2", 0);
    assert_eq!([0, 1, 2, 3].map(state), ["absent", "absent", "running", "running"]);
    // Two of four nodes are a quorum only if the others were really removed.
    assert_eq!(operator.json("kv get x --node n4", 0)["completion"]["result"], 7);
    operator.text("join n2", 0);
    operator.write("drill.yaml", &operator.text("record", 0));
    operator.text("down", 0);
    operator.run("run drill.yaml --backend sim --seed 1");
    for scenario in ["paxos-register", "paxos-register-by-hand"] {
        operator.assert_verdict(scenario, "faults-proven", "valid");
        operator.assert_verdict(scenario, "linearizable", "valid");
    }
}

//! Link faults in the simulator.

use duress_testkit::requires;

use crate::support::{Workspace, assert_verdict, report};

#[requires("userns", "redis-server")]
#[test]
fn every_link_fault_is_verified() {
    let workspace = Workspace::new();
    workspace.write("s.yaml", include_str!("../../programs/network/links.yaml"));
    let (code, run) = workspace.run("run s.yaml --backend sim --json --seed 1");
    assert_eq!(code, 0, "{run:#}");
    assert_verdict(&run["results"], "set-replicas", "valid");
    assert_verdict(&run["results"], "faults-proven", "valid");
    assert_eq!(report(&run["results"], "faults-proven")["figures"]["faults"], 13.0);
}

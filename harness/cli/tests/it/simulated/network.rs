//! Sockets and link faults in the simulator.

use duress_testkit::requires;
use serde_json::Value;

use super::runtimes::tool;
use crate::support::{Workspace, assert_verdict, report};

fn simulate(workspace: &Workspace, scenario: &str) -> Value {
    workspace.write("s.yaml", scenario);
    let (code, mut run) = workspace.run("run s.yaml --backend sim --json --seed 1");
    assert_eq!(code, 0, "{run:#}");
    assert_verdict(&run["results"], "set-replicas", "valid");
    run["results"].take()
}

#[requires("userns", "redis-server", "python3")]
#[test]
fn sockets_behave_as_on_the_real_kernel() {
    let workspace = Workspace::new();
    workspace.write("sockets.py", include_str!("../../programs/network/sockets.py"));
    tool(&workspace, "python3", &["sockets.py"]);
    simulate(&workspace, include_str!("../../programs/network/sockets.yaml"));
}

#[requires("userns", "redis-server")]
#[test]
fn every_link_fault_is_verified() {
    let results = simulate(&Workspace::new(), include_str!("../../programs/network/links.yaml"));
    assert_verdict(&results, "faults-proven", "valid");
    assert_eq!(report(&results, "faults-proven")["figures"]["faults"], 13.0);
}

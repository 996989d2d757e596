//! Manual faults with more than one cluster.

use duress_testkit::requires;

use crate::support::{Workspace, share_machine};

#[requires("userns", "fuse")]
#[test]
fn a_fault_reaches_only_the_cluster_of_the_context() {
    let _machine = share_machine();
    let operator = Workspace::new();
    let names = ["first", "second"];
    for name in names {
        operator.text(&format!("up -d --target paxos --nodes 1 --name {name}"), 0);
        operator.text(&format!("kv put x 1 -c {name}"), 0);
    }
    let is_running = |name| operator.json(&format!("status -c {name}"), 0)["status"]["nodes"][0]["state"] == "running";
    operator.text("context use third", 255);
    for (context, inject, heal) in [("first", "power n1", "restart n1"), ("second", "pause n1", "resume n1")] {
        operator.text(&format!("context use {context}"), 0);
        operator.text(inject, 0);
        assert_eq!(names.map(is_running), names.map(|name| name != context), "{inject}");
        operator.text(heal, 0);
        assert_eq!(names.map(is_running), [true, true], "{heal}");
    }
}

//! Membership changes of the bundled Paxos cluster, and administrative faults in the simulator.

use duress_testkit::requires;

use crate::support::{duress, finish, printed, real, simulated};

const EXAMPLE: &str = "examples/paxos-membership.yaml";

#[requires("userns")]
#[test]
fn paxos_reconfigures_on_processes() {
    real(EXAMPLE).valid("linearizable").and("faults-proven", "valid");
}

#[test]
fn paxos_reconfigures_in_the_simulator() {
    simulated(EXAMPLE).set("target.reads=lease").valid("linearizable").and("faults-proven", "valid");
    simulated(&format!("{EXAMPLE} --workload set")).valid("set-replicas").and("faults-proven", "valid");
}

/// Unlike a replacement, a wipe gives the other nodes no time to pass on their state.
#[test]
fn data_survives_the_replacement_of_every_node_but_not_its_loss() {
    let run = |faults| simulated("--nodes 3 --duration 4s --rate 100").set(&format!("faults=[{faults}]"));
    run("{at: 1s, replace-node: n1}, {at: 1s, replace-node: n2}, {at: 2s, replace-node: n3}").valid("linearizable");
    run("{at: 2s, duration: 200ms, wipe: all}").invalid("linearizable").and("faults-proven", "valid");
    run("{at: 2s, duration: 200ms, restore: {hosts: all, age: 1s}}").invalid("linearizable");
    // Nothing is written while the nodes are paused, so this backup is complete.
    run(
        "{at: 1s, duration: 1s, pause: all}, {at: 1900ms, duration: 200ms, restore: {hosts: [n1, n2, n3], age: 500ms}}",
    )
    .valid("linearizable");
}

#[test]
fn the_simulator_refuses_faults_that_it_cannot_model() {
    let out = tempfile::tempdir().unwrap();
    for faults in [
        "faults=[{at: 1s, duration: 1s, partition: {links: [[c1, n1]], port: 8400}}]",
        "faults=[{at: 1s, duration: 1s, reset: {links: [[c1, n1]], after: 100}}]",
        "faults=[{when: {node: n1, logs: leader}, duration: 1s, kill: n1}]",
        "faults=[damage]",
    ] {
        let mut command = duress(&["run", "--backend", "sim", "--set", faults, "--runs-dir"]);
        command.arg(out.path());
        let output = finish(command);
        assert_eq!(output.status.code(), Some(255), "{faults}");
        assert!(printed(&output).contains("the simulator does not support"), "{}", printed(&output));
    }
}

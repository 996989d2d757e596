//! Overlapping faults on a real cluster.

use duress_testkit::requires;

use crate::support::{duress, finish, printed, share_machine};

/// Runs three nodes under these faults, asserts a valid verdict, and returns the history.
pub(super) fn valid(time: &str, rate: &str, faults: &str) -> String {
    let out = tempfile::tempdir().unwrap();
    let faults = format!("faults=[{}]", faults.replace('\n', ""));
    let mut command = duress(&["run", "--duration", time, "--nodes", "3", "--rate", rate, "--set", &faults]);
    command.arg("--runs-dir").arg(out.path());
    let output = finish(command);
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(0), "{text}");
    std::fs::read_to_string(out.path().join("paxos-register/latest/history.jsonl")).unwrap()
}

#[requires("userns", "fuse")]
#[test]
fn one_fault_does_not_spoil_the_proof_of_another() {
    let _machine = share_machine();
    // The probe of the slow disk's heal writes to the file that shows the power loss. The loop starts a node that can't read.
    // There is no majority until the faults end, so the run needs time afterwards.
    valid(
        "4s",
        "50",
        "{at: 0s, duration: 800ms, slow-disk: {hosts: n1, by: 5ms}},
         {at: 200ms, duration: 1200ms, power-loss: n1},
         {at: 0s, duration: 1800ms, read-error: n2},
         {at: 200ms, duration: 1400ms, crash-loop: {hosts: n2, every: 200ms}}",
    );
    // Nothing gets through before the link is cut again.
    valid(
        "2s",
        "50",
        "{at: 0s, duration: 2s, delay: {links: [[n1, n2]], by: 200ms}},
         {at: 200ms, duration: 1s, flap: {links: [[n1, n2]], every: 200ms}}",
    );
    // No connection can be made without a way back.
    valid(
        "4s",
        "50",
        "{at: 0s, duration: 4s, partition: {links: [[n3, n2]], one_way: true}},
         {at: 200ms, duration: 300ms, reset: {links: [[n2, n3], [n2, n1], [n1, n3]], one_way: true}}",
    );
}

#[requires("userns")]
#[test]
fn a_crash_loop_outlasts_the_heal_of_another() {
    let _machine = share_machine();
    let history = valid(
        "3s",
        "20",
        "{at: 0s, duration: 800ms, crash-loop: {hosts: n2, every: 100ms}},
         {at: 200ms, duration: 2600ms, crash-loop: {hosts: n2, every: 100ms}}",
    );
    let events = history.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let kills: Vec<f64> = events.filter_map(|event| event["measured"]["lives_n2"].as_f64()).collect();
    assert!(matches!(kills[..], [short, long] if short >= 2.0 && long > short), "{kills:?}");
}

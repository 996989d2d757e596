//! Crash loops and memory exhaustion under full load.

use duress_testkit::requires;

use crate::cluster::overlapping_faults::valid;
use crate::support::{RetryCause, duress, finish, reserve_machine, retry};

/// A metric from the evidence of a fault's start or end.
fn metric(history: &str, fault: u64, stage: &str, name: &str) -> f64 {
    let mut events = history.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let evidence = events
        .find(|event| event["type"] == "evidence" && event["fault"] == fault && event["stage"] == stage)
        .unwrap_or_else(|| panic!("no evidence for the {stage} of fault {fault}"));
    evidence["measured"][name].as_f64().unwrap_or_else(|| panic!("no {name} in {evidence}"))
}

#[requires("userns")]
#[test]
fn overlapping_faults_are_verified_and_healed() {
    let _machine = reserve_machine();
    let history = valid(
        "6s",
        "500",
        "{at: 300ms, duration: 3s, slow: {hosts: n2, share: 20%}},
         {at: 900ms, duration: 500ms, pause: n2},
         {at: 1s, duration: 1s, slow: {hosts: n2, share: 50%}},
         {at: 500ms, duration: 2s, crash-loop: {hosts: n1, every: 30ms}},
         {at: 1s, duration: 500ms, kill: n1},
         {at: 700ms, duration: 2500ms, descriptors: {hosts: n3, spare: 1}},
         {at: 1500ms, duration: 500ms, kill: n3},
         {at: 4500ms, duration: 500ms, kill: all}",
    );
    let incarnations = metric(&history, 4, "end", "lives_n1");
    assert!(incarnations >= 10.0, "{incarnations} incarnations in 2 s");
    assert!(metric(&history, 6, "start", "connections_waiting_n3") >= 1.0);
    let stopped = metric(&history, 1, "start", "stopped_share_n2");
    assert!((0.5..1.0).contains(&stopped), "stopped for {stopped} of the time");
}

#[requires("userns")]
#[test]
fn an_injected_out_of_memory_crash_is_expected_and_healed() {
    let _machine = reserve_machine();
    // One page of headroom is too little for a growing log.
    retry("a node that runs out of memory", 6, |_| {
        let history = valid("4s", "100000", "{at: 300ms, duration: 2500ms, memory: {hosts: all, headroom: 4KB}}");
        let died =
            ["n1", "n2", "n3"].map(|node| metric(&history, 1, "end", &format!("deaths_{node}"))).iter().sum::<f64>();
        assert!(!history.contains("unexpectedly"), "an unscheduled end is on record");
        if died > 0.0 { Ok(()) } else { Err(RetryCause::MemoryLimitNotReached) }
    });
}

/// Guards against a lock-order inversion between starting one node and moving another.
#[requires("userns")]
#[test]
fn a_run_ends_in_which_a_node_moves_while_others_start() {
    let _machine = reserve_machine();
    let out = tempfile::tempdir().unwrap();
    let moves: String = (1..=12).map(|n| format!(", {{at: {}ms, duration: 10ms, new-address: n2}}", n * 250)).collect();
    let faults = format!("faults=[{{at: 0s, duration: 3500ms, crash-loop: {{hosts: [n1, n3], every: 1ms}}}}{moves}]");
    let mut command = duress(&["run", "-v", "--nodes", "3", "--rate", "50", "--duration", "4s", "--set", &faults]);
    command.arg("--runs-dir").arg(out.path());
    let output = finish(command);
    // On a busy machine the moves overlap, and some cannot be verified.
    assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
    let history = std::fs::read_to_string(out.path().join("paxos-register/latest/history.jsonl")).unwrap();
    assert!(history.contains(" at 10.86.1.2"), "n2 never moved");
}

//! The parts of the example scenarios that need real clusters: node processes, and the faults and phases around them.
//!
//! The runs are brief. The top-level `examples` module simulates the examples as written, with their variants. Request
//! rates are low, because requests account for most of the processor time of a real run.

use duress_testkit::requires;

use crate::support::real;

/// A restart makes a node read its own log records.
const RESTART: &str = "[{at: 300ms, duration: 200ms, kill: n1}]";

/// The messages, records and options of each machine cross real sockets and disks.
fn check_machines(machines: &[(&str, &str, &str)]) {
    for (example, faults, checker) in machines {
        real(&format!("examples/{example} --duration 3s --seed 1")).set(&format!("faults={faults}")).valid(checker);
    }
}

#[requires("userns")]
#[test]
fn lock_and_election_machines_run_as_processes() {
    check_machines(&[
        ("ring-witness.yaml --set limits={}", RESTART, "mutual-exclusion"),
        ("coordinator-restart.yaml", RESTART, "mutual-exclusion"),
        ("maekawa.yaml --set limits={}", "none", "mutual-exclusion"),
        ("ricart-agrawala.yaml", "none", "mutual-exclusion"),
        ("election.yaml --rate 100", RESTART, "unique-ids"),
        ("detector.yaml", "none", "detection"),
    ]);
}

#[requires("userns")]
#[test]
fn consensus_machines_run_as_processes() {
    check_machines(&[
        ("synod.yaml", "[{at: 300ms, duration: 200ms, kill: all}]", "consensus"),
        (
            "ben-or.yaml --rate 100 --set limits={}",
            "[{at: 0s, duration: 1s, adversary: {hosts: all, by: 30ms}}]",
            "consensus",
        ),
        ("pbft.yaml --rate 100", RESTART, "consensus"),
        ("liar.yaml --rate 100", "[{at: 0s, duration: 1s, byzantine: {hosts: n4, share: 50%}}]", "consensus"),
        ("generals.yaml --set target.signed=true", "none", "consensus"),
        // A late message counts as lost, and a busy machine can delay a process by hundreds of milliseconds.
        ("two-generals.yaml --rate 100 --set target.timeout=2s --set target.attempt_timeout=5s", "none", "consensus"),
    ]);
}

#[requires("userns")]
#[test]
fn replication_and_commit_machines_run_as_processes() {
    check_machines(&[
        ("quorum-r2w2.yaml --rate 100", RESTART, "linearizable"),
        ("broadcast.yaml --rate 100", RESTART, "append-log"),
        ("calls.yaml --rate 100", RESTART, "counter"),
        ("commit-three-phases.yaml --rate 100", RESTART, "bank-bounds"),
        ("paxos-commit.yaml --rate 100", "[{at: 300ms, duration: 200ms, kill: all}]", "bank-bounds"),
    ]);
}

/// The run would exceed the time limit of the test if the violation did not stop it.
#[requires("userns")]
#[test]
fn quorums_of_one_read_stale_values_and_stop_the_run() {
    real("examples/quorum-r1w1.yaml --duration 600s --stop-on-violation --rate 300")
        .invalid("linearizable")
        .prints("stopped after")
        .prints("because of a violation");
}

/// Fencing kills a real process, and the oracle is a process of its own.
#[requires("userns")]
#[test]
fn only_failover_by_timeout_causes_a_split_brain() {
    let example = "examples/atc-split-brain.yaml --duration 3s --set faults.0.at=300ms --set faults.0.duration=2s";
    real(example).invalid("split-brain");
    for failover in ["fenced", "oracle"] {
        real(&format!("{example} --rate 100 --set target.failover={failover}")).valid("split-brain");
    }
}

#[requires("userns")]
#[test]
fn a_paused_primary_that_is_fenced_need_not_resume() {
    real("--target primary-backup --rate 50 --duration 4s")
        .set("target.failover=fenced")
        .set("faults=[{at: 500ms, duration: 3s, pause: leader}]")
        .valid("faults-proven");
}

#[requires("userns")]
#[test]
fn a_paused_holder_writes_past_its_lease_unless_it_is_fenced() {
    let example = "examples/lock-pause.yaml --duration 3s --set 'faults=[{at: 300ms, duration: 2s, pause: holder}]'";
    // The pause must arrive before the holder has sent its last write.
    real(example).racy().invalid("mutual-exclusion");
    real(example).set("workload.fencing=true").valid("mutual-exclusion");
}

#[requires("userns")]
#[test]
fn a_takeover_triggers_a_fault() {
    real("examples/takeover-cut.yaml --rate 100 --duration 4s --set faults.0.at=300ms --set faults.1.duration=500ms")
        .valid("linearizable")
        .prints("2 faults verified");
}

#[requires("userns")]
#[test]
fn a_trigger_that_never_fires_makes_the_verdict_unknown() {
    real("--nodes 3 --rate 100 --duration 1s")
        .set("faults=[{when: {becomes: leader, nth: 99}, duration: 100ms, kill: n1}]")
        .unknown("faults-proven")
        .prints("the trigger never fired");
}

#[requires("userns")]
#[test]
fn a_quorum_that_is_healed_first_serves_alone() {
    real("--rate 100 --duration 1s --set limits.heal=quorum").set(&format!("faults={RESTART}")).valid("linearizable");
}

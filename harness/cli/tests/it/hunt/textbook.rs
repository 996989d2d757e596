//! Hunts of the textbook protocols: each is clean, and fails once a safeguard is removed.

use super::{SHORT, clean, found, properties};

/// Hunts an example with these options, and expects no finding.
#[track_caller]
fn safe(example: &str, options: &str) {
    clean(&format!("examples/{example}.yaml {options} --seed 1 --runs 60"));
}

/// Hunts an example with these options, and expects a finding whose property starts with `property`.
#[track_caller]
fn broken(example: &str, options: &str, property: &str) {
    let results = found(&format!("examples/{example}.yaml {options} --seed 1 --runs 3000"));
    assert!(properties(&results).iter().any(|found| found.starts_with(property)), "{results:#}");
}

#[test]
fn locks_without_their_safeguards_have_two_holders() {
    safe("ring-pause", "--set workload.fencing=true");
    broken("ring-pause", "", "mutual-exclusion");
    safe("ricart-agrawala", "");
    broken("ricart-agrawala", "--set target.merge_clocks=false", "mutual-exclusion");
    safe("coordinator-restart", "");
    broken("coordinator-restart", "--set target.durable=false", "mutual-exclusion");
    safe("maekawa", "");
}

/// Both the bully and the ring algorithm need a majority.
#[test]
fn elections_without_a_majority_have_two_winners() {
    for by in ["bully", "ring"] {
        safe("election", &format!("--rate 100 --set target.by={by}"));
        broken("election", &format!("--rate 100 --set target.by={by} --set target.votes=false"), "split-brain");
    }
}

#[test]
fn consensus_fails_only_without_its_assumptions() {
    for (example, without, property) in [
        ("synod", "target.durable=false", "consensus"),
        ("generals", "target.nodes=3", "consensus"),
        ("pbft", "target.traitors=2", "consensus"),
        ("broadcast", "target.order=fifo", "append-log"),
        ("calls", "target.deduplication=memory", "counter"),
    ] {
        safe(example, "--rate 100");
        broken(example, &format!("--rate 100 --set {without}"), property);
    }
    broken("pbft", "--rate 100 --set target.commit=false --faults partition,kill,pause", "consensus");
    safe("ben-or", "--rate 100");
}

#[test]
fn one_byzantine_node_breaks_a_protocol_that_tolerates_only_crashes() {
    safe("liar", "--rate 100");
    let results = found(&format!("--target synod --faults byzantine --seed 1 --runs 300 {SHORT}"));
    assert!(results["assumption"].as_str().unwrap().contains("no node is Byzantine"), "{results}");
}

#[test]
fn the_last_acknowledgement_of_two_generals_can_be_lost() {
    for count in [0, 5, 10] {
        broken("two-generals", &format!("--rate 100 --set target.acknowledgements={count}"), "consensus");
    }
}

#[test]
fn finds_a_partially_committed_transfer() {
    // A participant must not abort after voting to commit.
    safe("commit-in-doubt", "--rate 100");
    broken("commit-in-doubt", "--rate 100 --set target.unilateral=true", "bank");
    // Three-phase commit survives crashes, but partitioned nodes decide inconsistently.
    safe("commit-three-phases", "--rate 100");
    broken("commit-three-phases", "--rate 100 --faults partition", "bank");
    safe("commit-three-phases", "--rate 100 --faults partition --set target.three_phases=false");
    // Paxos Commit survives both, provided that its state is durable.
    safe("paxos-commit", "--rate 100");
    broken("paxos-commit", "--rate 100 --set target.durable=false", "bank");
}

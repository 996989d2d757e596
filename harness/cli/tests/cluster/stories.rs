//! The shipped scenarios, each on a real cluster and with the verdict it must have.

use std::time::Duration;

use super::support::{beside_others, can_run, duress, finish};

/// So often a scenario may be run until it breaks: on a busy machine it may come through once.
const TRIES: usize = 3;

/// Runs a scenario and compares its exit code; what it printed is shown when they differ. What is to hold must do so at
/// once.
pub(crate) fn story(args: &[&str], code: i32, words: &[&str]) {
    let _others = beside_others();
    if !can_run() {
        return;
    }
    let out = tempfile::tempdir().unwrap();
    let mut all = vec!["run", "--out", out.path().to_str().unwrap()];
    all.extend(args);
    let run = || finish(duress(&all), Duration::from_secs(180));
    let again = || (1..TRIES).map(|_| run()).find(|output| output.status.code() != Some(0));
    let first = run();
    let output = if code == 1 && first.status.success() { again().unwrap_or(first) } else { first };
    let said = format!("{}\n{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "duress {}\n{said}", all.join(" "));
    for word in words {
        assert!(said.contains(word), "{word:?} is missing in:\n{said}");
    }
    // A stored run is judged alike.
    let scenario = std::fs::read_dir(out.path()).unwrap().next().unwrap().unwrap();
    let latest = scenario.path().join("latest");
    let judged = finish(duress(&["check", latest.to_str().unwrap()]), Duration::from_secs(120));
    assert_eq!(judged.status.code(), Some(code), "duress check: {}", String::from_utf8_lossy(&judged.stdout));
}

#[test]
fn paxos_survives_partitions() {
    story(&["examples/paxos-partitions.yaml"], 0, &["VALID"]);
}

#[test]
fn paxos_survives_crashes() {
    story(&["examples/paxos-crashes.yaml"], 0, &["VALID"]);
}

#[test]
fn overlapping_quorums_with_write_back_are_linearizable() {
    story(&["examples/quorum-r2w2.yaml"], 0, &["VALID"]);
}

#[test]
fn quorums_of_one_read_stale_values() {
    story(&["examples/quorum-r1w1.yaml"], 1, &["INVALID"]);
}

#[test]
fn a_run_stops_when_a_violation_shows() {
    // Far longer than a story is waited for, unless it is stopped.
    story(
        &["examples/quorum-r1w1.yaml", "--time", "600s", "--stop-on-violation"],
        1,
        &["INVALID", "stopped after", "because of a violation"],
    );
}

#[test]
fn reads_go_backwards_without_write_back() {
    story(&["examples/quorum-no-write-back.yaml"], 1, &["INVALID"]);
}

#[test]
fn air_traffic_control_with_a_timeout_splits_its_brain() {
    story(&["examples/atc-split-brain.yaml"], 1, &["INVALID", "split-brain"]);
}

#[test]
fn air_traffic_control_with_fencing_is_safe() {
    story(&["examples/atc-split-brain.yaml", "--set", "target.failover=fenced"], 0, &["VALID"]);
}

#[test]
fn a_paused_primary_that_is_shut_off_need_not_go_on() {
    let (fenced, pause) = ("target.failover=fenced", "faults=[{at: 500ms, lasts: 3s, pause: primary}]");
    story(
        &["--target", "primary-backup", "--rate", "50", "--time", "5s", "--set", fenced, "--set", pause],
        0,
        &["VALID"],
    );
}

#[test]
fn air_traffic_control_with_an_oracle_is_safe() {
    story(&["examples/atc-split-brain.yaml", "--set", "target.failover=oracle"], 0, &["VALID"]);
}

#[test]
fn air_traffic_control_with_a_vote_is_safe() {
    story(&["examples/atc-split-brain.yaml", "--set", "target.failover=vote"], 0, &["VALID"]);
}

#[test]
fn a_paused_holder_writes_past_its_lease() {
    story(&["examples/lock-pause.yaml"], 1, &["INVALID", "mutual-exclusion"]);
}

#[test]
fn fencing_refuses_a_paused_holder() {
    story(&["examples/lock-pause.yaml", "--set", "workload.fencing=true"], 0, &["VALID"]);
}

/// The takeover is waited for, in both worlds; then the new primary is cut off.
#[test]
fn a_primary_that_is_cut_off_after_its_takeover_loses_nothing() {
    for world in ["sim", "local"] {
        story(&["examples/takeover-cut.yaml", "--world", world], 0, &["VALID"]);
    }
}

#[test]
fn asynchronous_replication_loses_writes_after_a_takeover() {
    // Whether a write is under way at the moment of the crash is chance; a seed fixes it in the
    // simulator only.
    let args = ["examples/takeover-cut.yaml", "--set", "target.replication=async"];
    story(&[&args[..], &["--world", "sim", "--seed", "1"]].concat(), 1, &["INVALID", "linearizable"]);
    let _others = beside_others();
    if !can_run() {
        return;
    }
    let out = tempfile::tempdir().unwrap();
    let all = [&["run", "--out", out.path().to_str().unwrap()], &args[..]].concat();
    let lost = (0..5).any(|_| match finish(duress(&all), Duration::from_secs(180)).status.code() {
        Some(1) => true,
        Some(0) => false,
        other => panic!("duress {} ended with {other:?}", all.join(" ")),
    });
    assert!(lost, "five takeovers lost nothing");
}

#[test]
fn a_fault_whose_trigger_never_fires_makes_the_verdict_unknown() {
    let never = ["--set", "faults.1.when={node: any, becomes: primary, nth: 9}"];
    for world in ["sim", "local"] {
        let args = [&["examples/takeover-cut.yaml", "--world", world, "--time", "6s"][..], &never].concat();
        story(&args, 2, &["UNKNOWN", "waited in vain for its trigger"]);
    }
}

#[test]
fn a_quorum_that_is_healed_first_serves_alone() {
    let args = ["examples/paxos-crashes.yaml", "--set", "limits.heal=quorum", "--time", "8s"];
    for world in ["sim", "local"] {
        story(&[&args[..], &["--world", world]].concat(), 0, &["VALID"]);
    }
}

#[test]
fn every_target_and_workload_can_be_asked_for_on_the_command_line() {
    let faults = ["--faults", "partition,crash,pause", "--time", "8s", "--nodes", "3", "--seed", "1"];
    for target in ["paxos", "quorum", "primary-backup"] {
        story(&[&["--target", target, "--workload", "set"][..], &faults].concat(), 0, &["VALID"]);
    }
    story(&[&["--workload", "lock"][..], &faults].concat(), 0, &["VALID"]);
}

#[test]
fn workloads_of_all_sorts_are_valid_in_both_worlds() {
    let faults = ["--faults", "partition,crash,pause", "--time", "5s", "--nodes", "3", "--seed", "1"];
    for workload in ["counter", "queue", "append-log", "set-removes", "bank", "unique-ids", "multi-register"] {
        story(&[&["--workload", workload, "--world", "sim"][..], &faults].concat(), 0, &["VALID"]);
    }
    story(&[&["--workload", "queue"][..], &faults].concat(), 0, &["VALID"]);
    story(&[&["--workload", "multi-register"][..], &faults].concat(), 0, &["VALID"]);
    story(&[&["--workload", "set-removes", "--target", "quorum"][..], &faults].concat(), 0, &["VALID"]);
}

#[test]
fn a_bank_with_two_sets_of_books_loses_transfers() {
    story(&["examples/bank-split-brain.yaml"], 1, &["INVALID", "bank-bounds", "show the same total"]);
    story(&["examples/bank-split-brain.yaml", "--set", "target.failover=vote"], 0, &["VALID"]);
}

#[test]
fn a_run_is_judged_by_what_its_scenario_names() {
    // Stale reads, but every client stays with its node, and so sees what it did itself.
    let args = ["examples/quorum-r1w1.yaml", "--checkers", "session,staleness"];
    story(&args, 0, &["VALID", "session", "staleness", "faults-proven", "stats"]);
}

/// Nodes that no client asks, in both worlds.
#[test]
fn with_a_witness_one_of_two_nodes_goes_on() {
    for world in ["sim", "local"] {
        story(&["examples/ring-witness.yaml", "--world", world], 0, &["VALID"]);
    }
    let alone = ["--set", "target.witnesses=0", "--set", "faults.1.pause=n2", "--world", "sim"];
    story(&[&["examples/ring-witness.yaml"], &alone[..]].concat(), 1, &["INVALID", "service-level"]);
}

#[test]
fn a_ring_with_a_node_that_stands_still_has_two_holders() {
    story(&["examples/ring-pause.yaml"], 1, &["INVALID", "mutual-exclusion"]);
    story(&["examples/ring-pause.yaml", "--set", "workload.fencing=true"], 0, &["VALID"]);
}

#[test]
fn asking_everybody_lets_one_in() {
    story(&["examples/ricart-agrawala.yaml"], 0, &["VALID", "mutual-exclusion"]);
}

#[test]
fn a_coordinator_that_forgets_lets_two_in() {
    story(&["examples/coordinator-restart.yaml"], 0, &["VALID", "mutual-exclusion"]);
    let forgets = ["examples/coordinator-restart.yaml", "--set", "target.durable=false"];
    story(&forgets, 1, &["INVALID", "mutual-exclusion"]);
}

#[test]
fn elections_without_a_majority_have_two_winners() {
    story(&["examples/election.yaml"], 0, &["VALID", "unique-ids"]);
    story(&["examples/election.yaml", "--set", "target.votes=false"], 1, &["INVALID", "Two leaders in one term"]);
}

#[test]
fn a_row_and_a_column_let_one_in() {
    story(&["examples/maekawa.yaml"], 0, &["VALID", "mutual-exclusion"]);
    story(&["examples/maekawa.yaml", "--set", "target.inquire=false"], 1, &["INVALID", "service-level"]);
}

#[test]
fn copies_need_one_order() {
    story(&["examples/broadcast.yaml"], 0, &["VALID", "append-log"]);
    story(&["examples/broadcast.yaml", "--set", "target.order=fifo"], 1, &["INVALID", "append-log"]);
}

#[test]
fn acceptors_that_forget_decide_twice() {
    story(&["examples/synod.yaml"], 0, &["VALID", "consensus"]);
    story(&["examples/synod.yaml", "--set", "target.durable=false"], 1, &["INVALID", "Two decisions"]);
}

#[test]
fn voters_who_are_split_need_a_coin() {
    story(&["examples/ben-or.yaml"], 0, &["VALID", "consensus"]);
    story(&["examples/ben-or.yaml", "--set", "target.coin=false"], 1, &["INVALID", "service-level"]);
}

#[test]
fn whoever_chooses_the_next_message_is_beaten_by_a_coin() {
    story(&["examples/adversary.yaml"], 0, &["VALID", "consensus"]);
    story(&["examples/adversary.yaml", "--set", "target.coin=false"], 1, &["INVALID", "service-level"]);
}

#[test]
fn proposers_that_do_not_back_off_duel_for_ever() {
    story(&["examples/duel.yaml"], 0, &["VALID", "consensus"]);
    story(&["examples/duel.yaml", "--set", "target.back_off=false"], 1, &["INVALID", "service-level"]);
}

#[test]
fn generals_see_through_one_liar_if_three_are_loyal_or_sign() {
    story(&["examples/generals.yaml"], 0, &["VALID", "consensus"]);
    let three = ["examples/generals.yaml", "--set", "target.nodes=3"];
    story(&three, 1, &["INVALID", "Two decisions"]);
    let signed = [&three[..], &["--set", "target.signed=true"]].concat();
    story(&signed, 0, &["VALID", "consensus"]);
    story(&[&signed[..], &["--set", "target.rounds=1"]].concat(), 1, &["INVALID", "Two decisions"]);
}

#[test]
fn one_liar_of_four_can_only_cost_time() {
    story(&["examples/pbft.yaml"], 0, &["VALID", "consensus"]);
    story(&["examples/pbft.yaml", "--set", "target.traitors=2"], 1, &["INVALID", "Two decisions"]);
    story(&["examples/liar.yaml"], 0, &["VALID", "2 faults proven"]);
}

#[test]
fn silence_is_no_proof_of_death() {
    story(&["examples/detector.yaml"], 0, &["VALID", "3 deaths were noticed"]);
    story(&["examples/detector.yaml", "--set", "target.timeout=300ms"], 1, &["INVALID", "which was there"]);
}

#[test]
fn one_of_two_generals_attacks_alone() {
    story(&["examples/two-generals.yaml"], 1, &["INVALID", "Two decisions", "It assumes that no message is lost"]);
    // A message that is late is as good as lost, and a busy machine keeps a process waiting for tenths of a second.
    let patient = ["--set", "target.patience=2s", "--set", "target.attempt_timeout=5s", "--time", "3s"];
    story(&[&["examples/two-generals.yaml", "--set", "faults=none"], &patient[..]].concat(), 0, &["VALID"]);
}

#[test]
fn calls_are_done_once_if_the_server_has_it_on_disk() {
    story(&["examples/calls.yaml"], 0, &["VALID", "counter"]);
    story(&["examples/calls.yaml", "--set", "target.remembers=memory"], 1, &["INVALID", "counter"]);
}

#[test]
fn three_phases_need_no_coordinator() {
    story(&["examples/commit-three-phases.yaml"], 0, &["VALID", "bank"]);
}

#[test]
fn consensus_on_promises_needs_no_coordinator() {
    story(&["examples/paxos-commit.yaml"], 0, &["VALID", "bank"]);
}

#[test]
fn transfers_happen_everywhere_or_nowhere() {
    story(&["examples/commit-in-doubt.yaml"], 0, &["VALID", "bank"]);
}

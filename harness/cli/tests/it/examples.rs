//! The verdict of each example scenario in the simulator, with and without its safeguard.

use crate::support::simulated;

#[test]
fn a_clock_jump_breaks_a_lease_with_a_tight_drift_bound() {
    simulated("examples/lease-clock-jump.yaml").invalid("linearizable").prints("not linearizable");
    simulated("examples/lease-clock-jump.yaml").set("target.max_clock_drift_ppm=900000").valid("linearizable");
}

#[test]
fn a_suspend_breaks_lease_reads_only() {
    simulated("examples/lease-suspend.yaml").invalid("linearizable").prints("not linearizable");
    simulated("examples/lease-suspend.yaml").set("target.reads=log").valid("linearizable");
}

#[test]
fn skew_breaks_wall_clock_timestamps_only() {
    simulated("examples/quorum-wall-clock.yaml").invalid("linearizable").prints("not linearizable");
    simulated("examples/quorum-wall-clock.yaml").set("target.timestamps=logical").valid("linearizable");
}

#[test]
fn drift_breaks_unfenced_locks_only() {
    simulated("examples/lock-clock-drift.yaml").invalid("mutual-exclusion").prints("Two clients held");
    simulated("examples/lock-clock-drift.yaml").set("workload.fencing=true").valid("mutual-exclusion");
}

#[test]
fn quorums_of_one_read_stale_values() {
    simulated("examples/quorum-r1w1.yaml --rate 1000").invalid("linearizable");
}

#[test]
fn reads_go_backwards_without_write_back() {
    simulated("examples/quorum-no-write-back.yaml --duration 3s --set faults.0.duration=2s").invalid("linearizable");
}

#[test]
fn paxos_and_overlapping_quorums_are_linearizable() {
    for example in ["paxos-partitions", "paxos-crashes", "paxos-rough-network", "quorum-r2w2"] {
        simulated(&format!("examples/{example}.yaml --rate 100")).valid("linearizable");
    }
}

/// Reads are stale, but each client stays on one node and therefore sees its own writes. Some keys end
/// with an older write, which these models allow.
#[test]
fn a_run_uses_the_checkers_that_are_named() {
    simulated("examples/quorum-r1w1.yaml --checkers session,staleness --rate 300")
        .unknown("lost-writes")
        .and("session", "valid")
        .and("staleness", "valid")
        .and("faults-proven", "valid")
        .and("stats", "valid");
}

#[test]
fn only_failover_by_timeout_causes_a_split_brain() {
    simulated("examples/atc-split-brain.yaml").invalid("split-brain");
    for failover in ["fenced", "oracle", "vote"] {
        simulated("examples/atc-split-brain.yaml").set(&format!("target.failover={failover}")).valid("split-brain");
    }
}

#[test]
fn a_paused_holder_writes_past_its_lease_unless_it_is_fenced() {
    simulated("examples/lock-pause.yaml").invalid("mutual-exclusion");
    simulated("examples/lock-pause.yaml").set("workload.fencing=true").valid("mutual-exclusion");
}

#[test]
fn only_ignored_syncs_lose_acknowledged_writes() {
    simulated("examples/power-loss.yaml --rate 300").valid("linearizable");
    simulated("examples/sync-lies.yaml --rate 300").invalid("linearizable");
}

#[test]
fn a_primary_that_is_isolated_after_its_takeover_loses_nothing() {
    simulated("examples/takeover-cut.yaml").valid("linearizable");
}

#[test]
fn asynchronous_replication_loses_writes_after_a_takeover() {
    simulated("examples/takeover-cut.yaml").set("target.replication=async").invalid("linearizable");
}

#[test]
fn a_trigger_that_never_fires_makes_the_verdict_unknown() {
    simulated("examples/takeover-cut.yaml --duration 6s")
        .set("faults.1.when={node: any, becomes: primary, nth: 9}")
        .unknown("faults-proven")
        .prints("the trigger never fired");
}

#[test]
fn a_quorum_that_is_healed_first_serves_alone() {
    simulated("examples/paxos-crashes.yaml --duration 8s --rate 300").set("limits.heal=quorum").valid("linearizable");
}

#[test]
fn paxos_passes_every_workload() {
    for (workload, checker) in [
        ("set", "set-replicas"),
        ("counter", "counter"),
        ("queue", "queue"),
        ("append-log", "append-log"),
        ("set-removes", "set"),
        ("bank", "bank-bounds"),
        ("unique-ids", "unique-ids"),
        ("multi-register", "multi-register"),
    ] {
        simulated(&format!("--workload {workload} --faults partition,kill,pause --duration 5s --nodes 3 --rate 200"))
            .valid(checker);
    }
    simulated("--workload lock --faults partition,kill,pause --duration 5s --nodes 3").valid("mutual-exclusion");
}

#[test]
fn a_split_brain_loses_bank_transfers() {
    simulated("examples/bank-split-brain.yaml").invalid("bank-bounds").prints("The total is constant");
    simulated("examples/bank-split-brain.yaml").set("target.failover=vote").valid("bank-bounds");
}

#[test]
fn a_two_node_ring_needs_a_witness() {
    simulated("examples/ring-witness.yaml").valid("mutual-exclusion");
    simulated("examples/ring-witness.yaml").set("target.witnesses=0").set("faults.1.pause=n2").invalid("service-level");
}

#[test]
fn a_lock_coordinator_needs_durable_state() {
    simulated("examples/coordinator-restart.yaml").valid("mutual-exclusion");
    simulated("examples/coordinator-restart.yaml").set("target.durable=false").invalid("mutual-exclusion");
}

#[test]
fn an_election_needs_a_majority() {
    simulated("examples/election.yaml").valid("unique-ids");
    simulated("examples/election.yaml")
        .set("target.votes=false")
        .invalid("split-brain")
        .prints("Two leaders in one term");
}

#[test]
fn maekawa_deadlocks_without_inquiries() {
    simulated("examples/maekawa.yaml").valid("mutual-exclusion");
    simulated("examples/maekawa.yaml").set("target.inquire=false").invalid("service-level");
}

#[test]
fn a_replicated_log_needs_total_order() {
    simulated("examples/broadcast.yaml").valid("append-log");
    simulated("examples/broadcast.yaml").set("target.order=fifo").invalid("append-log");
}

#[test]
fn synod_needs_durable_acceptors() {
    simulated("examples/synod.yaml").valid("consensus");
    simulated("examples/synod.yaml").set("target.durable=false").invalid("consensus").prints("Conflicting decisions");
}

#[test]
fn ben_or_needs_a_coin() {
    simulated("examples/ben-or.yaml --rate 100").valid("consensus");
    simulated("examples/ben-or.yaml").set("target.coin=false").invalid("service-level");
}

#[test]
fn proposers_duel_without_backoff() {
    simulated("examples/duel.yaml").valid("consensus");
    simulated("examples/duel.yaml").set("target.back_off=false").invalid("service-level");
}

#[test]
fn pbft_tolerates_one_traitor_of_four_but_not_two() {
    simulated("examples/pbft.yaml --rate 100").valid("consensus");
    simulated("examples/pbft.yaml --rate 100")
        .set("target.traitors=2")
        .invalid("consensus")
        .prints("Conflicting decisions");
}

#[test]
fn a_short_timeout_suspects_live_nodes() {
    simulated("examples/detector.yaml").valid("detection").prints("3 failures were detected");
    simulated("examples/detector.yaml")
        .set("target.timeout=300ms")
        .invalid("detection")
        .prints("suspected the live node");
}

#[test]
fn at_most_once_calls_need_a_durable_reply_cache() {
    simulated("examples/calls.yaml --rate 300").valid("counter");
    simulated("examples/calls.yaml --rate 300").set("target.deduplication=memory").invalid("counter");
}

#[test]
fn a_ring_needs_fencing_under_pauses() {
    simulated("examples/ring-pause.yaml").invalid("mutual-exclusion");
    simulated("examples/ring-pause.yaml").set("workload.fencing=true").valid("mutual-exclusion");
}

#[test]
fn ricart_agrawala_is_mutually_exclusive() {
    simulated("examples/ricart-agrawala.yaml").valid("mutual-exclusion");
}

#[test]
fn commit_protocols_are_atomic() {
    for example in ["commit-in-doubt", "commit-three-phases", "paxos-commit"] {
        simulated(&format!("examples/{example}.yaml --rate 100")).valid("bank-bounds");
    }
}

#[test]
fn an_adversary_stalls_ben_or_only_without_a_coin() {
    simulated("examples/adversary.yaml --rate 100").valid("consensus");
    simulated("examples/adversary.yaml").set("target.coin=false").invalid("service-level");
}

#[test]
fn pbft_tolerates_a_byzantine_fault() {
    simulated("examples/liar.yaml --rate 100").valid("consensus").prints("2 faults verified");
}

#[test]
fn two_generals_disagree_only_when_messages_are_lost() {
    simulated("examples/two-generals.yaml --rate 300")
        .invalid("consensus")
        .prints("Conflicting decisions")
        .prints("The target assumes that no message is lost");
    simulated("examples/two-generals.yaml --rate 100 --faults none").valid("consensus");
}

#[test]
fn three_generals_tolerate_a_traitor_only_with_signatures() {
    simulated("examples/generals.yaml").valid("consensus");
    simulated("examples/generals.yaml --nodes 3").invalid("consensus").prints("Conflicting decisions");
    simulated("examples/generals.yaml --nodes 3").set("target.signed=true").valid("consensus");
}

#[test]
fn signatures_need_a_second_round() {
    simulated("examples/generals.yaml")
        .set("target.nodes=3")
        .set("target.signed=true")
        .set("target.rounds=1")
        .invalid("consensus")
        .prints("Conflicting decisions");
}

#[test]
fn a_scenario_can_name_every_level_that_check_knows() {
    let levels = duress_checker_api::isolation::model_names().chain(["repeatable-read"]);
    crate::support::with_plugins(|plugins| {
        for level in levels {
            let scenario =
                format!("target: paxos\nworkload: {{kind: list-append, isolation: {level}, also_check: [{level}]}}");
            duress_scenario::Scenario::parse(&scenario, "s.yaml", &[], plugins).unwrap();
        }
    });
    // Snapshot isolation allows write skew.
    let skew = "--workload write-skew --set target.isolation=snapshot --duration 2s --rate 300 --set faults=none";
    simulated(skew).set("workload.isolation=repeatable-read").invalid("rw-register");
    simulated(skew).set("workload.isolation=strong-session-read-committed").valid("rw-register");
}

//! Every command in the comments of an example has the stated verdict.

use duress::Verdict;
use duress_core::history::{EventKind, Value};

use super::{report, simulate};
use crate::support::root;

/// Each system, which is also the name of its example, with the checker of its property.
pub(crate) const EXAMPLES: [(&str, &str); 21] = [
    ("directory", "linearizable"),
    ("chord", "ownership"),
    ("kademlia", "durability"),
    ("can", "durability"),
    ("gossip", "dissemination"),
    ("swim", "detection"),
    ("pubsub", "delivery"),
    ("file-sharing", "durability"),
    ("swarm", "download"),
    ("hash-ring", "durability"),
    ("dynamo", "collections"),
    ("gfs", "collections"),
    ("erasure", "durability"),
    ("mapreduce", "job-output"),
    ("proof-of-work", "ledger"),
    ("proof-of-stake", "ledger"),
    ("escrow", "escrow"),
    ("clock-sync", "clock-error"),
    ("logical-clocks", "happens-before"),
    ("snapshot", "conservation"),
    ("file-transfer", "durability"),
];

/// The examples of topics that several systems share, or that need a scenario of their own.
pub(crate) const TOPICS: [(&str, &str); 8] = [
    ("churn", "durability"),
    ("repair", "durability"),
    ("anti-entropy", "collections"),
    ("virtual-nodes", "collections"),
    ("compaction", "collections"),
    ("cached-locations", "collections"),
    ("free-riders", "reciprocity"),
    ("slashing", "ledger"),
];

/// The settings of each command in an example's comments, and whether the command is said to fail.
pub(crate) fn commands(system: &str) -> Vec<(String, bool)> {
    let file = format!("examples/textbook/{system}.yaml");
    let text = std::fs::read_to_string(root().join(&file)).unwrap();
    let parse = |line: &str| {
        let arguments = line.strip_prefix("#   duress run ")?.strip_prefix(&file)?;
        let settings = arguments.trim_end_matches("  # exits with 1");
        Some((settings.replace("--set ", "").replace('\'', ""), settings != arguments))
    };
    text.lines().filter_map(parse).collect()
}

#[test]
fn every_system_has_an_example_that_passes_and_fails() {
    let systems: Vec<&str> = duress_bundled_systems::TARGETS.iter().map(|adapter| adapter.target().name()).collect();
    assert_eq!(systems, EXAMPLES.map(|(system, _)| system));
    let pages =
        ["docs/lectures.md", "docs/textbook.md"].map(|page| std::fs::read_to_string(root().join(page)).unwrap());
    for system in systems {
        let commands = commands(system);
        assert!(!commands[0].1 && commands.iter().any(|(_, fails)| *fails), "{system}");
        assert!(
            pages[0].contains(&format!("`{system}.yaml`")) && pages[1].contains(&format!("### {system}\n")),
            "{system}"
        );
    }
    for (topic, _) in TOPICS {
        assert!(
            commands(topic).iter().any(|(_, fails)| *fails) && pages[1].contains(&format!("{topic}.yaml")),
            "{topic}"
        );
    }
}

#[test]
fn examples_have_their_verdicts_with_ten_seeds() {
    for (system, checker) in EXAMPLES.into_iter().chain(TOPICS) {
        for (settings, fails) in commands(system) {
            for seed in 1..=10 {
                let results = simulate(&format!("{system}.yaml"), &settings, seed).check();
                let own = report(&results, checker);
                let expected = if fails { Verdict::Invalid } else { Verdict::Valid };
                assert_eq!(
                    [own.verdict, results.verdict],
                    [expected; 2],
                    "{system} {settings}, seed {seed}: {}",
                    own.summary
                );
            }
        }
    }
}

#[test]
fn other_safe_settings_are_valid() {
    for (example, settings) in [
        ("gossip", "target.mode=pull"),
        ("gossip", "target.mode=push-pull"),
        ("pubsub", "target.subscribe_by=content"),
        ("file-sharing", "target.overlay=napster faults=none"),
        ("erasure", "target.code=lt"),
        ("erasure", "target.code=xor faults.0.wipe=n1"),
        ("gfs", "faults=[{at: 1s, duration: 100ms, wipe: n3}]"),
        ("mapreduce", "target.backup_tasks=true workload.documents=3"),
        ("clock-sync", "target.algorithm=berkeley"),
        ("clock-sync", "target.algorithm=ntp target.nodes=7 workload.concurrency=7"),
        ("logical-clocks", "target.clock=lamport"),
        ("logical-clocks", "target.clock=vector"),
        ("snapshot", "target.channels=ring"),
    ] {
        let results = simulate(&format!("{example}.yaml"), settings, 1).check();
        assert_eq!(results.verdict, Verdict::Valid, "{example} {settings}: {results:?}");
    }
}

#[test]
fn a_lookup_that_cannot_reach_a_replica_is_indeterminate() {
    for store in ["chord", "kademlia", "can"] {
        let settings = "target.nodes=4 target.replicas=3 workload.kind=objects workload.rate=20 duration=8s
            faults=[{at: 3s, duration: 4s, kill: [n2, n3]}]";
        assert_eq!(simulate(store, settings, 1).check().verdict, Verdict::Valid, "{store}");
    }
}

#[test]
fn a_search_with_confirmed_misses_survives_a_partition() {
    for overlay in ["superpeers", "superpeers target.superpeers=4", "napster", "gnutella"] {
        for (confirms, expected) in [(true, Verdict::Valid), (false, Verdict::Invalid)] {
            let settings = format!(
                "target.overlay={overlay} target.confirm_misses={confirms} duration=5s
                faults=[{{at: 1s, duration: 3s, partition: {{links: [{{from: n1, to: all}}]}}}}]"
            );
            assert_eq!(simulate("file-sharing", &settings, 1).check().verdict, expected, "{settings}");
        }
    }
    // A miss that enough nodes confirm is definite.
    let lossy = "target.confirm_misses=true faults=[{at: 1s, duration: 100ms, wipe: [s1, s2]}] duration=2s";
    assert_eq!(simulate("file-sharing", lossy, 1).check().verdict, Verdict::Invalid);
}

#[test]
fn pieces_must_be_verified_if_a_peer_is_byzantine() {
    for (verify, expected) in [(true, Verdict::Valid), (false, Verdict::Invalid)] {
        let faults = "faults=[{at: 0s, duration: 2s, byzantine: {hosts: [n1, n2, n3], share: 40%}}]";
        let results = simulate("swarm", &format!("{faults} target.verify={verify} duration=3s"), 1).check();
        assert_eq!(report(&results, "download").verdict, expected);
    }
}

#[test]
fn a_node_can_leave_the_ring_while_it_is_still_joining() {
    let faults = "faults=[{at: 1s, sequence: [{replace-node: n1}, {replace-node: n1}]}]";
    assert_eq!(simulate("hash-ring.yaml", faults, 1).check().verdict, Verdict::Valid);
}

#[test]
fn dynamo_is_inspected_only_after_delayed_messages_have_arrived() {
    let faults = "faults=[{at: 2s, duration: 1s, delay: {grudge: halves, by: 5s}}]";
    assert_eq!(simulate("dynamo.yaml", faults, 1).check().verdict, Verdict::Valid);
}

#[track_caller]
fn is_valid_with_ten_seeds(base: &str, settings: &str) {
    for seed in 1..=10 {
        let results = simulate(base, settings, seed).check();
        assert_eq!(results.verdict, Verdict::Valid, "{base} {settings}, seed {seed}: {results:?}");
    }
}

/// In one dimension, no route leads around a failed node.
#[test]
fn a_can_keeps_its_keys_where_one_failure_breaks_a_route() {
    for settings in [
        // A node fails before its first heartbeat.
        "workload.rate=40 duration=2s faults=[{at: 0s, duration: 1500ms, kill: n4}]",
        // Lookups reach a dead end.
        "workload.rate=40 duration=7s
            faults=[{at: 0s, duration: 1100ms, pause: n3}, {at: 4700ms, duration: 1500ms, kill: n4}]",
        // A restarted node knows only one of its neighbours.
        "workload.rate=300 duration=1s faults=[{at: 70ms, duration: 80ms, kill: n7}]",
        // Restarts leave nodes with several zones.
        "target.nodes=5 target.replicas=2 workload.rate=10 duration=9s faults=[{at: 92ms, duration: 72ms, kill: n1},
            {at: 3800ms, duration: 70ms, kill: n3}, {at: 7477ms, duration: 450ms, kill: n5}]",
    ] {
        is_valid_with_ten_seeds("can", &format!("target.dimensions=1 {settings}"));
    }
}

const ONE_REPLICA: &str = "target.replicas=1 target.read_quorum=1 target.write_quorum=1";

#[test]
fn dynamo_delivers_its_hints_after_a_restart() {
    let faults =
        "faults=[{at: 200ms, duration: 2500ms, kill: [n1, n2]}, {at: 2s, duration: 100ms, kill: [n3, n4, n5]}]";
    is_valid_with_ten_seeds("dynamo", &format!("{ONE_REPLICA} target.hand_over=false duration=3s {faults}"));
}

#[test]
fn dynamo_waits_for_delayed_links_between_nodes_that_share_no_keys() {
    let faults = "faults=[{at: 500ms, duration: 400ms, delay: {grudge: halves, by: 3s}}]";
    is_valid_with_ten_seeds("dynamo", &format!("{ONE_REPLICA} duration=1s {faults}"));
}

#[test]
fn a_block_is_final_only_once_the_votes_for_it_are_durable() {
    let faults = "faults=[{at: 1s, duration: 1s, slow-disk: {hosts: n1, by: 500ms}},
        {at: 1900ms, duration: 10ms, power-loss: n1}]";
    is_valid_with_ten_seeds("proof-of-stake", &format!("target.nodes=1 duration=4s {faults}"));
}

#[test]
fn reciprocity_has_a_verdict_only_for_a_whole_undisturbed_download() {
    for settings in ["duration=1s", "faults=[{at: 0s, duration: 2s, pause: [n1, n2, n3, n4, n5, n6]}]"] {
        let results = simulate("free-riders.yaml", settings, 1).check();
        let verdicts = ["download", "reciprocity"].map(|checker| report(&results, checker).verdict);
        assert_eq!(verdicts, [Verdict::Valid, Verdict::Unknown], "{settings}");
    }
}

#[test]
fn reciprocity_has_no_verdict_if_no_poll_saw_progress() {
    let simulated = simulate("free-riders.yaml", "", 1);
    let mut events = simulated.run.events.clone();
    let mut results: Vec<&mut Value> = (events.iter_mut())
        .filter_map(|event| if let EventKind::Complete(done) = &mut event.kind { Some(&mut done.result) } else { None })
        .filter(|result| result.as_sequence().is_some())
        .collect();
    let is_partial = |result: &&mut Value| result.as_sequence().unwrap().iter().any(Value::is_nil);
    let last = results.iter().rposition(is_partial).unwrap();
    results[..=last].iter_mut().for_each(|result| **result = Value::Vector(vec![Value::Nil]));
    let checked = simulated.check_events(&events);
    let reciprocity = report(&checked, "reciprocity");
    assert!(reciprocity.verdict == Verdict::Unknown && reciprocity.summary.contains("progress"), "{reciprocity:?}");
}

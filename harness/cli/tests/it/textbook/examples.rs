//! Every command in the comments of an example has the stated verdict.

use duress::Verdict;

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
    ("free-riders", "download"),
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
                let (own, expected) =
                    (report(&results, checker), if fails { Verdict::Invalid } else { Verdict::Valid });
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

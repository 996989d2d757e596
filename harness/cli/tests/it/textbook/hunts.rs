//! Default hunts: they inject the faults that a system tolerates, pass it, and find its planted bugs.

use std::time::Duration;

use duress::{HuntOptions, Verdict};
use duress_core::plugin::{Opts, Value};

use super::EXAMPLES;
use crate::support::{Workspace, binary, root, violated_properties, with_plugins};

/// Runs a command of the binary, and returns its exit code and its output.
pub(super) fn run(arguments: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().unwrap();
    let output = binary().args(arguments.split_whitespace()).current_dir(directory.path()).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// The varied runs have fewer keys, which must neither hide an imbalance nor cause one.
#[test]
fn a_hunt_checks_the_balance() {
    for (tokens, code) in [(64, 0), (1, 1)] {
        let settings =
            format!("--set target.virtual_nodes={tokens} --set target.replicas=1 --set target.read_quorum=1");
        let (found, output) = run(&format!(
            "hunt --target dynamo {settings} --set target.write_quorum=1 --set workload.keys=100 --set workload.max_load=1.5 \
             --faults kill --duration 6s --runs 6 --seed 1 --shrink 0s --no-report"
        ));
        assert_eq!(found, Some(code), "{output}");
    }
}

#[test]
fn default_configurations_survive_a_hunt_with_faults() {
    for (system, _) in EXAMPLES {
        let options = HuntOptions { seeds: Some(30), jobs: Some(1), ..HuntOptions::default() };
        // The runs as written are long enough for one fault of the default plan.
        let scenario = duress::scenario(super::engine()).target(system).time(Duration::from_secs(6)).seed(1);
        assert!(!scenario.clone().build().unwrap().fault_kinds().is_empty(), "{system}");
        let hunted = duress::hunt(&scenario, &options).unwrap();
        assert_eq!(hunted.verdict, Verdict::Valid, "{system}: {hunted}");
    }
}

#[test]
fn default_faults_of_a_synchronous_system_keep_its_distance() {
    for system in ["chord", "kademlia", "can", "swim", "proof-of-work"] {
        let scenario = super::scenario(system, "duration=60s", 1).unwrap();
        let recovery = scenario.target.plugin.tolerance(scenario.target.options()).unwrap().recovery;
        let drawn =
            (1..50).map(|seed| duress_hunt::draw(&scenario, &Default::default(), duress_core::seed::Seed(seed)));
        let written = duress_hunt::Case::from_scenario(&scenario);
        assert!(written.schedule.len() > 3, "{system}");
        for case in drawn.chain([written]) {
            let is_spaced = case.schedule.windows(2).all(|pair| pair[0].end() + recovery <= pair[1].at);
            assert!(is_spaced && !case.schedule.is_empty(), "{system}: {:?}", case.schedule);
        }
    }
}

#[test]
fn a_hunt_without_faults_is_valid_only_on_request() {
    let hunt = "hunt --target swarm --set target.seed_uploads=100 --duration 3s --runs 10 --seed 1 --no-report";
    let (code, output) = run(hunt);
    assert!(code == Some(2) && output.contains("UNKNOWN: no faults were injected"), "{output}");
    assert!(output.contains("the failure rate has no bound"), "{output}");
    let (code, output) = run(&format!("{hunt} --faults none"));
    assert!(code == Some(0) && output.ends_with(" VALID (no faults were injected)"), "{output}");
}

/// Shorter runs would leave no time for a repair, or for a download to finish.
#[test]
fn varied_runs_keep_the_assumptions_of_a_scenario() {
    for (example, settings, code) in [
        ("repair", "", 0),
        ("repair", "--set target.repair=false", 1),
        ("free-riders", "", 0),
        ("free-riders", "--set target.tit_for_tat=false", 1),
    ] {
        let file = root().join(format!("examples/textbook/{example}.yaml"));
        let (found, output) =
            run(&format!("hunt {} {settings} --runs 12 --seed 1 --shrink 0s --no-report", file.display()));
        assert_eq!(found, Some(code), "{example} {settings}: {output}");
    }
}

#[test]
fn an_adaptive_detector_survives_its_default_faults() {
    let (code, output) = run("hunt --target detector --set target.adaptive=true --runs 30 --seed 1 --no-report");
    assert!(code == Some(0) && !output.contains("no faults were injected"), "{output}");
}

/// A static rule calls a configuration unsafe exactly if a hunt finds a violation in it.
#[test]
fn rules_and_hunts_agree_at_the_bounds() {
    for (target, largest_safe, option) in [("generals", 2, "rounds"), ("erasure", 2, "corrupt_nodes")] {
        for value in [largest_safe, largest_safe + 1] {
            let arguments = format!("--target {target} --set target.{option}={value} --duration 4s --seed 1");
            let (code, output) = run(&format!("hunt {arguments} --runs 10 --shrink 0s --no-report"));
            assert_eq!(code, Some(i32::from(value > largest_safe)), "{arguments}: {output}");
            let breaks = with_plugins(|plugins| {
                let plugin = plugins.targets.iter().find(|plugin| plugin.name() == target).unwrap();
                let options = Opts::with(plugin.options(), &[(option, Value::Integer(value))]);
                plugin.facts(&options).unwrap().rules.iter().any(|rule| rule.breaks)
            });
            assert_eq!(breaks, value > largest_safe, "{arguments}");
        }
    }
}

/// Each row has a target, its bug, a seed with which a hunt finds the bug quickly, and the violated properties.
#[rustfmt::skip]
const BUGS: [(&str, &str, u64, &str); 29] = [
    ("ricart-agrawala", "restart-ignores-lease", 1, "mutual-exclusion"),
    ("maekawa", "compaction-drops-vote", 5000, "mutual-exclusion"),
    ("synod", "compaction-drops-accepted-value", 2000, "consensus"),
    ("ben-or", "compaction-drops-decision", 2000, "consensus"),
    ("paxos-commit", "restart-forgets-locks", 1, "bank-overdraft"),
    ("two-phase-commit", "compaction-drops-commit", 7000, "bank-bounds bank-overdraft"),
    ("election", "restart-forgets-last-term", 1, "unique-ids"),
    ("election", "compaction-drops-term", 4000, "split-brain unique-ids"),
    ("broadcast", "restart-forgets-duplicates", 1000, "append-log"),
    ("broadcast", "catch-up-repeats-entry", 1, "append-log convergence"),
    ("calls", "compaction-drops-replies", 3000, "counter"),
    ("calls", "replay-caches-first-reply", 1, "counter"),
    ("chord", "predecessor-never-expires", 2000, "ownership"),
    ("directory", "release-not-logged", 7000, "linearizable"),
    ("swim", "restart-stays-failed", 1, "detection"),
    ("pubsub", "restart-resends-only-last-event", 1, "delivery"),
    ("file-sharing", "recovery-drops-out-of-order-keys", 1000, "durability"),
    ("swarm", "seed-forgets-download", 1000, "convergence download"),
    ("hash-ring", "only-primary-repairs", 1, "durability"),
    ("dynamo", "new-disk-reuses-clock", 1000, "collections"),
    ("mapreduce", "lost-map-output-taken-as-empty", 1, "job-output"),
    ("mapreduce", "last-commit-not-logged", 1, "job-output"),
    ("escrow", "restart-refunds-open-contracts", 1, "escrow"),
    ("proof-of-stake", "checkpoint-omits-own-block", 1000, "ledger"),
    ("logical-clocks", "restart-resets-clock", 1, "happens-before"),
    ("snapshot", "compaction-drops-recordings", 1, "conservation"),
    ("file-transfer", "retransmission-not-logged", 1, "durability"),
    ("file-transfer", "recovery-stops-at-gap", 1, "durability"),
    ("erasure", "rebuild-copies-first-shard", 3000, "durability"),
];

#[test]
fn default_hunts_find_the_planted_bugs() {
    let targets = duress_bundled_systems::TARGETS.iter().chain(duress_bundled_algorithms::TARGETS);
    assert_eq!(targets.map(|adapter| adapter.target().bugs().len()).sum::<usize>(), BUGS.len());
    let mut unexpected = Vec::new();
    for (target, bug, seed, expected) in BUGS {
        let limits = "--duration 8s --runs 3000 --jobs 1 --time-limit 10m --shrink 1ms --no-report";
        let hunt = Workspace::new().json(&format!("hunt --target {target} --bug {bug} --seed {seed} {limits}"), 1);
        let found = violated_properties(&hunt);
        if found != expected {
            unexpected.push(format!("{bug} in {target}: found `{found}`, not `{expected}`"));
        }
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
}

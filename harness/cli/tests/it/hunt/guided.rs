//! Guided search, its corpus and regression cases, and `replay --branch`.

use serde_json::{Value, json};

use super::SHORT;
use crate::support::{Workspace, printed, violated_properties};

const GUIDED: &str = "--search guided --seed 1 --shrink 0s --no-report";

#[test]
fn the_search_follows_from_the_limits_and_the_faults() {
    let workspace = Workspace::new();
    workspace.write("plan.yaml", "{target: paxos, workload: {rate: 100}, duration: 6s}");
    workspace.write("script.yaml", "{target: paxos, duration: 1s, faults: [{at: 200ms, duration: 100ms, kill: n1}]}");
    for (arguments, search) in [
        ("plan.yaml --time-limit 1ms", "guided"),
        ("plan.yaml --runs 2", "random"),
        ("script.yaml --runs 30", "random"),
        ("plan.yaml --runs 2 --search guided", "guided"),
        ("plan.yaml --time-limit 1ms --search random", "random"),
        ("script.yaml --time-limit 1ms", "random"),
    ] {
        let hunt = workspace.json(&format!("hunt {arguments} --seed 1 --no-report"), 0);
        assert_eq!(hunt["search"], search, "{arguments}");
        assert!(hunt["failure_rate_at_most"].as_f64() < Some(1.0), "{arguments}");
        let prints_bound = hunt["statistics"].as_str().unwrap().contains("95 %");
        assert_eq!(prints_bound, hunt["independent_runs"].as_u64() >= Some(30), "{arguments}");
    }
    for arguments in ["script.yaml --search guided", "plan.yaml --runs 2 --corpus c", "plan.yaml --search best"] {
        assert_eq!(workspace.run(&format!("hunt {arguments} --json")).0, 255, "{arguments}");
    }
}

/// Random search needs more than 10,000 runs for this bug.
#[test]
fn a_deep_bug_is_found_without_hints_on_any_number_of_threads() {
    let workspace = Workspace::new();
    // This seed finds it early, which keeps the test short.
    let options = "--search guided --seed 8 --shrink 0s --no-report";
    let hunt = |jobs| {
        workspace.json(&format!("hunt --bug commit-index-regresses --runs 1500 --jobs {jobs} {options} {SHORT}"), 1)
    };
    let [one, two] = [1, 2].map(hunt);
    let summary =
        |hunt: &Value| json!([hunt["runs"], hunt["events"], hunt["features"], hunt["findings"][0]["trace_hash"]]);
    assert_eq!(violated_properties(&one), "convergence");
    assert_eq!(summary(&one), summary(&two));
    let by_seed =
        format!("hunt --bug commit-index-regresses --seed {} --runs 1 --shrink 0s {SHORT}", one["findings"][0]["seed"]);
    assert_eq!(summary(&workspace.json(&by_seed, 1)), summary(&one));
    let repro = one["findings"][0]["repro"].as_str().unwrap();
    assert_eq!(workspace.json(&format!("replay {repro}"), 1)["same_run"], true);
    workspace.write("fixed.yaml", &workspace.read(repro).replace("commit-index-regresses", "none"));
    assert_eq!(workspace.json("replay fixed.yaml --search 0s", 2)["still_occurs"], false);
}

/// The bug needs one follower whose lease grant has expired, and another that then loses the leader.
#[test]
fn a_bug_behind_a_long_timer_is_found() {
    let options = "--set target.reads=lease --set target.lease=1s --set target.election_timeout=200ms --runs 1500";
    let hunt = Workspace::new().json(&format!("hunt --bug candidate-ignores-own-grant {options} {GUIDED} {SHORT}"), 1);
    assert!(violated_properties(&hunt).split(' ').any(|property| property == "split-brain"), "{hunt:#}");
}

#[test]
fn small_thresholds_and_large_values_are_safe() {
    let workspace = Workspace::new();
    let logs = "snapshot_every: 4, message_bytes: 16, batch_entries: 1, max_pending: 4";
    for target in
        [format!("paxos, {logs}, max_lag: 1"), format!("primary-backup, {logs}"), "quorum, max_pending: 4".into()]
    {
        workspace.write("s.yaml", &format!("target: {{kind: {target}, value_padding: 2000}}"));
        workspace.json(&format!("hunt s.yaml --runs 40 {GUIDED} {SHORT}"), 0);
    }
    let output = workspace.command("run s.yaml").output().unwrap();
    assert!(output.status.code() == Some(255) && printed(&output).contains("value_padding"), "{}", printed(&output));
}

#[test]
fn safe_configurations_are_clean() {
    let workspace = Workspace::new();
    for target in ["paxos --set target.reads=lease", "primary-backup --set target.failover=fenced", "quorum"] {
        let hunt = workspace.json(&format!("hunt --target {target} --runs 100 {GUIDED} {SHORT}"), 0);
        // In a few short runs, faults leave no time for an update.
        assert!(hunt["clean"].as_u64() >= Some(90), "{target}: {}", hunt["reasons"]);
    }
}

/// Healing a slow clock makes it jump, which breaks a correct lease.
#[test]
fn drift_lasts_until_the_end_of_every_run() {
    let workspace = Workspace::new();
    workspace.json(&format!("hunt --target paxos --set target.reads=lease --runs 300 --corpus c {GUIDED} {SHORT}"), 0);
    let mut drifts = 0;
    for line in workspace.read("c/paxos-register-1.jsonl").lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let time = |text: &Value| duress_core::plugin::duration::parse(text.as_str().unwrap()).unwrap();
        for fault in case["schedule"].as_array().unwrap().iter().filter(|row| row["clock-rate"].is_object()) {
            assert!(time(&fault["at"]) + time(&fault["duration"]) >= time(&case["duration"]), "{line}");
            drifts += 1;
        }
    }
    assert!(drifts > 20);
}

#[test]
fn a_corpus_is_shared_and_validated() {
    let workspace = Workspace::new();
    let hunt = format!("hunt --target quorum --corpus corpus {GUIDED} {SHORT}");
    let first = workspace.json(&format!("{hunt} --runs 60"), 0);
    let stored = workspace.read("corpus/quorum-register-1.jsonl");
    let cases = stored.lines().count();
    assert!(cases > 10, "{stored}");
    // After the first seed, the stored cases alone reach the features again.
    let second = workspace.json(&format!("{hunt} --runs {}", cases + 1), 0);
    assert!(second["features"].as_u64() >= first["features"].as_u64(), "{second:#}");

    let line = stored.lines().find(|line| line.contains("\"n1\"")).unwrap();
    for (damaged, problem) in [
        (line[..line.len() / 2].to_owned(), "EOF"),
        (line.replace("\"format\":2", "\"format\":9"), "format 9"),
        (line.replace("\"n1\"", "\"n77\"").replace("\"n2\"", "\"n77\""), "n77"),
    ] {
        workspace.write("corpus/other.jsonl", &format!("{line}\n{damaged}\n"));
        let output = workspace.command(&format!("{hunt} --runs 1")).output().unwrap();
        let message = printed(&output);
        assert_eq!(output.status.code(), Some(255), "{message}");
        assert!(["other.jsonl", "line 2", problem].iter().all(|part| message.contains(part)), "{message}");
    }
}

#[test]
fn a_guided_finding_becomes_a_regression_case() {
    let workspace = Workspace::new();
    std::fs::create_dir(workspace.path("duress-seeds")).unwrap();
    // The seeds that open the search miss this bug.
    let hunt = format!("hunt --bug commit-index-regresses --shrink 0s --no-report {SHORT}");
    let found = workspace.json(&format!("{hunt} --search guided --seed 8 --runs 1500"), 1);
    assert_eq!(workspace.read("duress-seeds/paxos-register.cases.jsonl").lines().count(), 1);
    let again = workspace.json(&format!("{hunt} --runs 1 --seed 99"), 1);
    assert_eq!((&again["runs"], &again["findings"][0]["trace_hash"]), (&json!(1), &found["findings"][0]["trace_hash"]));
}

#[test]
fn guided_shards_share_a_corpus_and_merge_with_the_bound_of_their_seeds() {
    let workspace = Workspace::new();
    for shard in ["1/2", "2/2"] {
        workspace.json(
            &format!("hunt --target quorum --runs 20 --corpus c --shard {shard} --shard-dir out {GUIDED} {SHORT}"),
            0,
        );
    }
    assert_eq!(std::fs::read_dir(workspace.path("c")).unwrap().count(), 2);
    let merged = &workspace.json("merge out --no-report", 0)["hunt"];
    assert_eq!(merged["runs"], 20);
    let bound = merged["failure_rate_at_most"].as_f64().unwrap();
    assert!(bound > duress_hunt::statistics::upper_bound(0, 20) && bound < 1.0, "{merged:#}");
}

#[test]
fn branching_names_the_step_that_made_a_failure_certain() {
    let workspace = Workspace::new();
    // The backup is cut off while the primary acknowledges writes, and then takes over.
    let scenario = "
target: {kind: primary-backup, nodes: 2, failover: timeout}
workload: {kind: register, rate: 20, concurrency: 2, keys: 1}
duration: 2s
faults: [{at: 500ms, duration: 1400ms, partition: {links: [[n1, n2], [n1, c2], [n2, c1]]}}]
";
    workspace.write("split.yaml", scenario);
    let hunt = workspace.json("hunt split.yaml --runs 50 --seed 1 --shrink 0s --no-report", 1);
    let repro = hunt["findings"][0]["repro"].as_str().unwrap();
    let branches = &workspace.json(&format!("replay {repro} --branch=12"), 1)["branches"];
    let moments = branches["moments"].as_array().unwrap();
    let certain = &branches["certain_after"];
    let position =
        |found: &dyn Fn(&Value) -> bool| moments.iter().position(found).unwrap_or_else(|| panic!("{branches:#}"));
    let cut = position(&|moment| moment["step"].as_str().unwrap().contains("partition"));
    let decisive = position(&|moment| moment == certain);
    assert!(cut <= decisive && moments[decisive - 1]["failed"].as_u64() < Some(12), "{branches:#}");
    assert!(moments[decisive..].iter().all(|moment| moment["failed"] == 12), "{branches:#}");
    assert_eq!(workspace.run(&format!("replay {repro} --branch --backend local --json")).0, 255);
}

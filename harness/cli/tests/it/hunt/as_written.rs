//! A hunt tests the scenario as written, and its findings and checkpoints can be used again.

use serde_json::json;

use crate::shards::{stale_workspace, totals};
use crate::support::{Workspace, printed};

const QUICK: &str = "--seed 1 --jobs 1 --shrink 0s --no-report";

/// Varied runs are too short for a lease of 2 s to run out while a slow leader is cut off.
const SLOW_LEADER: &str = "
target: {kind: paxos, nodes: 3, reads: lease, lease: 2s, election_timeout: 1500ms}
clients: 4
workload: {kind: register, concurrency: 20, rate: 100, keys: 2, mix: {read: 90, write: 10}}
faults:
  kinds: [partition, clock-rate]
  clock-rate: {by: 0.5x, clocks: all}
  hosts: [leader]
  grudges: [leader-alone]
  clients: split
  overlap: 2
  duration: 6s
";

#[test]
fn long_faults_are_tested_and_their_seed_repeats_the_finding() {
    let workspace = Workspace::new();
    workspace.write("lease.yaml", SLOW_LEADER);
    std::fs::create_dir(workspace.path("seeds")).unwrap();
    let hunt = workspace.json(&format!("hunt lease.yaml --runs 100 --regressions seeds {QUICK}"), 1);
    let seed = &hunt["findings"][0]["seed"];
    assert_eq!((&hunt["as_written"]["failed"], &hunt["failed"]), (&json!(1), &json!(1)), "{hunt:#}");
    workspace.json(&format!("run lease.yaml --backend sim --seed {seed} --no-report"), 1);
    let replay = format!("replay {}", hunt["findings"][0]["repro"].as_str().unwrap());
    assert_eq!(workspace.json(&replay, 1)["same_run"], true);
    for again in [format!("--seed {seed}"), "--seed 2 --regressions seeds".into()] {
        let hunt = workspace.json(&format!("hunt lease.yaml --runs 1 --shrink 0s --no-report {again}"), 1);
        assert_eq!(&hunt["findings"][0]["seed"], seed);
    }
}

#[test]
fn a_varied_run_is_shrunk_in_place_of_a_long_one() {
    let workspace = Workspace::with_examples();
    let [unshrunk, shrunk] = ["0s", "1m"].map(|time| {
        let hunt = workspace
            .json(&format!("hunt examples/lease-clock-jump.yaml --seed 1 --runs 1 --shrink {time} --no-report"), 1);
        assert_eq!((&hunt["as_written"]["failed"], &hunt["findings"][0]["seed"]), (&json!(1), &json!(1)));
        hunt["findings"][0]["before"]["operations"].as_u64().unwrap()
    });
    assert!(shrunk < unshrunk / 2, "{shrunk} and {unshrunk} operations");
}

#[test]
fn a_violated_limit_is_a_finding_that_replays() {
    let workspace = Workspace::new();
    let hunt = "hunt --target paxos --nodes 3 --rate 50 --duration 2s --faults partition --set limits.max_latency=1ms --runs 3 --seed 1";
    let finding = &workspace.json(hunt, 1)["findings"][0];
    assert_eq!((&finding["property"], &finding["before"]), (&json!("service-level"), &finding["after"]));
    let replay = workspace.json(&format!("replay {}", finding["repro"].as_str().unwrap()), 1);
    assert_eq!((&replay["same_run"], &replay["still_occurs"]), (&json!(true), &json!(true)));
}

#[test]
fn an_unmet_obligation_is_named_and_leaves_no_bound() {
    let workspace = Workspace::new();
    let faults = "faults: [{when: {becomes: leader, nth: 500}, duration: 300ms, kill: all}]";
    workspace
        .write("t.yaml", &format!("target: {{kind: paxos, nodes: 3}}\nworkload: {{rate: 50}}\nduration: 2s\n{faults}"));
    let line = format!("hunt t.yaml --runs 10 {QUICK}");
    assert_eq!(workspace.json(&line, 2)["failure_rate_at_most"], 1.0);
    let text = printed(&workspace.command(&line).output().unwrap());
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(text.contains("the trigger never fired") && text.contains("Unmet obligation"), "{text}");
    assert!(!text.contains("runs clean"), "{text}");
}

#[test]
fn state_machines_resume_unless_the_scenario_has_changed() {
    let workspace = stale_workspace();
    let hunt = |runs| format!("hunt stale.yaml --keep-going --runs {runs} {QUICK}");
    let whole = workspace.json(&hunt(120), 1);
    workspace.json(&hunt(60), 1);
    let resumed = workspace.json(&format!("{} --resume", hunt(120)), 1);
    assert_eq!(totals(&resumed), totals(&whole));
    assert_eq!(resumed["findings"][0]["trace_hash"], whole["findings"][0]["trace_hash"]);
    workspace.json(&format!("{} --resume --rate 21", hunt(120)), 255);
    workspace.write("duress-runs/stale-hunt/latest/checkpoint.json", "{\"runs\": ");
    workspace.json(&format!("{} --resume", hunt(120)), 255);
}

#[test]
fn a_seed_store_keeps_the_lines_that_it_does_not_understand() {
    let workspace = stale_workspace();
    let before = b"# caf\xe9\r\n<<<<<<< ours\r\n999999 panic 0.1.0\r\n";
    let file = workspace.path("duress-seeds/stale.txt");
    std::fs::create_dir(file.parent().unwrap()).unwrap();
    std::fs::write(&file, before).unwrap();
    let seed = workspace.json(&format!("hunt stale.yaml --runs 200 {QUICK}"), 1)["findings"][0]["seed"].to_string();
    let after = std::fs::read(&file).unwrap();
    let kept =
        after.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.starts_with(format!("{seed} ").as_bytes()));
    assert!(
        after.len() > before.len() && Vec::from_iter(kept).concat() == before,
        "{}",
        String::from_utf8_lossy(&after)
    );

    std::fs::write(&file, b"1\0\n\0").unwrap();
    workspace.json(&format!("hunt stale.yaml --runs 200 {QUICK}"), 255);
}

#[test]
fn a_corpus_above_a_mebibyte_opens() {
    let workspace = stale_workspace();
    let hunt = format!("hunt stale.yaml --set target.read_quorum=2 --search guided --corpus c --runs 20 {QUICK}");
    workspace.json(&hunt, 0);
    let cases = workspace.read("c/stale-1.jsonl");
    workspace.write("c/other.jsonl", &cases.repeat((1 << 20) / cases.len() + 1));
    workspace.json(&hunt, 0);
}

//! Hunts on real processes. The engine's unit tests cover the search and the shrinker.

use duress_testkit::requires;
use serde_json::json;

use crate::support::{Workspace, assert_matches_schema, share_machine};

/// A Redis without persistence: the kill loses writes, and the pause is harmless.
const VOLATILE: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, "{address}", --protected-mode, "no"]
  port: 6379
  client: {redis: {add: "SADD all {value}", read: SMEMBERS all}}
workload: {kind: set, rate: 100, concurrency: 2}
clients: 1
duration: 2s
faults: [{at: 300ms, duration: 200ms, pause: one}, {at: 1s, duration: 200ms, kill: one}]
"#;

#[requires("userns", "redis-server")]
#[test]
fn a_loss_is_found_then_shrunk_after_resuming_and_replayed() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("kv.yaml", VOLATILE);
    std::fs::create_dir(workspace.path("duress-seeds")).unwrap();
    let (code, found) = workspace.run("hunt kv.yaml --json --seed 7 --runs 1 --shrink 0s --confirm 0");
    assert_eq!((code, &found["findings"][0]["after"]["faults"]), (1, &json!(2)), "{found}");
    assert!(workspace.read("duress-seeds/kv.real.txt").contains("\n7 set-replicas"));
    assert_eq!(workspace.run("hunt kv.yaml --resume --rate 5").0, 255);

    let (code, shrunk) = workspace.run("hunt kv.yaml --json --resume --runs 1 --tries 1 --confirm 1 --jobs 1");
    assert_matches_schema(&shrunk);
    let finding = &shrunk["findings"][0];
    assert_eq!(
        json!([
            code,
            shrunk["runs"],
            finding["property"],
            finding["signature"],
            finding["after"]["faults"],
            finding["reproduced"]
        ]),
        json!([1, 1, "set-replicas", "lost", 1, 1])
    );
    assert_eq!(finding["first_run"], found["findings"][0]["first_run"]);

    assert_eq!(workspace.run("replay duress-runs/kv-hunt/latest").0, 255);
    let (code, replayed) = workspace.run("replay duress-runs/kv-hunt/latest --allow-programs --json");
    assert_eq!((code, &replayed["counts"]["shown"]), (1, &json!(1)));
    assert_eq!(workspace.run("schedule duress-runs/kv-hunt/latest/set-replicas.repro.yaml").0, 0);
    assert_eq!(workspace.run("bundle duress-runs/kv-hunt/latest").0, 0);
}

#[requires("userns", "redis-server")]
#[test]
fn valid_runs_leave_no_files() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("kv.yaml", VOLATILE);
    let (code, hunt) = workspace.run("hunt kv.yaml --json --faults none --duration 1s --runs 2 --jobs 2");
    assert_eq!((code, &hunt["clean"]), (0, &json!(2)), "{hunt}");
    assert_eq!(std::fs::read_dir(workspace.path("duress-runs/kv-hunt/latest/runs")).unwrap().count(), 0);
}

#[test]
fn options_that_do_not_apply_are_refused() {
    let workspace = Workspace::new();
    workspace.write("kv.yaml", VOLATILE);
    for arguments in
        ["s.yaml --tries 2", "s.yaml --confirm 2", "s.yaml --resume", "kv.yaml --also upgrade", "kv.yaml --resume"]
    {
        assert_eq!(workspace.run(&format!("hunt {arguments} --runs 1")).0, 255, "{arguments}");
    }
}

#[requires("userns", "redis-server")]
#[test]
fn shards_run_their_own_seeds_and_merge() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("kv.yaml", VOLATILE);
    let hunt = "hunt kv.yaml --seed 7 --runs 2 --shrink 0s --confirm 0 --shard-dir out --resume --no-report";
    for shard in [2, 1] {
        let output = workspace.json(&format!("{hunt} --shard {shard}/2"), 1);
        assert_eq!(output["hunt"]["findings"][0]["seed"], 6 + shard);
    }
    // An unfinished shard finds its run in its own journal.
    let file = "out/shard-2-of-2.json";
    let journal = "duress-runs/shard-2-of-2/kv-hunt/latest/runs.jsonl";
    let runs = workspace.read(journal);
    workspace.write(file, &workspace.read(file).replace("\"finished\":true", "\"finished\":false"));
    workspace.json(&format!("{hunt} --shard 2/2"), 1);
    assert_eq!((runs.lines().count(), workspace.read(journal)), (1, runs.clone()));

    let merged = workspace.json("merge out", 1);
    let finding = &merged["hunt"]["findings"][0];
    assert_eq!(
        json!([
            merged["unfinished"],
            merged["hunt"]["runs"],
            finding["signature"],
            finding["runs"],
            finding["first_seed"]
        ]),
        json!([[], 2, "lost", 2, 7])
    );
    assert_eq!(workspace.run(&format!("schedule {}", finding["repro"].as_str().unwrap())).0, 0);
}

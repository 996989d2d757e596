//! Shards of hunts, suites and matrices in the simulator, and `duress merge`.

mod bad_files;

use std::process::Stdio;

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::support::{TIMEOUT, Workspace, eventually, kill, reap, start};

/// A small cluster whose reads are stale in some runs.
pub(crate) const STALE: &str = "
target: {kind: quorum, nodes: 3, read_quorum: 1, write_quorum: 2}
workload: {kind: register, rate: 20, concurrency: 2}
duration: 1s
faults: {interval: 300ms, duration: 200ms, kinds: [partition, kill]}
";

/// The part of a hunt's JSON that must not depend on sharding.
pub(crate) fn totals(hunt: &Value) -> Value {
    let fields = "runs clean failed unknown first_unknown_seed reasons failure_rate_at_most operations events \
                  simulated_s facts coverage";
    let mut totals = Value::Object(fields.split(' ').map(|field| (field.into(), hunt[field].clone())).collect());
    for finding in hunt["findings"].as_array().unwrap() {
        totals["findings"][finding["property"].as_str().unwrap()] = json!([finding["first_seed"], finding["runs"]]);
    }
    totals
}

/// The contents of a result file, or null.
pub(crate) fn stored(workspace: &Workspace, file: &str) -> Value {
    serde_json::from_str(&workspace.read(file)).unwrap_or_default()
}

/// The number in "Resuming after 1 run" or "Resuming after N runs".
pub(crate) fn resumed_runs(output: &str) -> Option<u64> {
    output.split_once("Resuming after ")?.1.split(' ').next()?.parse().ok()
}

pub(crate) fn stale_workspace() -> Workspace {
    let workspace = Workspace::new();
    workspace.write("stale.yaml", STALE);
    workspace
}

#[test]
fn merged_shards_equal_one_hunt_and_keep_the_smallest_repro() {
    let workspace = stale_workspace();
    let hunt = "hunt stale.yaml --seed 5 --runs 100 --keep-going --shrink 0s --no-report";
    let whole = workspace.json(hunt, 1);
    let shard = |index| workspace.json(&format!("{hunt} --shard {index}/3 --jobs {index}"), 1);
    let size =
        |output: &Value| ["faults", "operations"].map(|field| output["hunt"]["findings"][0]["after"][field].as_u64());
    let sizes = [1, 2, 3].map(|index| size(&shard(index)));
    let merged = workspace.json("merge duress-runs/stale-hunt-shards --junit junit.xml", 1);
    assert_eq!(totals(&merged["hunt"]), totals(&whole));
    assert_eq!(Some(&size(&merged)), sizes.iter().min());
    assert!(size(&merged) < sizes[0], "the test needs a smaller repro in a later shard: {sizes:?}");
    let replayed = workspace.json(&format!("replay {}", merged["hunt"]["findings"][0]["repro"].as_str().unwrap()), 1);
    assert_eq!(replayed["same_run"], true);
    assert!(workspace.read("junit.xml").contains("name=\"linearizable\""));

    // Each shard stops at its own first finding, and the lowest of those is the one hunt's.
    for index in [1, 2] {
        workspace.json(&format!("{} --shard {index}/2 --shard-dir first", hunt.replace("--keep-going", "")), 1);
    }
    let first = workspace.json("merge first", 1);
    assert_eq!(first["hunt"]["findings"][0]["first_seed"], whole["findings"][0]["first_seed"]);
    assert_eq!(first["unfinished"], json!([]));
}

#[test]
fn a_killed_shard_resumes_from_its_checkpoint() {
    let workspace = Workspace::new();
    let hunt = "hunt s.yaml --runs 600 --jobs 1 --no-report";
    let shard = format!("{hunt} --shard 1/1 --shard-dir out --resume --defer-verdict");
    let runs = || stored(&workspace, "out/shard-1-of-1.json")["result"]["hunt"]["runs"].as_u64().unwrap_or(0);
    for (signal, code) in [(Signal::SIGKILL, None), (Signal::SIGTERM, Some(2))] {
        let before = runs();
        let mut attempt = start(workspace.command(&shard).stdout(Stdio::null()));
        eventually(TIMEOUT, runs, |runs| *runs > before);
        kill(attempt.0.id(), signal);
        assert_eq!(reap(&mut attempt, TIMEOUT).code(), code);
        assert_eq!(workspace.json("merge out", 2)["unfinished"], json!([1]));
    }
    workspace.json(&shard.replace("600", "601"), 64);
    // The marker shows that the earlier runs were kept, not repeated.
    let mut state = stored(&workspace, "out/shard-1-of-1.json");
    state["result"]["hunt"]["facts"]["marker"] = 1.into();
    workspace.write("out/shard-1-of-1.json", &state.to_string());
    workspace.json(&shard, 0);
    let mut whole = totals(&workspace.json(hunt, 0));
    whole["facts"]["marker"] = 1.into();
    assert_eq!(totals(&workspace.json("merge out", 0)["hunt"]), whole);
}

#[test]
fn shards_with_only_a_time_limit_have_disjoint_seeds() {
    let workspace = stale_workspace();
    let hunt = "hunt stale.yaml --seed 5 --search random --time-limit 1m --shrink 0s --no-report";
    let seed =
        |shard| workspace.json(&format!("{hunt} --shard {shard}"), 1)["hunt"]["findings"][0]["first_seed"].as_u64();
    assert_eq!(["1/3", "3/3"].map(|shard| seed(shard).unwrap() / 100_000_000_000), [0, 2]);
    let timed = workspace.json("hunt s.yaml --time-limit 50ms --shard 1/1", 0);
    assert_eq!(timed["unfinished"], json!([]));
}

#[test]
fn options_that_cannot_be_obeyed_are_refused() {
    let workspace = stale_workspace();
    for line in [
        "hunt stale.yaml --runs 4 --shard 1/2",
        "hunt s.yaml --runs 1 --shard 1/2",
        "hunt s.yaml --shard 1/2 --seed 18446744073709551615",
        "hunt s.yaml --shard 1/2 --tries 2",
        "hunt s.yaml --shard-dir out",
        "validate s.yaml --shard 1/2",
        "validate stale.yaml --matrix nodes=3..4 --shard 1/2",
        "validate s.yaml --matrix nodes=3..4 --resume",
        "merge .",
    ] {
        assert_eq!(workspace.run(line).0, 255, "{line}");
    }
}

#[test]
fn suite_shards_resume_separately_and_merge() {
    let workspace = stale_workspace();
    let entry = |name| json!({ "name": name, "scenario": "s.yaml", "backend": "sim" });
    let mut entries = ["a", "b", "c", "d", "e"].map(entry).to_vec();
    entries.push(json!({ "scenario": "stale.yaml", "hunt": "1m", "seed": 5, "expect": "invalid" }));
    workspace.write("all.yaml", &json!({ "runs": entries }).to_string());
    let first = workspace.json("suite all.yaml --shard 1/2 --shard-dir out", 0);
    assert_eq!(workspace.json("merge out", 2)["missing"], json!([2]));
    workspace.json("suite all.yaml --shard 2/2 --shard-dir out", 0);
    std::fs::remove_dir_all(workspace.path("duress-runs")).unwrap();
    let resumed = workspace.json("suite all.yaml --shard 1/2 --shard-dir out --resume", 0);
    assert!(first["entries"] == resumed["entries"] && first["entries"] != json!([]), "{resumed:#}");

    let merged = workspace.json("merge out --junit junit.xml", 0);
    let names: Vec<_> = merged["entries"].as_array().unwrap().iter().map(|entry| entry["name"].clone()).collect();
    assert_eq!(names, ["a", "b", "c", "d", "e", "stale"]);
    assert!(workspace.read("junit.xml").contains("must-be-invalid"));
    workspace.json("replay duress-runs/all-merge/latest/stale.repro.yaml", 1);

    let mut state = stored(&workspace, "out/shard-1-of-2.json");
    state["result"]["suite"]["entries"] = json!({});
    workspace.write("out/shard-1-of-2.json", &state.to_string());
    workspace.json("merge out", 2);
    workspace.write("stale.yaml", &STALE.replace("rate: 20", "rate: 21"));
    workspace.json("suite all.yaml --shard 1/2 --shard-dir out --time-limit 1ms --defer-verdict", 0);
    workspace.json("merge out", 255);
}

#[test]
fn matrix_shards_resume_and_merge() {
    let workspace = stale_workspace();
    let matrix =
        "validate stale.yaml --seed 5 --matrix read_quorum=1|3|4 --time-limit 300ms --shard-dir out --no-report";
    let first = workspace.json(&format!("{matrix} --shard 1/2"), 0);
    workspace.json("merge out", 2);
    let second = workspace.json(&format!("{matrix} --shard 2/2"), 0);
    assert_eq!(workspace.json(&format!("{matrix} --shard 2/2 --resume"), 0)["cells"], second["cells"]);
    assert_eq!(first["cells"].as_array().unwrap().len(), 2);
    let merged = workspace.json("merge out", 0);
    assert_eq!(merged["headline"], "Every combination has a result");
    let cells = &merged["cells"];
    let labels = [0, 1, 2].map(|at| json!([cells[at]["settings"]["read_quorum"], cells[at]["safety"]]));
    assert_eq!(labels, [json!(["1", "unsafe"]), json!(["3", "safe"]), json!(["4", "-"])]);
    workspace.json(&format!("replay {}", cells[0]["findings"][0]["repro"].as_str().unwrap()), 1);
    assert!(workspace.read("duress-runs/stale-merge/latest/matrix.svg").contains(">unsafe<"));
}

#[test]
fn a_matrix_without_a_safe_combination_fails() {
    let workspace = stale_workspace();
    let matrix = "validate stale.yaml --seed 5 --matrix read_quorum=1|4 --time-limit 300ms --no-report";
    workspace.json(matrix, 1);
    for shard in ["1/2", "2/2"] {
        workspace.json(&format!("{matrix} --shard-dir out --shard {shard}"), 0);
    }
    workspace.json("merge out", 1);
}

//! A program that overwrites the simulator's state causes no finding.

use duress_testkit::requires;
use serde_json::{Value, json};

use super::failures::store;
use crate::support::{Workspace, finish, printed, root};

/// Returns the JSON output of a command, and whether an isolated run has replaced another.
fn simulate(workspace: &Workspace, line: &str, defect: &str, code: i32) -> (Value, bool) {
    let options = format!("--backend sim --json --no-report --set target.environment.DEFECT={defect}");
    let output = finish(workspace.command(&format!("{line} {options}")));
    assert_eq!(output.status.code(), Some(code), "{}", printed(&output));
    (serde_json::from_slice(&output.stdout).unwrap(), printed(&output).contains("repetition in isolation"))
}

#[requires("userns")]
#[test]
fn a_run_is_invalid_only_if_an_isolated_one_is() {
    let workspace = store();
    for (defect, code, is_replaced) in [("forgets", 1, false), ("scribbles", 0, true), ("wrecks", 0, true)] {
        let (run, was_replaced) = simulate(&workspace, "run store.yaml", defect, code);
        assert_eq!(was_replaced, is_replaced, "{defect}");
        assert!(!workspace.path("duress-runs/store/latest/isolated").exists());
        let replay = workspace.json("replay duress-runs/store/latest --allow-programs", code);
        assert_eq!(replay["trace_hash"], run["simulation"]["trace_hash"], "{defect}");
    }
}

#[requires("userns")]
#[test]
fn the_violation_of_a_program_that_never_repeats_stands() {
    let workspace = store();
    let outside = Workspace::new();
    let runs = format!("store.yaml --set target.environment.RUNS={0} --set keep=[{0}]", outside.path("").display());
    for command in ["run", "hunt --jobs 1 --shrink 0s --confirm 0 --runs 1"] {
        outside.write("runs", "");
        assert!(!simulate(&workspace, &format!("{command} {runs}"), "varies", 1).1, "{command}");
        assert!(outside.read("runs").len() >= 3, "{command}");
    }
}

#[requires("userns")]
#[test]
fn the_outage_of_a_program_that_never_repeats_stands() {
    let workspace = store();
    let outside = Workspace::new();
    outside.write("runs", "");
    let line = format!("run store.yaml --set target.environment.RUNS={0} --set keep=[{0}]", outside.path("").display());
    let (run, was_replaced) = simulate(&workspace, &line, "freezes-once", 2);
    assert!(run["outcome"] == "unavailable" && !was_replaced, "{run:#}");
    assert!(outside.read("runs").len() >= 3);
}

#[requires("userns")]
#[test]
fn a_hunt_confirms_its_first_seed_and_its_violations() {
    let workspace = store();
    let hunt = "hunt store.yaml --jobs 1 --shrink 0s --confirm 0";
    let (first_seed, was_replaced) = simulate(&workspace, &format!("{hunt} --runs 1"), "scribbles", 0);
    assert!(was_replaced && first_seed["nondeterminism"].is_null(), "{first_seed:#}");

    let later = format!("{hunt} --runs 6 --set target.vary.DEFECT.values=[none,scribbles]");
    assert!(simulate(&workspace, &later, "none", 0).1);
    let journal = workspace.read("duress-runs/store-hunt/latest/runs.jsonl");
    let first: Value = serde_json::from_str(journal.lines().next().unwrap()).unwrap();
    assert!(first["outcome"]["simulation"]["blocks"].is_object(), "the first seed must be harmless");
}

/// Only the first runs of a hunt stop at every `open`, so a later one differs most from an isolated run.
#[requires("x86_64", "userns", "ptrace", "fuse", "/usr/lib/postgresql/*/bin/initdb")]
#[test]
fn a_long_run_with_many_faults_has_the_same_hash_in_isolation() {
    let workspace = Workspace::new();
    let mut scenario: Value =
        serde_yaml::from_str(&std::fs::read_to_string(root().join("benchmarks/stacks/postgres.yaml")).unwrap())
            .unwrap();
    let mut faults = Vec::new();
    for (index, kind) in ["power-loss", "kill", "pause", "power-loss", "shutdown", "kill"].repeat(2).iter().enumerate()
    {
        faults.push(json!({"at": format!("{}ms", 500 + index * 1500), "duration": "200ms", *kind: "n1"}));
    }
    scenario["faults"] = faults.into();
    workspace.write("postgres.yaml", &serde_yaml::to_string(&scenario).unwrap());
    let last_hash = |options: &str| {
        let hunt = "hunt postgres.yaml --backend sim --duration 20s --rate 10 --jobs 1 --time-limit 1h --no-report";
        let output = workspace.text(&format!("{hunt} {options}"), 0);
        assert!(output.contains("ran twice with the same trace hash"), "{output}");
        let journal = workspace.read("duress-runs/postgres-hunt/latest/runs.jsonl");
        let last: Value = serde_json::from_str(journal.lines().last().unwrap()).unwrap();
        last["outcome"]["simulation"]["trace_hash"].as_str().unwrap().to_owned()
    };
    assert_eq!(last_hash("--seed 1 --runs 3"), last_hash("--seed 3 --runs 1"));
}

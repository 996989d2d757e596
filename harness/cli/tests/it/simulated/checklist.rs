//! The experiments with which a hunt starts, and without which it is not valid.

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, share_machine};

const HUNT: &str = "hunt case.yaml --seed 1 --jobs 1 --shrink 0s --confirm 0 --no-report";

/// Three nodes and a database, of which the `culprit` cannot start a second time.
fn cluster(culprit: &str, extra: Value) -> Workspace {
    let script =
        format!("[ -e started ] && [ {{name}} = {culprit} ] && exit 1; : >started; echo ready; exec sleep 1000");
    let mut scenario = json!({
        "target": {
            "kind": "exec",
            "nodes": 3,
            "command": ["sh", "-c", script],
            "ready": {"log": "^ready"},
            "groups": {"db": {"command": ["sh", "-c", script], "ready": {"log": "^ready"}}},
        },
        "workload": "idle",
        "duration": "1s",
        "limits": {"recovery": "2s"},
        "faults": {"kinds": ["kill"], "kill": ["one"]},
    });
    scenario.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
    let here = Workspace::new();
    here.write("case.yaml", &serde_yaml::to_string(&scenario).unwrap());
    here
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn the_shortest_hunt_finds_a_bug_on_any_node_and_keeps_it_as_a_regression() {
    for culprit in ["n1", "n2", "n3", "db1"] {
        let here = cluster(culprit, json!({}));
        here.shell("mkdir duress-seeds");
        let hunt = here.json(&format!("{HUNT} --backend sim --runs 1"), 1);
        assert!(hunt["findings"][0]["summary"].as_str().unwrap().contains(culprit), "{hunt}");
        let again = here.text(&format!("{HUNT} --backend sim --runs 1"), 1);
        assert!(again.contains("still fails"), "{again}");
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_valid_hunt_says_what_it_has_tried() {
    let _machine = share_machine();
    let here = cluster("none", json!({"faults": ["kill"]}));
    for backend in ["sim", "local"] {
        let output = here.text(&format!("{HUNT} --backend {backend} --runs 1"), 0).replace("\n ", "");
        assert!(output.contains("Checklist: 5 of 5 experiments done in 1 run"), "{output}");
        assert!(output.contains("Tried: kill on each of db1, n1, n2 and n3, and on all nodes at once"), "{output}");
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_hunt_is_unknown_until_it_has_finished_its_checklist() {
    let here = cluster("none", json!({}));
    let short = here.json(&format!("{HUNT} --backend sim --runs 1 --time-limit 1ms"), 2);
    let headline = short["headline"].as_str().unwrap();
    assert!(headline.contains("the checklist has 4 of 4 experiments left, which would take about"), "{headline}");
    assert_eq!(short["real"]["checklist"], json!({"kill": {"db1": false, "n1": false, "n2": false, "n3": false}}));

    let resumed = here.json(&format!("{HUNT} --backend sim --runs 1 --resume"), 0);
    assert_eq!(resumed["real"]["checklist"], json!({"kill": {"db1": true, "n1": true, "n2": true, "n3": true}}));
    assert_eq!(resumed["runs"], 1);
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_scenario_without_rounds_has_its_experiments_in_several_runs() {
    let workload = json!({"kind": "commands", "run": {"test": {"command": ["sleep", "0.2"]}}});
    let here = cluster("none", json!({"workload": workload, "duration": "20s"}));
    let output = here.text(&format!("{HUNT} --backend sim --runs 1"), 0);
    assert!(output.contains("Checklist: 4 of 4 experiments done in 2 runs"), "{output}");
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_kind_of_fault_that_meets_no_traffic_rules_out_valid() {
    let here = cluster("none", json!({"faults": {"kinds": ["kill", "reset"], "kill": ["one"]}}));
    let output = here.text(&format!("{HUNT} --backend sim --runs 1"), 2).replace("\n ", "");
    assert!(output.contains("Met no calls or traffic: reset on"), "{output}");
    assert!(output.contains("no experiment with reset met any of the target's calls or traffic"), "{output}");
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_hunt_announces_its_end() {
    let output = cluster("none", json!({})).text(&format!("{HUNT} --backend sim --runs 1 --time-limit 30s"), 0);
    assert!(output.contains("Ends within 165s, plus at most 120s for each finding"), "{output}");
}

//! Known findings in hunts of state machines, their shards, and suites.

use serde_json::json;

use crate::support::Workspace;

const KNOWN: &str = "known_findings: [{property: linearizable, reason: reads may be stale}]\n";

fn workspace(extra: &str) -> Workspace {
    let workspace = Workspace::with_examples();
    workspace.write("stale.yaml", &(workspace.read("examples/quorum-r1w1.yaml") + extra));
    workspace
}

#[test]
fn a_known_finding_is_counted_and_does_not_end_the_hunt() {
    let line = "hunt stale.yaml --seed 1 --runs 40 --shrink 0s --no-report";
    let all = workspace("").json(&format!("{line} --keep-going"), 1);
    let properties = all["findings"].as_array().unwrap().iter().map(|finding| finding["property"].to_string());
    let entries: Vec<String> = properties.map(|property| format!("{{property: {property}, reason: open}}")).collect();
    let workspace = workspace(&format!("known_findings: [{}]\n", entries.join(", ")));
    let hunt = workspace.json(line, 0);
    assert_eq!((&hunt["runs"], &hunt["failed"], &hunt["findings"]), (&json!(40), &json!(0), &json!([])));
    assert!(hunt["known_findings"][0]["runs"].as_u64() > Some(0) && hunt["clean"].as_u64() < Some(40), "{hunt:#}");

    for shard in ["1/2", "2/2"] {
        workspace.json(&format!("{line} --shard {shard} --shard-dir shards"), 0);
    }
    let merged = workspace.json("merge shards --no-report", 0);
    assert_eq!(merged["hunt"]["clean"], hunt["clean"]);
    assert_eq!(merged["hunt"]["known_findings"], hunt["known_findings"]);
    assert!(merged["headline"].as_str().unwrap().contains("apart from known findings"), "{merged:#}");
}

#[test]
fn a_suite_excuses_only_its_known_findings() {
    let workspace = workspace("");
    let other = "known_findings: [{property: linearizable, signature: another, reason: open}]\n";
    let entry = "{scenario: stale.yaml, backend: sim, seed: 1";
    let runs = format!("runs: [{entry}}}, {entry}, name: expected, expect: invalid}}]\n");
    for (known, code) in [("", 1), (other, 1), (KNOWN, 0)] {
        workspace.write("suite.yaml", &format!("{known}{runs}"));
        workspace.json("suite suite.yaml --no-report", code);
    }
}

#[test]
fn a_known_finding_needs_a_reason() {
    let text = workspace("known_findings: [{property: linearizable}]\n").text("hunt stale.yaml --runs 1", 255);
    assert!(text.contains("stale.yaml:") && text.contains("`reason`"), "{text}");
}

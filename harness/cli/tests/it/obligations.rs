//! The obligations that a scenario implies, and their output.

use serde_json::Value;

use crate::support::{QUORUM, RUN, Workspace, finish, printed};

/// Runs the workspace's scenario with these keys replaced. Returns the exit code and the output.
fn run(workspace: &Workspace, changes: &[&str], format: &str) -> (i32, String) {
    let mut command = workspace.command(&format!("run s.yaml --backend sim --no-report {format}"));
    command.args(changes.iter().flat_map(|change| ["--set", change]));
    let output = finish(command);
    (output.status.code().unwrap(), printed(&output))
}

#[test]
fn each_unmet_obligation_is_named() {
    let down = "faults=[{at: 0s, duration: 1990ms, kill: n3}]";
    let needs_all = "target.write_quorum=3";
    let paxos = "target={kind: paxos, nodes: 5}";
    let only_reads = "workload={kind: counter, rate: 50, mix: {read: 1}}";
    let wipe_during = |fault: &str, hosts: &str| {
        format!("faults=[{{at: 200ms, duration: 1s, {fault}: n1}}, {{at: 700ms, duration: 100ms, wipe: {hosts}}}]")
    };
    let cases: &[(&[&str], &[&str])] = &[
        (&[], &[]),
        (&[down, needs_all, "target.read_quorum=1", "workload.ops=8", "limits.min_ok=0"], &["updates", "operation"]),
        (&[paxos, only_reads], &[]),
        (&[paxos, &wipe_during("remove-node", "[n1, n2]")], &["members-covered"]),
        (&[paxos, &wipe_during("kill", "one")], &[]),
        (&["faults=[{when: {operations: 9999}, duration: 1s, kill: n1}]"], &["faults-verified", "faults-injected"]),
        (&["limits.min_ok=9999"], &["limit"]),
    ];
    for (changes, expected) in cases {
        let workspace = Workspace::new();
        let (code, output) = run(&workspace, changes, "--json");
        let json: Value = serde_json::from_str(&output).expect(&output);
        let unmet = json["unmet"].as_array().expect(&output);
        let kinds: Vec<&str> = unmet.iter().filter_map(|one| one["obligation"]["kind"].as_str()).collect();
        assert_eq!((code, &kinds[..]), (if expected.is_empty() { 0 } else { 2 }, *expected), "{changes:?}");
        let stored: Value = serde_json::from_str(&workspace.read(&format!("{RUN}/results.json"))).unwrap();
        assert_eq!(stored["unmet"], json["unmet"]);
    }
}

#[test]
fn the_summary_says_how_to_meet_an_obligation() {
    let (_, output) = run(&Workspace::new(), &["limits.min_ok=9999"], "");
    assert!(output.contains("Unmet obligations\n  `min_ok` is shown to hold\n    Test the client"), "{output}");
}

#[test]
fn a_validation_with_an_unmet_obligation_is_not_safe() {
    let workspace = Workspace::new();
    workspace.write("s.yaml", &format!("{QUORUM}limits: {{min_ok: 9999}}"));
    for mode in ["--matrix read_quorum=2..2", "--workload register"] {
        let (code, json) = workspace.run(&format!("validate s.yaml {mode} --time-limit 200ms --no-report --json"));
        assert_eq!((code, json["safety"].as_str()), (2, Some("unknown")), "{json}");
        let trial = if json["cells"].is_array() { &json["cells"][0]["trial"] } else { &json["trials"][0] };
        assert!(trial["doubt"].as_str().is_some_and(|doubt| doubt.contains("min_ok")), "{json}");
    }
}

#[test]
fn runs_without_a_verdict_are_not_compared() {
    let workspace = Workspace::new();
    let mut command = workspace.command("compare s.yaml --runs 2 --with");
    command.arg("workload={kind: register, ops: 1, mix: {read: 1000, write: 1}}");
    let output = finish(command);
    assert_eq!(output.status.code(), Some(2), "{}", printed(&output));
}

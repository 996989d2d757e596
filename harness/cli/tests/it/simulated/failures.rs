//! Failures that no client's result shows: of liveness, and of a program's own assertions.

use std::fs;

use duress_testkit::requires;
use serde_json::{Value, json};

use super::runtimes::tool;
use crate::support::{Workspace, assert_verdict, report, root};

const HUNT: &str = "hunt store.yaml --backend sim --runs 1 --jobs 1 --shrink 0s --confirm 0 --no-report";

/// A workspace with `store.yaml` and its program.
pub(super) fn store() -> Workspace {
    let workspace = Workspace::new();
    let source = root().join("harness/cli/tests/programs/failures");
    fs::copy(source.join("store.yaml"), workspace.path("store.yaml")).unwrap();
    tool(&workspace, "cc", &["-o", "store", source.join("store.c").to_str().unwrap()]);
    workspace
}

fn hunt(workspace: &Workspace, defect: &str, code: i32) -> Value {
    workspace.json(&format!("{HUNT} --set target.environment.DEFECT={defect}"), code)
}

#[requires("userns")]
#[test]
fn findings_of_one_run_replay_from_their_directory() {
    let workspace = store();
    let line = "hunt store.yaml --backend sim --runs 1 --shrink 0s --confirm 0 --set target.environment.DEFECT=forgets";
    assert_eq!(workspace.json(line, 1)["findings"].as_array().unwrap().len(), 2);
    assert_eq!(workspace.json("replay duress-runs/store-hunt/latest --allow-programs", 1)["property"], "linearizable");
}

/// The property and the signature of each finding, sorted.
fn anomalies(hunt: &Value) -> Vec<String> {
    let name = |one: &Value| format!("{} {}", one["property"].as_str().unwrap(), one["signature"].as_str().unwrap());
    let mut names: Vec<String> = hunt["findings"].as_array().unwrap().iter().map(name).collect();
    names.sort();
    names
}

/// Replays the bundle of a finding of liveness, which comes last.
fn replay_last_finding(workspace: &Workspace, hunt: &Value) -> Value {
    let repro = hunt["findings"].as_array().unwrap().last().unwrap()["repro"].as_str().unwrap();
    workspace.json(&format!("bundle {repro} --output finding.zip"), 0);
    let replay = workspace.json("replay finding.zip --allow-programs", 1);
    assert_eq!(replay["property"], "unavailable");
    replay
}

#[requires("userns")]
#[test]
fn an_outage_is_named_after_its_cause_beside_other_violations() {
    let workspace = store();
    let leaderless = hunt(&workspace, "leaderless-panics", 1);
    assert_eq!(
        anomalies(&leaderless),
        ["log-patterns one at a.rs:1", "log-patterns two at a.rs:2", "unavailable no leader"]
    );
    assert_eq!(replay_last_finding(&workspace, &leaderless)["counts"]["shown"], 1);
    let exit = "exit status 1: fatal segment is corrupt";
    let exits = hunt(&workspace, "exits", 1);
    assert_eq!(anomalies(&exits), [format!("node-ends {exit}")]);
    assert_eq!(exits["findings"][0]["consequences"][0]["signature"], format!("crash loop: {exit}"));
}

#[requires("userns")]
#[test]
fn only_retries_that_a_fault_caused_and_that_never_end_are_a_finding() {
    let workspace = store();
    let endless = hunt(&workspace, "retries", 1);
    assert_eq!(anomalies(&endless), ["unavailable endless retries: attempt cannot catch up"]);
    assert_eq!(replay_last_finding(&workspace, &endless)["counts"]["shown"], 1);
    hunt(&workspace, "catches-up", 0);
    // Only a run without faults shows that this program always logs the error.
    let chronic = workspace.json("run store.yaml --backend sim --no-report --set target.environment.DEFECT=chronic", 0);
    assert_verdict(&chronic["results"], "quiescence", "valid");
    hunt(&workspace, "chronic", 0);
}

#[requires("userns")]
#[test]
fn a_storm_after_healing_ends_the_run_and_hides_no_violation() {
    let line = "run store.yaml --backend sim --no-report --duration 60s --rate 5";
    let run = store().json(&format!("{line} --set target.environment.DEFECT=storms-panics"), 1);
    assert_eq!(report(&run["results"], "simulation")["class"], "unavailable", "{run:#}");
    assert_verdict(&run["results"], "log-patterns", "invalid");
}

#[requires("userns")]
#[test]
fn a_finding_says_when_the_faults_destroyed_data() {
    let workspace = store();
    let line = "--set 'faults=[{at: 500ms, duration: 100ms, wipe: n1}, {at: 900ms, duration: 100ms, kill: n1}]'";
    let found = workspace.json(&format!("{HUNT} {line} --set target.environment.DEFECT=leaderless"), 1);
    let summary = found["findings"].as_array().unwrap().last().unwrap()["summary"].as_str().unwrap();
    assert!(summary.contains("no majority kept its data"), "{summary}");
}

#[requires("userns", "$ANTITHESIS_SDKS")]
#[test]
fn assertions_of_the_rust_sdk_survive_a_restart() {
    let workspace = store();
    let sdks = std::env::var("ANTITHESIS_SDKS").unwrap();
    fs::copy(format!("{sdks}/rust/target/debug/asserts"), workspace.path("asserts")).unwrap();
    let sidecars = "  sidecars: {asserts: ['{here}/asserts']}\n  port:";
    workspace.write("store.yaml", &workspace.read("store.yaml").replace("  port:", sidecars));
    let found = hunt(&workspace, "none", 1);
    assert_eq!(anomalies(&found), ["antithesis rust: the first start fails"]);
    assert_eq!(
        found["marks"],
        json!({"rust: has arguments": 0, "rust: restarted": 1, "rust: the first start fails": 1})
    );
}

#[requires("userns", "/usr/bin/python3", "$ANTITHESIS_SDKS")]
#[test]
fn assertions_of_the_python_sdk_are_checked_in_a_real_maelstrom_node() {
    let workspace = Workspace::new();
    let sdks = std::env::var("ANTITHESIS_SDKS").unwrap();
    let node = fs::read_to_string(root().join("examples/maelstrom/broadcast.py")).unwrap();
    let prelude = format!(
        "import sys; sys.path.append('{sdks}/python'); from antithesis.assertions import *\n\
         always(True, 'holds'); sometimes(False, 'rare'); always_or_unreachable(False, 'first', {{'x': 'panicked at'}})\n\
         unreachable('second')"
    );
    workspace.write("node.py", &format!("{prelude}\n{node}"));
    let target =
        "{kind: maelstrom, nodes: 1, serves: broadcast, settle: 10ms, command: [/usr/bin/python3, '{here}/node.py']}";
    workspace.write("node.yaml", &format!("{{target: {target}, workload: broadcast, duration: 1s, faults: none}}"));
    let results = &workspace.json("run node.yaml --no-report", 1)["results"];
    assert_verdict(results, "maelstrom-protocol", "valid");
    assert_verdict(results, "log-patterns", "valid");
    let violation = &crate::support::stored_results(&workspace.latest("node"))["violations"][0];
    assert_eq!((&violation["signature"], &violation["other_signatures"]), (&json!("first"), &json!(["second"])));
}

#[requires("userns")]
#[test]
fn a_node_is_not_blamed_for_dying_of_a_refused_call() {
    let workspace = store();
    let run = "run store.yaml --backend sim --no-report --duration 5s --set target.environment.DEFECT";
    let refused = workspace.json(&format!("{run}=needs-uring"), 2);
    assert_verdict(&refused["results"], "simulation", "unknown");
    assert!(report(&refused["results"], "simulation").to_string().contains("io_uring_setup"), "{refused:#}");
    let crashed = workspace.json(&format!("{run}=tries-uring"), 1);
    assert_verdict(&crashed["results"], "node-ends", "invalid");
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_test_that_only_probes_for_a_feature_gets_its_own_verdict() {
    let workspace = Workspace::new();
    let source = "#include <errno.h>
        #include <sys/socket.h>
        #include <unistd.h>
        int main(int count, char **arguments) {
            socket(AF_INET, SOCK_STREAM, 262 /* MPTCP */);
            return count > 1 || syscall(999) != -1 || errno != ENOSYS;
        }";
    workspace.write("probe.c", source);
    tool(&workspace, "cc", &["-o", "probe", "probe.c"]);
    workspace.text("run --backend sim --no-report -- ./probe", 0);
    workspace.text("run --backend sim --no-report -- ./probe fail", 1);
    workspace.text("check duress-runs/test/latest", 1);
}

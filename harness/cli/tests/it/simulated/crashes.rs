//! Backtraces and signatures of crashes, with gdb as the oracle.

use std::process::Command;

use duress_testkit::requires;
use serde_json::Value;

use super::runtimes::tool;
use crate::support::{Workspace, report, root, stored_history, stored_results, transcript};

const SCENARIO: &str = "\
target:
  kind: exec
  nodes: 1
  command: [sh, -c, '{here}/crash; exit $?']
  environment: {CRASH: apply}
  port: 8000
  client: {probe: connect, timeout: 100ms, http: {echo: {request: 'GET /{value}', value: body}}}
workload: {kind: echo, rate: 5, concurrency: 1}
duration: 1s
seed: 1
limits: {recovery: 1s}
faults: none
";

fn compiled(flags: &[&str]) -> Workspace {
    let workspace = Workspace::new();
    let source = root().join("harness/cli/tests/programs/failures/crash.c");
    workspace.write("crash.yaml", SCENARIO);
    tool(&workspace, "cc", &[flags, &["-pthread", "-o", "crash", source.to_str().unwrap()]].concat());
    workspace
}

/// The signature and the frames of the crash in a simulated run.
fn crash(workspace: &Workspace, kind: &str) -> (String, Vec<Value>) {
    workspace.json(&format!("run crash.yaml --backend sim --no-report --set target.environment.CRASH={kind}"), 1);
    let results = stored_results(&workspace.latest("crash"));
    let history = stored_history(&workspace.latest("crash"));
    let violation = results["violations"].as_array().unwrap().iter().find(|one| one["checker"] == "node-ends").unwrap();
    let frames = history.iter().find_map(|event| event["value"]["backtrace"].as_array());
    (violation["signature"].as_str().unwrap().into(), frames.cloned().unwrap_or_default())
}

/// The frames in `crash.c` that gdb shows at the first crash of the native program, as `FUNCTION at FILE:LINE`.
fn native_frames(workspace: &Workspace, kind: &str) -> Vec<String> {
    let mut gdb = Command::new("unshare");
    gdb.args(["--user", "--map-root-user", "--net", "gdb", "-batch", "-nx", "-iex", "set debuginfod enabled off"]);
    gdb.args(["-ex", "run", "-ex", "backtrace"]).arg(workspace.path("crash")).env("CRASH", kind);
    let frame = |line: &str| {
        let function = line.strip_prefix('#')?.split(" (").next()?.rsplit(' ').next()?;
        Some(format!("{function} at {}", line.rsplit_once(" at ").filter(|(_, at)| at.contains("crash.c"))?.1))
    };
    transcript(gdb).1.lines().filter_map(frame).collect()
}

#[requires("userns", "gdb", "cc")]
#[test]
fn a_backtrace_has_the_frames_that_gdb_shows() {
    for flags in [&["-g"][..], &["-g", "-O2", "-fomit-frame-pointer"], &["-g", "-O1", "-static"]] {
        let workspace = compiled(flags);
        for kind in ["apply", "assert", "null-call", "handled", "in-handler"] {
            let own = |frame: &Value| {
                let source = frame["source"].as_str().filter(|source| source.contains("crash.c"))?;
                Some(format!("{} at {source}", frame["function"].as_str()?))
            };
            let frames: Vec<String> = crash(&workspace, kind).1.iter().filter_map(own).collect();
            assert!(frames.len() >= 2, "{flags:?} {kind}: {frames:?}");
            assert_eq!(frames, native_frames(&workspace, kind), "{flags:?} {kind}");
        }
    }
}

#[requires("userns", "cc")]
#[test]
fn a_signature_has_the_top_frames_of_the_program_itself() {
    let workspace = compiled(&[]);
    assert_eq!(crash(&workspace, "apply").0, "exit status 139 @ apply_entry < dispatch");
    let summary = report(&stored_results(&workspace.latest("crash")), "node-ends")["summary"].to_string();
    assert!(summary.contains("Crash in apply_entry") && summary.contains("see nodes/n1/log"), "{summary}");
    assert!(crash(&workspace, "assert").0.ends_with(" @ check_index < dispatch"));
}

#[requires("userns", "cc")]
#[test]
fn two_crashes_of_a_stripped_program_are_two_findings() {
    let workspace = compiled(&["-s"]);
    workspace.write("crash.yaml", &SCENARIO.replace("  port:", "  vary: {CRASH: {values: [snapshot]}}\n  port:"));
    let line = "hunt crash.yaml --backend sim --runs 3 --keep-going --jobs 1 --shrink 0s --confirm 0 --no-report";
    let hunt = workspace.json(line, 1);
    let crashes = hunt["findings"].as_array().unwrap().iter().filter(|finding| finding["property"] == "node-ends");
    let signatures: Vec<&str> = crashes.map(|finding| finding["signature"].as_str().unwrap()).collect();
    assert!(signatures.len() == 2 && signatures.iter().all(|one| one.contains(" @ crash+0x")), "{signatures:?}");
}

#[requires("userns", "cc")]
#[test]
fn a_signature_without_frames_stands_for_every_such_crash() {
    let workspace = compiled(&[]);
    let known = "known_findings: [{property: node-ends, signature: exit status 139, reason: open}]";
    workspace.write("crash.yaml", &format!("{SCENARIO}{known}\nlog_patterns: {{ignore: Segmentation fault}}\n"));
    let line = "hunt crash.yaml --backend sim --runs 1 --jobs 1 --shrink 0s --confirm 0 --no-report";
    // Every run crashes before it has done enough work for a verdict.
    let hunt = workspace.json(line, 2);
    assert_eq!((&hunt["known_findings"][0]["runs"], &hunt["failed"]), (&1.into(), &0.into()), "{hunt:#}");
    workspace.write("suite.yaml", "runs: [{scenario: crash.yaml, backend: sim}]");
    workspace.json("suite suite.yaml --no-report", 2);
}

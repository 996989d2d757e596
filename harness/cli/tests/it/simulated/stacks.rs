//! The stacks of Python, Java and Go in a recording are those that the runtimes report themselves.

use std::fs;

use duress_testkit::requires;

use super::runtimes::tool;
use crate::support::{Workspace, root, transcript};

const KILL: &str = "{at: 2s, duration: 100ms, kill: n1}";

fn workspace_with(file: &str) -> Workspace {
    let workspace = Workspace::new();
    fs::copy(root().join("harness/cli/tests/programs/stacks").join(file), workspace.path(file)).unwrap();
    workspace.write("client.sh", r#"while read -r _; do echo '{"type": "ok", "value": null}'; done"#);
    workspace
}

/// The trace of a run of a command under some faults.
fn trace(workspace: &Workspace, command: &str, faults: &str) -> String {
    let scenario = format!(
        "
target:
  kind: exec
  nodes: 1
  command: [{command}]
  ready: {{log: expected}}
  client: {{command: [sh, '{{here}}/client.sh']}}
workload: {{kind: register, rate: 2, concurrency: 1, mix: {{read: 1}}}}
duration: 3s
faults: [{faults}]"
    );
    workspace.write("s.yaml", &scenario);
    workspace.run("run s.yaml --backend sim --json --no-report --seed 1");
    transcript(workspace.command("replay duress-runs/s/latest --allow-programs --trace")).1
}

/// Asserts that a program has announced this many stacks, and that a killed thread has each. Returns the trace.
#[track_caller]
fn assert_stacks(workspace: &Workspace, command: &str, count: usize) -> String {
    let trace = trace(workspace, command, KILL);
    let log = workspace.read("duress-runs/s/latest/nodes/n1/log");
    let expected: Vec<&str> = log.lines().filter_map(|line| line.strip_prefix("expected ")).take(count).collect();
    assert_eq!(expected.len(), count, "{log}");
    for stack in expected {
        assert!(trace.lines().any(|line| line.ends_with(stack) && !line.contains("expected")), "{stack}:\n{trace}");
    }
    trace
}

/// The programs in a variable that lists paths, or else the default. They test further versions of a runtime.
fn versions(variable: &str, default: &str) -> Vec<String> {
    std::env::var(variable).unwrap_or(default.into()).split(':').map(String::from).collect()
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn threads_of_python_have_their_frames() {
    for python in versions("DURESS_TEST_PYTHONS", "/usr/bin/python3") {
        assert_stacks(&workspace_with("stacks.py"), &format!("{python}, '{{here}}/stacks.py'"), 3);
    }
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn a_preempted_thread_of_python_has_its_line() {
    let workspace = workspace_with("stacks.py");
    let program = "import os, threading, time
threading.Thread(target=time.sleep, args=[100]).start()
print('expected', flush=True)
def poll():
    os.getppid()
for _ in range(1000):
    poll()
    time.sleep(0.1)";
    workspace.write("poll.py", program);
    let fault = "{at: 1s, duration: 1s, preempt: {hosts: n1, by: 5ms, code: getppid, nth: 2}}";
    let trace = trace(&workspace, "/usr/bin/python3, '{here}/poll.py'", fault);
    let line = trace.lines().find(|line| line.contains("is preempted")).unwrap_or_else(|| panic!("{trace}"));
    assert!(line.ends_with("in poll at poll.py:5, called by <module> at poll.py:7"), "{line}");
}

#[requires("userns", "java", "javac")]
#[test]
fn threads_of_java_have_their_interpreted_and_compiled_frames() {
    let workspace = workspace_with("Stacks.java");
    tool(&workspace, "javac", &["Stacks.java"]);
    for java in versions("DURESS_TEST_JAVAS", "java") {
        // The last two compile the program's methods, with either compiler.
        for options in [
            "-Xint",
            "-Xbatch, -XX:TieredStopAtLevel=1",
            "-Xcomp, -XX:-TieredCompilation, -XX:CompileCommand=quiet, '-XX:CompileCommand=compileonly,Stacks*::*'",
        ] {
            assert_stacks(&workspace, &format!("{java}, -Xmx32m, {options}, -cp, '{{here}}', Stacks"), 2);
        }
    }
}

#[requires("userns", "go")]
#[test]
fn blocked_goroutines_have_their_frames() {
    for go in versions("DURESS_TEST_GOS", "go") {
        let workspace = workspace_with("stacks.go");
        tool(&workspace, &go, &["build", "-o", "stacks", "stacks.go"]);
        let trace = assert_stacks(&workspace, "'{here}/stacks'", 5);
        let mut threads = trace.lines().filter(|line| line.contains("stacks (thread"));
        assert!(threads.all(|line| !line.contains(", in ")), "an idle thread has a stack:\n{trace}");
    }
}

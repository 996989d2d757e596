//! The seed alone determines a run, in every supported runtime.

use std::fs;
use std::path::Path;
use std::process::Command;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, assert_verdict, finish, printed, report, root};

/// The kill is last, because a slow restart would delay any later fault.
const FAULTS: &str = "[{at: 100ms, duration: 400ms, partition: {links: [[n1, n2]]}}, \
                       {at: 600ms, duration: 200ms, pause: n2}, {at: 900ms, duration: 200ms, kill: n3}]";

/// A workspace with copies of some files of a directory in the repository.
fn workspace_with(directory: &str, files: &[&str]) -> Workspace {
    let workspace = Workspace::new();
    for file in files {
        fs::copy(root().join(directory).join(file), workspace.path(file)).unwrap();
    }
    workspace
}

pub(super) fn test_node(files: &[&str]) -> Workspace {
    workspace_with("harness/cli/tests/programs/runtimes", files)
}

pub(super) fn tokio_node() -> Workspace {
    let workspace = test_node(&["tokio.yaml"]);
    let built = Path::new(env!("CARGO_BIN_EXE_duress")).with_file_name("examples/tokio-node");
    fs::copy(built, workspace.path("tokio-node")).expect("`cargo build --example tokio-node` has run");
    workspace
}

/// Runs a tool that must succeed, and returns its output.
pub(super) fn tool(workspace: &Workspace, program: &str, args: &[&str]) -> String {
    let mut command = Command::new(program);
    command.args(args).current_dir(workspace.path(""));
    let output = finish(command);
    assert!(output.status.success(), "{}", printed(&output));
    printed(&output)
}

/// Simulates `NAME.yaml` briefly under [`FAULTS`].
pub(super) fn simulate(workspace: &Workspace, name: &str, seed: u64) -> Value {
    let line = format!("run {name}.yaml --backend sim --json --duration 1500ms --rate 20 --seed {seed}");
    let mut command = workspace.command(&line);
    command.args(["--set", &format!("faults={FAULTS}")]);
    let output = finish(command);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// `python3` may be a version manager's shell script, which takes longer to simulate than the rest of the test.
fn bypass_python_shim(workspace: &Workspace, scenario: &str) {
    let text = workspace.read(scenario);
    if text.contains("python3") {
        let interpreter = tool(workspace, "python3", &["-c", "import sys; print(sys.executable)"]);
        workspace.write(scenario, &text.replace("python3", interpreter.trim()));
    }
}

fn assert_deterministic(workspace: &Workspace, name: &str, checker: &str) {
    bypass_python_shim(workspace, &format!("{name}.yaml"));
    let [first, again, other] = [1, 1, 2].map(|seed| {
        let run = simulate(workspace, name, seed);
        assert_verdict(&run["results"], checker, "valid");
        let file = |file| (file, workspace.read(&format!("duress-runs/{name}/latest/{file}")));
        let hash = |hash| (hash, run["simulation"][hash].to_string());
        [file("nodes/n3/log"), file("history.jsonl"), hash("message_hash"), hash("trace_hash")]
    });
    for ((first, again), other) in first.iter().zip(&again).zip(&other) {
        assert_eq!(first, again, "the same seed gave different runs");
        assert_ne!(first, other, "different seeds gave the same run");
    }
}

#[requires("userns", "python3")]
#[test]
fn python() {
    assert_deterministic(&test_node(&["python.yaml", "node.py"]), "python", "set-full");
}

#[requires("userns", "node")]
#[test]
fn node() {
    assert_deterministic(&test_node(&["node.yaml", "node.js"]), "node", "set-full");
}

#[requires("userns", "go")]
#[test]
fn go() {
    let workspace = test_node(&["go.yaml", "node.go"]);
    tool(&workspace, "go", &["build", "-o", "go-node", "node.go"]);
    assert_deterministic(&workspace, "go", "set-full");
}

#[requires("userns", "javac")]
#[test]
fn java() {
    let workspace = test_node(&["java.yaml", "Node.java"]);
    tool(&workspace, "javac", &["-J-XX:TieredStopAtLevel=1", "-XDstringConcat=inline", "Node.java"]);
    assert_deterministic(&workspace, "java", "set-full");
}

#[requires("userns")]
#[test]
fn tokio() {
    assert_deterministic(&tokio_node(), "tokio", "set-full");
}

#[requires("userns", "redis-server", "python3")]
#[test]
fn redis_with_sentinel() {
    let workspace = workspace_with("examples/systems", &["redis.yaml", "redis.py", "resp.py"]);
    assert_deterministic(&workspace, "redis", "set-replicas");
}

#[requires("userns", "etcd")]
#[test]
fn etcd() {
    assert_deterministic(&workspace_with("examples/systems", &["etcd.yaml"]), "etcd", "linearizable");
}

#[requires("userns", "/usr/sbin/nginx")]
#[test]
fn nginx() {
    let workspace = test_node(&["nginx.yaml"]);
    let [first, again] = [(); 2].map(|()| workspace.json("run nginx.yaml --backend sim --seed 1 --no-report", 0));
    assert_verdict(&first["results"], "linearizable", "valid");
    assert_eq!(first["simulation"]["trace_hash"], again["simulation"]["trace_hash"]);
}

#[requires("userns", "perl")]
#[test]
fn an_unsupported_call_is_named_and_makes_the_run_unknown() {
    let workspace = Workspace::new();
    let command = format!("[perl, -e, 'syscall({}, -1, 0, 0, 0, 0)']", nix::libc::SYS_mq_timedreceive);
    workspace
        .write("s.yaml", &format!("target: {{kind: maelstrom, command: {command}, serves: echo}}\nworkload: echo"));
    let (code, run) = workspace.run("run s.yaml --backend sim --json");
    assert_eq!(code, 2, "{run:#}");
    assert_verdict(&run["results"], "simulation", "unknown");
    assert!(report(&run["results"], "simulation").to_string().contains("mq_timedreceive"), "{run:#}");
}

/// MySQL's group replication has such a loop.
#[requires("x86_64", "userns", "ptrace", "cc", "redis-server")]
#[test]
fn a_loop_that_counts_its_polls_of_a_lock_is_preempted_at_the_same_poll_in_every_run() {
    assert_polling_ends("polling.c");
}

/// MongoDB waits like this for its listener when it shuts down.
#[requires("x86_64", "userns", "ptrace", "cc", "redis-server")]
#[test]
fn a_spinning_thread_lets_a_waiter_have_the_mutex_that_it_releases() {
    assert_polling_ends("relocking.c");
}

fn assert_polling_ends(source: &str) {
    let workspace = test_node(&[source]);
    tool(&workspace, "cc", &["-pthread", source, "-o", "polling"]);
    let scenario = "target: {kind: exec, nodes: 1, prepare: [{run: ['{here}/polling']}], port: 6379,
  command: [redis-server, --protected-mode, 'no'], client: {redis: {read: 'GET {key}', write: 'SET {key} {value}'}}}";
    workspace.write("case.yaml", scenario);
    workspace.text("run case.yaml --backend sim --seed 1 --faults none --duration 1s --rate 30", 0);
    assert!(workspace.read("duress-runs/case/latest/nodes/n1/log").contains(" polls\n"));
    // A replay is isolated, and compares the hashes of the calls and of the log.
    workspace.text("replay duress-runs/case/latest --allow-programs", 0);
}

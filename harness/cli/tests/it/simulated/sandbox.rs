//! The simulator's sandbox: replays by other users, process faults, and interrupts.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_testkit::requires;
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::support::{
    RUN, Workspace, assert_verdict, binary_path, family, finish, kill, printed, reap, start, started, wait_until,
};

const NOBODY: u32 = 65_534;
const SCENARIO: &str = r#"
target:
  kind: maelstrom
  nodes: 2
  serves: echo
  command: [sh, -c, 'echo "$GREETING from $(uname -n)" >>/tmp/own; cat /tmp/own >&2; exec python3 -S {here}/node.py']
workload: {kind: echo, rate: 30}
seed: 1
"#;
const NODE: &str = r#"
import json, os, sys
print(__file__, os.getcwd(), os.environ, id(object()), file=sys.stderr, flush=True)
for line in sys.stdin:
    request = json.loads(line)
    body = dict(request["body"], type=request["body"]["type"] + "_ok", in_reply_to=request["body"]["msg_id"])
    print(json.dumps({"src": request["dest"], "dest": request["src"], "body": body}), flush=True)
"#;

fn project() -> Workspace {
    let workspace = Workspace::new();
    workspace.write("s.yaml", SCENARIO);
    workspace.write("node.py", NODE);
    workspace
}

fn simulation(workspace: &Workspace, program: impl AsRef<std::ffi::OsStr>, duration: &str, faults: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["run", "s.yaml", "--backend", "sim", "--json", "--duration", duration, "--set"]);
    command.arg(format!("faults={faults}")).current_dir(workspace.path(""));
    // The node prints its variables, and a run does not record the value of one that looks like a secret.
    command.env_clear();
    command.env("XDG_RUNTIME_DIR", workspace.path("")).env("PATH", "/usr/bin:/bin").env("GREETING", "hello");
    command
}

fn valid(command: Command) -> Value {
    let output = finish(command);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn a_replay_does_not_depend_on_the_directory_or_the_environment() {
    compare_with_a_replay_elsewhere(None);
}

#[requires("root", "userns", "/usr/bin/python3")]
#[test]
fn an_ordinary_user_replays_the_same_run_as_root() {
    compare_with_a_replay_elsewhere(Some(NOBODY));
}

fn compare_with_a_replay_elsewhere(user: Option<u32>) {
    let here = project();
    let elsewhere = project();
    let first = valid(simulation(&here, binary_path(), "1s", "none"));
    let log = format!("{RUN}/nodes/n2/log");
    let start = format!("hello from n2\n{}", here.path("node.py").display());
    assert!(here.read(&log).starts_with(&start), "{}", here.read(&log));

    elsewhere.write("unrelated.txt", "");
    here.shell(&format!("cp -rL {RUN} {}", elsewhere.path("received").display()));
    let copy = elsewhere.path("renamed");
    fs::hard_link(binary_path(), &copy).or_else(|_| fs::copy(binary_path(), &copy).map(drop)).unwrap();
    let mut command = Command::new(copy);
    command.args(["replay", "received", "--allow-programs", "--json"]).current_dir(elsewhere.path(""));
    command.env("UNRELATED", "variable").env("HOME", elsewhere.path("")).env("XDG_RUNTIME_DIR", elsewhere.path(""));
    if let Some(id) = user {
        elsewhere.shell("chmod -R a+rwX .");
        command.uid(id).gid(id);
    }
    let second = valid(command);

    assert_eq!(second["same_run"], true, "{second:#}");
    assert_eq!(first["simulation"]["trace_hash"].as_str().unwrap(), second["simulation"]["trace_hash"]);
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn process_faults_are_verified() {
    let workspace = project();
    let faults = "[{at: 100ms, duration: 300ms, kill: n1}, {at: 1s, duration: 300ms, pause: n2}, \
                   {at: 2s, duration: 1s, slow: {hosts: n1, share: 10%}}]";
    assert_verdict(&valid(simulation(&workspace, binary_path(), "4s", faults))["results"], "faults-proven", "valid");
    let mut sabotaged = simulation(&workspace, binary_path(), "4s", faults);
    sabotaged.env("DURESS_TEST_SABOTAGE", "pause");
    let run: Value = serde_json::from_slice(&finish(sabotaged).stdout).unwrap();
    assert_verdict(&run["results"], "faults-proven", "unknown");
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn an_interrupt_keeps_the_logs_and_leaves_no_process() {
    let workspace = project();
    let mut run = start(simulation(&workspace, binary_path(), "1h", "none").stdout(Stdio::null()));
    let is_node = |pid: u32| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "python3\n");
    wait_until("both nodes have started", || family(run.0.id()).iter().filter(|(pid, _)| is_node(*pid)).count() == 2);
    let processes = family(run.0.id());
    kill(run.0.id(), Signal::SIGINT);
    assert_eq!(reap(&mut run, Duration::from_secs(30)).code(), Some(2));
    assert!(workspace.read(&format!("{RUN}/nodes/n1/log")).starts_with("hello from n1"));
    assert!(processes.into_iter().all(|(pid, time)| started(pid) != Some(time)));
}

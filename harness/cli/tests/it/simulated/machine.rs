//! Clocks, timers, randomness, file metadata and `/proc` in virtual time.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use super::runtimes::tool;
use crate::support::{Workspace, assert_verdict, finish, root};

pub(super) fn redis_scenario(command: &str, rest: &str) -> String {
    format!(
        "target:\n  kind: exec\n  nodes: 1\n  port: 6379\n  \
         command: [sh, -c, '{command} && exec redis-server --bind {{address}} --protected-mode no']\n  \
         client: {{redis: {{read: 'GET {{key}}', write: 'SET {{key}} {{value}}'}}}}\n\
         workload: {{kind: register, rate: 25}}\n{rest}"
    )
}

/// Simulates `s.yaml` and returns the node's log. A fault that is not verified would make the run unknown.
pub(super) fn simulate(workspace: &Workspace, seed: u64) -> String {
    let (code, run) = workspace.run(&format!("run s.yaml --backend sim --json --seed {seed}"));
    assert_eq!(code, 0, "{run:#}");
    assert_verdict(&run["results"], "linearizable", "valid");
    workspace.read("duress-runs/s/latest/nodes/n1/log")
}

#[requires("userns", "redis-server", "python3")]
#[test]
fn the_machine_behaves_like_linux_and_depends_only_on_the_seed() {
    let workspace = Workspace::new();
    fs::copy(root().join("harness/cli/tests/programs/machine.py"), workspace.path("machine.py")).unwrap();
    tool(&workspace, "python3", &["machine.py"]);
    workspace.write("s.yaml", &redis_scenario("python3 {here}/machine.py", "duration: 1s\nfaults: []"));
    let [first, again, other] = [1, 1, 2].map(|seed| simulate(&workspace, seed));
    assert_eq!(first, again);
    assert!(first.contains("system: (1, {0}, 0,"), "{first}");
    let randomness = |log: &str| log.lines().find(|line| line.contains("randomness:")).unwrap().to_owned();
    assert_ne!(randomness(&first), randomness(&other));
}

#[requires("userns", "redis-server")]
#[test]
fn clock_faults_are_verified_and_reach_child_processes() {
    let faults = "duration: 8s\nfaults:
      - {at: 100ms, duration: 1500ms, clock-jump: {hosts: n1, by: 48h}}
      - {at: 2s, duration: 1s, clock-rate: {hosts: n1, by: 2x, clocks: all}}
      - {at: 3500ms, duration: 1s, clock-strobe: {hosts: n1, by: 200ms, every: 1ms}}
      - {at: 5s, duration: 1s, clock-freeze: n1}
      - {at: 6500ms, duration: 1s, suspend: n1}";
    let workspace = Workspace::new();
    workspace.write("s.yaml", &redis_scenario("(while date +day=%F; do sleep 1; done &)", faults));
    let log = simulate(&workspace, 1);
    let mut days: Vec<_> = log.lines().filter_map(|line| Some(line.split_once("day=")?.1)).collect();
    days.dedup();
    assert_eq!(days, ["2030-01-01", "2030-01-03", "2030-01-01"]);
}

/// As timerfd_create(2) says, an absolute timer follows its clock, and a relative one ignores a jump.
#[requires("userns", "redis-server", "/usr/bin/python3")]
#[test]
fn timer_descriptors_follow_skewed_clocks() {
    let faults = "duration: 8s\nfaults:
      - {at: 1s, duration: 1500ms, clock-jump: {hosts: n1, by: 1h}}
      - {at: 3s, duration: 4s, clock-rate: {hosts: n1, by: 2x, clocks: all}}";
    let workspace = Workspace::new();
    workspace.write("timers.py", include_str!("../../programs/skewed_timers.py"));
    workspace.write("s.yaml", &redis_scenario("(/usr/bin/python3 -S {here}/timers.py &)", faults));
    let log = simulate(&workspace, 1);
    let expirations: Vec<_> = log.lines().filter_map(|line| line.strip_prefix("timer ")).collect();
    let expected =
        ["wall at 1 s, count 1", "periodic at 1 s, count 36", "relative at 2 s, count 1", "monotonic at 5 s, count 1"];
    assert_eq!(expirations, expected, "{log}");
}

/// The outside file stands for any input that the simulator does not control, such as `rdrand`.
#[requires("userns", "redis-server")]
#[test]
fn runs_that_differ_only_in_a_log_have_different_hashes() {
    let workspace = Workspace::new();
    let outside = Workspace::new();
    workspace.write("s.yaml", &redis_scenario("cat $OUTSIDE/input", "duration: 1s\nfaults: []"));
    let [first, second] = ["one\n", "two\n"].map(|text| {
        outside.write("input", text);
        let mut command = workspace.command("run s.yaml --backend sim --json --seed 1");
        command.env("OUTSIDE", outside.path(""));
        let run: Value = serde_json::from_slice(&finish(command).stdout).unwrap();
        assert!(workspace.read("duress-runs/s/latest/nodes/n1/log").contains(text));
        run["simulation"].clone()
    });
    assert_eq!([&first["stops"], &first["message_hash"]], [&second["stops"], &second["message_hash"]]);
    assert_ne!(first["trace_hash"], second["trace_hash"]);
}

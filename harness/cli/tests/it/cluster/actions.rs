//! Actions, failpoints, membership changes, upgrades, log triggers and final checks, on Redis.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, assert_verdict, finish, printed, report, share_machine, stored_results};

/// A scenario with Redis nodes that do not replicate. `target` has further options of the target.
fn scenario(target: &str, faults: &str) -> Workspace {
    let workspace = Workspace::new();
    let text = format!(
        r#"target: {{
  kind: exec, port: 6379, client: {{redis: {{read: "GET {{key}}", write: "SET {{key}} {{value}}"}}}},
  command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always,
    --enable-debug-command, "yes"],
  {target} }}
workload: {{kind: register, rate: 50, concurrency: 2}}
duration: 6s
faults: [{faults}]
"#
    );
    workspace.write("redis.yaml", &text);
    workspace
}

/// Runs the scenario, and returns its results and the lines of its history.
fn run(workspace: &Workspace) -> (Value, Vec<String>) {
    let _shared = share_machine();
    workspace.run("run redis.yaml --seed 1 --runs-dir runs --json");
    let history = workspace.read("runs/redis/latest/history.jsonl");
    (stored_results(&workspace.path("runs/redis/latest")), history.lines().map(String::from).collect())
}

#[track_caller]
fn position(history: &[String], text: &str) -> usize {
    history.iter().position(|line| line.contains(text)).unwrap_or_else(|| panic!("no {text:?} in {history:#?}"))
}

#[requires("userns", "redis-server")]
#[test]
fn a_slow_action_is_verified_and_undone_without_delaying_other_faults() {
    // The first action cannot finish before the second one has been undone.
    let target = r#"nodes: 1, actions: {
    wait: {run: [redis-cli, blpop, signal, "0"], within: 30s},
    mark: {run: [redis-cli, set, mark, "{name}"], verify: {command: [redis-cli, get, mark], match: "^n1$"},
      undo: [redis-cli, rpush, signal, released]}}"#;
    let (results, history) =
        run(&scenario(target, "{at: 0s, action: wait}, {at: 200ms, duration: 200ms, action: mark}"));
    assert_verdict(&results, "faults-proven", "valid");
    assert!(position(&history, "verification:") < position(&history, "(exit status: 0): signal released"));
}

#[requires("userns", "redis-server")]
#[test]
fn only_the_crash_of_a_failpoint_is_expected() {
    let target = r#"nodes: 1, actions: {failpoint: {run: [redis-cli, debug, panic], crashes: true}}"#;
    let failpoint = "{name: first, at: 0s, duration: 100ms, action: failpoint}";
    let undeclared =
        format!("{failpoint}, {{when: {{ends: first}}, run: {{on: n1, command: [redis-cli, debug, panic]}}}}");
    for (faults, verdict) in [(failpoint, "valid"), (&undeclared, "invalid")] {
        let (results, history) = run(&scenario(target, faults));
        position(&history, "n1 exited as expected");
        assert_verdict(&results, "node-ends", verdict);
        assert_verdict(&results, "log-patterns", verdict);
    }
}

#[requires("userns", "redis-server")]
#[test]
fn mistakes_in_the_scenario_are_not_blamed_on_the_target() {
    let target = r#"nodes: 1, variants: {typo: {args: [--no-such-option, "1"]}},
  actions: {fails: {run: ["false"]}, harmless: {run: ["true"], crashes: true, within: 100ms}},
  final_checks: {missing: {run: [no-such-program], expect: success}}"#;
    let faults = "{at: 0s, action: fails}, {name: second, at: 100ms, duration: 100ms, action: harmless},
  {when: {ends: second}, upgrade: {hosts: all, to: typo}}";
    let (results, history) = run(&scenario(target, faults));
    assert_eq!(results["verdict"], "unknown", "{results:#}");
    assert_verdict(&results, "faults-proven", "unknown");
    assert_verdict(&results, "final-checks", "unknown");
    for evidence in ["`false` failed (exit status: 1)", "n1 did not exit", "n1 was rolled back"] {
        position(&history, evidence);
    }
}

#[requires("userns", "redis-server")]
#[test]
fn clients_and_final_checks_follow_the_membership() {
    let target = r#"nodes: 4, absent: [n3, n4], variants: {small: {args: [--databases, "4"]}},
  membership: {add: [echo, "{members:{name}}"], remove: ["true"], args: [--databases, "8"]},
  final_checks: {databases: {run: {command: [redis-cli, config, get, databases], match: '\d+'}, within: 1s}}"#;
    let faults = "{at: 0s, remove-node: n1}, {at: 200ms, add-node: n3}, {at: 400ms, upgrade: {hosts: n2, to: small}}";
    let (results, history) = run(&scenario(target, faults));
    assert_verdict(&results, "faults-proven", "valid");
    assert_verdict(&results, "log-patterns", "valid");
    assert_verdict(&results, "final-checks", "invalid");
    let summary = report(&results, "final-checks")["summary"].as_str().unwrap();
    assert!(summary.ends_with(r#": "4" on n2, "8" on n3."#), "{summary}");
    let mut invocations =
        history[position(&history, "`echo n2,n3`")..].iter().filter(|line| line.contains("\"invoke\""));
    assert!(invocations.clone().any(|line| line.contains("\"n3\"")));
    assert!(invocations.all(|line| !line.contains("\"n1\"")));
}

#[requires("userns", "redis-server")]
#[test]
fn a_log_line_triggers_a_fault_before_the_node_is_ready() {
    // The first incarnation never becomes ready.
    let target = r#"nodes: 1, prepare: [{run: [sh, -c, "test -e seen || { touch seen; echo stuck; sleep 60; }"]}]"#;
    let (results, _) = run(&scenario(target, "{when: {node: n1, logs: ^stuck$}, duration: 100ms, kill: n1}"));
    assert_eq!(results["verdict"], "valid", "{results:#}");
    assert_verdict(&results, "faults-proven", "valid");
}

#[test]
fn invalid_steps_are_refused_with_their_path() {
    for (target, path) in [
        ("actions: {a: {undo: [x]}}", "target.actions.a needs `run`"),
        ("actions: {a: {run: [x, '{peer}']}}", "target.actions.a.run.command.1"),
        ("actions: {a: {run: {http: /x}}}", "target.actions.a.run.http"),
        ("actions: {a: {run: {command: [x], body: y}}}", "target.actions.a.run.body"),
        ("final_checks: {a: {run: {command: [x], match: '('}}}", "target.final_checks.a.run.match"),
        ("membership: {remove: [x, '{id}']}", "target.membership.remove.command.1"),
        ("membership: {remove: [x], list: [x]}", "target.membership.list needs `match`"),
        ("absent: [n4], membership: {remove: [x]}", "target.absent.0"),
        ("variants: {v: {files: {../x: y}}}", "not a valid file name"),
    ] {
        let workspace = scenario(target, "");
        let output = finish(workspace.command("run redis.yaml"));
        let printed = printed(&output);
        assert!(output.status.code() == Some(255) && printed.contains(path), "{target}: {printed}");
    }
}

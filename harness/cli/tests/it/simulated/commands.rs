//! The `commands` workload: the verdict for each way in which a test command can end.

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, assert_verdict, stored_results};

fn command(when: &str, script: &str) -> Value {
    json!({"when": when, "command": ["sh", "-c", script]})
}

#[requires("userns", "redis-server")]
#[test]
fn exit_statuses_decide_the_verdict() {
    let ping = || command("parallel", "redis-cli -e -h {address} ping");
    let pass = |when| command(when, "sleep 0.5");
    let fail = |when| command(when, "exit 1");
    let passes_once = |when| command(when, "mkdir ../passed");
    let on_node = json!({"command": ["sleep", "0.5"], "on": "n1"});
    for (run, may_fail, verdict, reason) in [
        (json!({"a": pass("first"), "b": pass("serial"), "c": pass("finally")}), false, "valid", ""),
        (json!({"a": ping()}), false, "invalid", "a"),
        (json!({"a": ping()}), true, "valid", ""),
        // No fault explains the first failure.
        (json!({"a": passes_once("serial")}), true, "invalid", "a"),
        (json!({"a": pass("parallel"), "b": passes_once("anytime")}), true, "invalid", "b"),
        // A command that never passes is set up wrongly.
        (json!({"a": fail("parallel")}), false, "unknown", "drivers"),
        (json!({"a": pass("parallel"), "b": fail("anytime")}), true, "unknown", "drivers"),
        (json!({"a": pass("parallel"), "b": pass("finally"), "c": fail("eventually")}), true, "invalid", "c"),
        (json!({"a": pass("parallel"), "b": command("parallel", "no-such-program")}), false, "unknown", "drivers"),
        (json!({"a": command("singleton", "sleep 1000")}), false, "unknown", "drivers"),
        (json!({"a": pass("parallel"), "b": command("finally", "sleep 1000")}), false, "unknown", "final-commands"),
        (json!({"a": command("singleton", "true")}), false, "valid", "faults-exercised"),
        // The kill also ends the commands on the node.
        (json!({"a": on_node, "b": pass("eventually")}), false, "valid", ""),
        (json!({"a": on_node, "b": fail("finally")}), false, "unknown", "final-commands"),
    ] {
        let workspace = Workspace::new();
        let may_fail = Vec::from_iter(may_fail.then_some("a"));
        write_scenario(
            &workspace,
            json!({"kind": "commands", "run": run, "may_fail": may_fail, "interval": "100ms", "within": "3s"}),
        );
        let (code, _) = workspace.run("run s.yaml --backend sim --seed 1 --no-report");
        let results = stored_results(&workspace.latest("s"));
        assert_verdict(&results, "commands", verdict);
        let found =
            results["violations"][0]["signature"].as_str().or(results["unmet"][0]["obligation"]["kind"].as_str());
        assert_eq!((found.unwrap_or_default(), code == 0), (reason, reason.is_empty()), "{run}");
        assert!(!results["unmet"].to_string().contains("recovery"), "a hunt would report an outage: {run}");
    }
}

#[requires("userns", "redis-server")]
#[test]
fn a_fault_strikes_during_a_short_driver() {
    let workspace = Workspace::new();
    write_scenario(&workspace, json!({"kind": "commands", "run": {"a": {"command": ["sleep", "0.02"], "on": "n1"}}}));
    for seed in 1..=5 {
        workspace.json(&format!("run s.yaml --backend sim --seed {seed} --no-report"), 0);
        assert!(workspace.read("duress-runs/s/latest/history.jsonl").contains(r#""status":"killed""#), "seed {seed}");
    }
}

fn write_scenario(workspace: &Workspace, workload: Value) {
    let server = ["redis-server", "--protected-mode", "no", "--appendonly", "yes"];
    let target = json!({"kind": "exec", "nodes": 1, "port": 6379, "command": server});
    let faults = json!([{"at": "1s", "duration": "600ms", "kill": "n1"}]);
    workspace.write(
        "s.yaml",
        &serde_yaml::to_string(&json!({"target": target, "workload": workload, "duration": "2s", "faults": faults}))
            .unwrap(),
    );
}

#[requires("userns", "redis-server")]
#[test]
fn commands_run_beside_another_workload() {
    let workspace = Workspace::new();
    let run = json!({"rewrite": command("serial", "redis-cli -h {address} bgrewriteaof; sleep 0.2")});
    write_scenario(&workspace, json!([{"kind": "commands", "run": run}, {"kind": "register", "rate": 50}]));
    let client = r#"target.client={redis: {read: "GET {key}", write: "SET {key} {value}"}}"#;
    workspace.json(&format!("run s.yaml --backend sim --seed 1 --set '{client}'"), 0);
    ["commands", "linearizable"].iter().for_each(|checker| workspace.assert_verdict("s", checker, "valid"));
}

#[requires("userns", "redis-server")]
#[test]
fn mistakes_are_refused_without_a_verdict() {
    let workspace = Workspace::new();
    let driver = command("parallel", "true");
    let listed = |run: Value| json!({"kind": "commands", "run": run});
    for (workload, message) in [
        (json!("register"), "the target needs `client`"),
        (json!("templates"), "needs a compose target"),
        (listed(json!({"a": command("finally", "true")})), "no command that runs under faults"),
        (listed(json!({"a": {"command": ["true"], "on": "web"}})), "no node or group \"web\""),
        (listed(json!({"a": {"command": ["echo", "{adress}"]}})), "workload.run.a.command"),
        (json!({"kind": "commands", "run": {"a": driver}, "may_fail": ["b"]}), "\"b\" is not a command"),
        (listed(json!({"a": driver, "b": command("first", "echo no schema; exit 1")})), "ends with: no schema"),
    ] {
        write_scenario(&workspace, workload);
        let output = workspace.text("run s.yaml --backend sim", 255);
        assert!(output.contains(message), "{output}");
    }
}

//! Deleting keys, recording drills, and running without FUSE.

use std::process::Command;
use std::time::Duration;

use duress_testkit::requires;
use serde_json::Value;

use super::status;
use crate::support::{
    Workspace, binary_path, eventually, finish, report, share_machine, simulated, stored_history, stored_results,
};

/// The invocations of the main phase in a scenario's latest run.
fn invocations(operator: &Workspace, scenario: &str) -> Vec<Value> {
    let events = stored_history(&operator.latest(scenario)).into_iter();
    let main = events.skip_while(|event| event["phase"] != "main").take_while(|event| event["phase"] != "recovery");
    main.filter(|event| event["type"] == "invoke").collect()
}

fn await_operations(operator: &Workspace, count: u64) {
    let ok = || status(operator)["ok"].as_u64().unwrap();
    let goal = ok() + count;
    eventually(Duration::from_secs(30), ok, |ok| *ok >= goal);
}

#[requires("userns")]
#[test]
fn a_recording_repeats_operations_and_load() {
    let _machine = share_machine();
    let operator = Workspace::new();
    let run = |line| operator.text(line, 0);
    // The load must be able to exceed the scenario's rate.
    run("up -d --target paxos --backend local --nodes 3 --rate 0.1");
    run("kv put x 007 --node n2 --client-host c2");
    run("kv delete x --node n3 --format json");
    assert!(run("kv get x").starts_with("nil"));
    run("kv cas x nil null --format yaml");
    for refused in ["kv get x --node c1", "kv get x --client-host c3", "load start --rate 0.001"] {
        operator.text(refused, 255);
    }
    run("load start --rate 80");
    await_operations(&operator, 40);
    run("load stop");
    let recording = run("record");
    assert!(recording.contains("load: 80"), "{recording}");
    operator.write("drill.yaml", &recording);
    run("down");
    run("run drill.yaml --backend sim --set name=simulated");
    run("run drill.yaml --set name=real");
    for scenario in ["paxos-register", "simulated", "real"] {
        operator.assert_verdict(scenario, "linearizable", "valid");
        let all = invocations(&operator, scenario);
        assert!(all.len() >= 14, "{scenario} has no load: {all:?}");
        let describe = |event: &Value| ["f", "host", "node"].map(|key| event[key].as_str().unwrap()).join(" ");
        let manual: Vec<_> = all.iter().filter(|event| event["key"] == "x").collect();
        let described: Vec<_> = manual.iter().copied().map(describe).collect();
        assert_eq!(described, ["write c2 n2", "write c1 n3", "read c1 n1", "cas c1 n1"], "{scenario}");
        assert_eq!((&manual[0]["value"], &manual[1]["value"]), (&"007".into(), &Value::Null), "{scenario}");
    }
}

#[test]
fn steps_set_the_load_and_are_validated() {
    let operator = Workspace::new();
    let run = |steps: &str, code| {
        let line = format!(
            "run --target paxos --backend sim --seed 1 --faults none --duration 5s --rate 10 --set 'steps=[{steps}]'"
        );
        operator.text(&line, code)
    };
    run("{at: 1s, load: stop}, {at: 2s, load: 100}, {at: 4s, load: stop}", 0);
    let is_load = |event: &&Value| event["key"].as_str().unwrap().starts_with('r');
    assert_eq!(invocations(&operator, "paxos-register").iter().filter(is_load).count(), 210);
    for (step, error) in [
        ("{at: 5s, get: x}", "after the workload has ended"),
        ("{at: 1s, get: x, delete: x}", "exactly one of"),
        ("{at: 1s, get: x, value: 1}", "unknown key `value`"),
        ("{at: 1s, put: x}", "needs `value`"),
        ("{at: 1s, get: x, node: n9}", "not a serving node"),
        ("{at: 1s, load: 0}", "from 0.01"),
    ] {
        let output = run(step, 255);
        assert!(output.contains(error), "{step}: {output}");
    }
}

#[test]
fn reading_a_deleted_value_is_a_violation() {
    let operator = Workspace::new();
    for (quorum, verdict) in [(1, "invalid"), (2, "valid")] {
        let scenario = format!(
            "target: {{kind: quorum, nodes: 3, read_quorum: {quorum}, write_quorum: {quorum}}}\nduration: 8s\n\
             faults: [{{at: 1s, duration: 6s, partition: {{links: [[n3, n1], [n3, n2]]}}}}]\n\
             steps: [{{at: 0s, load: stop}}, {{at: 0s, put: x, value: 1}}, {{at: 2s, delete: x}}, \
             {{at: 4s, get: x, node: n3}}]"
        );
        operator.write("stale.yaml", &scenario);
        operator.run("run stale.yaml --backend sim --seed 1");
        operator.assert_verdict("stale", "linearizable", verdict);
    }
}

#[requires("userns", "etcd")]
#[test]
fn etcd_deletes_keys_and_its_failover_is_measured() {
    let _machine = share_machine();
    let operator = Workspace::with_examples();
    let run = |line| operator.text(line, 0);
    run("up -d examples/systems/etcd.yaml");
    run("kv put x 1");
    run("kv delete x --node n2");
    assert_eq!(run("kv get x --node n3").trim(), "nil (from n3)");
    run("load start --rate 200");
    await_operations(&operator, 50);
    run("kill leader");
    await_operations(&operator, 50);
    run("down");
    operator.assert_verdict("etcd", "linearizable", "valid");
    let results = stored_results(&operator.latest("etcd"));
    let stats = report(&results, "stats");
    // etcd's election timeout is at least one second.
    assert!(stats["metrics"]["fault_1_failover_ms"].as_f64() > Some(500.0), "{stats}");
}

#[requires("userns", "root", "fuse")]
#[test]
fn without_fuse_only_disk_faults_are_refused_as_root() {
    let _machine = share_machine();
    let operator = Workspace::new();
    // A `nodev` mount in a private namespace makes opening the device fail with EACCES.
    let script = r#"mount -o bind,nodev /dev/fuse /dev/fuse && exec "$0" up -d --target paxos --nodes 1"#;
    let mut up = Command::new("unshare");
    up.args(["--mount", "sh", "-c", script, binary_path()]);
    up.current_dir(operator.path("")).env("XDG_RUNTIME_DIR", operator.path(""));
    let output = finish(up);
    assert!(output.status.success(), "{output:?}");
    let refused = operator.text("fault add power-loss n1", 255);
    assert!(refused.contains("/dev/fuse"), "{refused}");
    for line in ["kv put x 1", "kill n1", "restart n1"] {
        operator.text(line, 0);
    }
    assert!(operator.text("down", 0).contains("not measured"));
}

#[test]
fn a_step_that_never_starts_makes_the_run_unknown() {
    let run = |duration: &str| {
        let steps = "steps=[{at: 1999ms, put: x, value: 1}, {at: 1999ms, delete: x}, {at: 1999ms, get: x}]";
        simulated(&format!("--faults none --rate 50 --duration {duration}")).set(steps)
    };
    run("3s").valid("steps");
    run("2s").unknown("steps");
}

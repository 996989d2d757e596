//! Checker and generator programs, user-defined operations, several workloads at once, and large values.

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, assert_verdict, finish, printed, report, root, share_machine, stored_results};

const RUN: &str = "duress-runs/case/latest";

const REDIS: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, "{address}", --protected-mode, "no"]
  port: 6379
  client:
    redis:
      read: "GET {key}"
      write: "SET {key} {value}"
      add: "SADD s {value}"
      set/read: "SMEMBERS s"
      custom/scribble: "SETRANGE r0 {value} !"
"#;

/// Runs a scenario for a second without faults, and returns its results.
fn run(here: &Workspace, scenario: &str, backend: &str) -> Value {
    let _machine = share_machine();
    here.write("case.yaml", scenario);
    here.run(&format!("run case.yaml --duration 1s --faults none --seed 1 --backend {backend}"));
    stored_results(&here.path(RUN))
}

#[test]
fn a_checker_program_that_misbehaves_gives_unknown() {
    let here = Workspace::new();
    here.write("h.edn", "{:process 0 :type :invoke :f :peek :value nil}\n{:process 0 :type :ok :f :peek :value 7}\n");
    for (script, verdict) in [
        (r#"grep -q '"result":7' && echo '{"verdict": "valid"}'"#, "valid"),
        (r#"echo '{"verdict": "invalid", "operations": [0]}'; exit 1"#, "invalid"),
        (r#"echo '{"verdict": "invalid", "operations": [1]}'"#, "unknown"),
        (r#"echo '{"verdict": "invalid", "blame": [0]}'"#, "unknown"),
        (r#"echo '{"verdict": "valid"}'"#, "unknown"),
        (r#"cat >&2; echo '{"verdict": "valid"}'; exit 1"#, "unknown"),
        ("exit 1", "unknown"),
        ("exec yes", "unknown"),
        ("exec sleep 60", "unknown"),
    ] {
        here.write("check.sh", script);
        let limit = if script.contains("sleep") { "1s" } else { "60s" };
        let (_, output) = here.run(&format!("check h.edn --checker sh check.sh --time-limit {limit} --json"));
        assert_eq!(report(&output["results"], "program")["verdict"], verdict, "{script}");
    }
}

#[test]
fn a_program_sees_its_workload_and_a_stored_run_needs_permission_to_start_it() {
    let here = Workspace::new();
    here.write("check.sh", r#"cat > kept/input; echo '{"verdict": "invalid", "operations": [0]}'"#);
    let scenario = "
target: paxos
workload: [{kind: register, rate: 50}, {kind: set, rate: 50}]
checkers: [{name: mine, command: [sh, check.sh], workload: set}]
keep: [kept]";
    let results = run(&here, scenario, "sim");
    for (checker, verdict) in [("linearizable", "valid"), ("set-replicas", "valid"), ("mine", "invalid")] {
        assert_verdict(&results, checker, verdict);
    }
    let parse = |file: &str| -> Vec<Value> { here.read(file).lines().map(|line| line.parse().unwrap()).collect() };
    let input = parse("kept/input");
    assert!(input.iter().all(|operation| operation["key"].is_null()));
    let mut invocations = parse(&format!("{RUN}/history.jsonl")).into_iter().filter(|event| event["type"] == "invoke");
    assert_eq!(report(&results, "mine")["core"], json!([invocations.position(|event| event["f"] == "add")]));

    std::fs::remove_file(here.path("kept/input")).unwrap();
    assert_verdict(&here.run(&format!("check {RUN} --json")).1["results"], "mine", "unknown");
    for command in ["replay", "diagram", "bundle"] {
        here.run(&format!("{command} {RUN}"));
        assert!(!here.path("kept/input").exists(), "{command} ran the program");
    }
    assert_verdict(&here.run(&format!("check {RUN} --allow-programs --json")).1["results"], "mine", "invalid");
}

#[test]
fn scenarios_that_could_not_be_obeyed_are_refused() {
    let here = Workspace::new();
    for (keys, message) in [
        ("workload: [set, bank]", "both use the operation `read`"),
        ("workload: [bank, rw-register]", "both use integer keys"),
        ("workload: [counter, {kind: register, prefix: c1}]", "both use the key c10"),
        ("workload: {value_size: 4096}", "does not support `value_size`"),
        ("workload: {kind: custom, operations: {read: {}}, generator: [cat]}", "does not support `generator`"),
        ("workload: {kind: custom, operations: {write: {value: '{uniq}'}}}", "invalid placeholder"),
        ("checkers: [session]\nworkload: [register, set]", "needs `workload`"),
        ("checkers: [{name: stats, command: [cat]}]", "built-in checker"),
    ] {
        here.write("case.yaml", &format!("target: paxos\n{keys}\n"));
        let output = printed(&finish(here.command("schedule case.yaml")));
        assert!(output.contains(message) && output.contains("case.yaml:2:"), "{output}");
    }
}

#[requires("userns", "redis-server")]
#[test]
fn one_damaged_byte_of_a_large_value_is_detected() {
    let workloads = "
workload:
  - {kind: register, concurrency: 2, rate: 100, keys: 1, value_size: 65536}
  - {kind: set, concurrency: 1, rate: 20}
  - {kind: custom, concurrency: 1, rate: 100, operations: {scribble: {value: '{random:100..60000}'}}}";
    let here = Workspace::new();
    let results = run(&here, &format!("{REDIS}{workloads}"), "local");
    for (checker, verdict) in [("linearizable", "invalid"), ("set-replicas", "valid"), ("custom", "unknown")] {
        assert_verdict(&results, checker, verdict);
    }
    assert!(here.read(&format!("{RUN}/history.jsonl")).contains("65536 of 65536 bytes, differs at byte"));
}

#[requires("userns", "redis-server")]
#[test]
fn a_generator_program_that_exits_gives_unknown() {
    let workload = "workload: {kind: custom, operations: {scribble: {}}, generator: ['false']}";
    assert_verdict(&run(&Workspace::new(), &format!("{REDIS}{workload}"), "local"), "generator", "unknown");
}

#[requires("userns", "etcd", "python3")]
#[test]
fn the_example_checks_revisions_and_conversions_keep_them() {
    let here = Workspace::new();
    let example = |file| std::fs::read_to_string(root().join("examples/custom-checks").join(file)).unwrap();
    for file in ["generator.py", "revisions.py"] {
        here.write(file, &example(file));
    }
    here.write("case.yaml", &example("etcd.yaml"));
    // On a busy machine, Python takes seconds to start.
    let _machine = share_machine();
    here.run("run case.yaml --duration 12s --faults none --seed 1 --set workload.0.rate=10");
    let results = stored_results(&here.path(RUN));
    assert_verdict(&results, "revisions", "valid");
    assert_verdict(&results, "linearizable", "valid");
    let converted = printed(&finish(here.command(&format!("convert {RUN}/history.jsonl - --to edn"))));
    assert!(converted.lines().any(|line| line.contains(":f :read-at") && line.contains(":fields {:revision ")));
}

//! Servers and tests whose ordinary peculiarities must not decide the verdict, beside twins that have a real fault.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, assert_verdict, root};

const RUN: &str = "run case.yaml --backend sim --seed 1 --no-report";
const SET: &str = "{add: {request: 'PUT /add/{value}'}, read: {request: GET /all, value: body}}";

/// A workspace whose target has these further keys and HTTP templates.
fn workspace(target: &str, http: &str, rest: &str) -> Workspace {
    let here = Workspace::new();
    for file in ["rewriter.py", "server.py", "worker.py"] {
        fs::copy(root().join("harness/cli/tests/programs/verdicts").join(file), here.path(file)).unwrap();
    }
    let target = format!("{{kind: exec, port: 8000, client: {{http: {http}}}, {target}}}");
    here.write("case.yaml", &format!("target: {target}\nduration: 3s\n{rest}"));
    here
}

fn one_server(http: &str, rest: &str) -> Workspace {
    workspace("nodes: 1, command: [python3, -S, '{here}/server.py']", http, rest)
}

fn results(here: &Workspace, quirk: &str, code: i32) -> Value {
    here.json(&format!("{RUN} --set target.environment.QUIRK={quirk}"), code)["results"].take()
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn updates_must_work_through_as_many_nodes_as_before() {
    let target = "nodes: 3, command: [python3, -S, '{here}/server.py', '{db1}'], after: [db],
        groups: {db: {command: [python3, -S, '{here}/server.py'], port: 8000}}";
    let rest = "workload: {kind: set, rate: 30, concurrency: 3}
faults: [{at: 2s, duration: 200ms, kill: [n2, n3]}]
limits: {recovery: 5s}";
    let here = workspace(target, SET, rest);
    results(&here, "none", 0);
    let outage = results(&here, "locked-out", 2);
    assert_eq!(outage["class"], "unavailable");
    assert!(outage.to_string().contains("only 1 of the 3 nodes"), "{outage:#}");
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_traceback_is_a_crash_only_if_its_program_exits() {
    let here = one_server(SET, "workload: {kind: set, rate: 10}\nfaults: none");
    assert_verdict(&results(&here, "handles", 0), "log-patterns", "valid");
    assert_verdict(&results(&here, "crashes", 1), "log-patterns", "invalid");
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_job_that_is_redelivered_after_a_minute_is_not_lost_and_can_be_repeated() {
    let http = "{add: {request: 'PUT /submit/{value}'}, read: {request: GET /all, value: body}}";
    for (argument, code) in [("", 0), (", slow-to-finish", 1)] {
        let target = format!(
            "nodes: 1, command: [python3, -S, '{{here}}/server.py'],
            groups: {{worker: {{command: [python3, -S, '{{here}}/worker.py', '{{n1}}'{argument}], after: [nodes]}}}}"
        );
        let rest = "workload: {kind: job-queue, rate: 5, guarantee: exactly-once}
faults: [{at: 2s, duration: 200ms, kill: worker}]";
        results(&workspace(&target, http, rest), "none", code);
    }
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_relative_redirect_is_followed() {
    results(&one_server(&SET.replace("/add", "/old"), "workload: {kind: set, rate: 10}\nfaults: none"), "none", 0);
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_text_for_a_missing_key_is_a_mistake_until_the_template_names_it() {
    for (absent, code) in [("404", 255), ("'200 no such key'", 0)] {
        let http = format!(
            "{{read: {{request: 'GET /register/{{key}}', value: body, absent: [{absent}]}},
              write: {{request: 'PUT /register/{{key}}', body: '{{value}}'}}}}"
        );
        one_server(&http, "workload: {kind: register, rate: 20}\nfaults: none").text(RUN, code);
    }
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn each_node_has_its_own_data_directory_in_a_list() {
    let here = Workspace::new();
    let command = "[sh, -c, 'echo {nodes:{data}} ready; exec sleep 60']";
    let target = format!("{{kind: exec, nodes: 2, command: {command}, ready: {{log: ready}}}}");
    here.write("case.yaml", &format!("target: {target}\nworkload: idle\nduration: 1s\nfaults: none"));
    here.text(RUN, 0);
    let log = here.read("duress-runs/case/latest/nodes/n2/log");
    assert!(log.contains("/n1/data,") && log.contains("/n2/data ready"), "{log}");
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_regression_outlasts_an_edit_or_keeps_the_hunt_from_being_valid() {
    let target = "nodes: 1, command: [python3, -S, '{here}/rewriter.py']";
    let here = workspace(target, SET, "workload: {kind: set, rate: 10, concurrency: 1}\nfaults: [kill]");
    let hunt = "hunt case.yaml --backend sim --jobs 1 --shrink 0s --confirm 1 --no-report --search guided";
    // Only a run that the search has derived is stored with its faults.
    let has_case = (1..=5).any(|seed| {
        here.shell("rm -rf duress-seeds; mkdir duress-seeds");
        here.run(&format!("{hunt} --seed {seed}00 --runs 40"));
        here.path("duress-seeds/case.sim.cases.jsonl").exists()
    });
    assert!(has_case);
    let found = here.text(&format!("{hunt} --seed 9 --runs 1 --faults kill,pause"), 1);
    assert!(!found.contains("skipped 1 cases"), "{found}");
    let doubt = here.text(&format!("{hunt} --seed 9 --runs 2 --faults pause"), 2);
    assert!(doubt.contains("regression"), "{doubt}");
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_test_runner_that_finds_no_test_has_not_passed() {
    let here = Workspace::new();
    here.write("test_sum.py", "import unittest\nclass Sum(unittest.TestCase):\n    def test_sum(self): pass");
    here.text("run --backend sim --no-report -- python3 -m unittest -k test_sum", 0);
    here.text("run --backend sim --no-report -- python3 -m unittest -k test_sun", 255);
}

#[requires("x86_64", "userns", "ptrace")]
#[test]
fn a_network_fault_tests_nothing_of_a_single_test() {
    Workspace::new().text("run --backend sim --seed 1 --no-report --faults delay --duration 25s -- sleep 30", 2);
}

#[test]
fn a_history_is_unknown_if_its_nil_reads_decide_the_verdict() {
    let here = Workspace::new();
    let pair = |f: &str, argument: &str, result: &str| {
        format!(
            "{{:process 0, :type :invoke, :f :{f}, :value {argument}}}\n{{:process 0, :type :ok, :f :{f}, :value {result}}}\n"
        )
    };
    let (nil, stored) = (pair("read", "nil", "nil"), pair("write", "1", "1") + &pair("read", "nil", "1"));
    here.write("early.edn", &format!("{nil}{stored}"));
    here.write("late.edn", &format!("{stored}{nil}"));
    for (arguments, code) in
        [("early.edn", 0), ("late.edn", 2), ("late.edn --nil-read unset", 1), ("late.edn --nil-read unknown", 0)]
    {
        here.text(&format!("check {arguments}"), code);
    }
}

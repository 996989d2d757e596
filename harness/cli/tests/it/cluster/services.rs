//! Lost replies, failovers and DNS. Each must look the same to a program on Linux and in the simulator.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, finish, root, share_machine, stored_history, stored_results};

const BACKENDS: [&str; 2] = ["sim", "local"];

/// Writes a scenario for `pooled.py`. `more` has further keys of the target.
fn service(bug: &str, more: &str, faults: &str) -> Workspace {
    let here = Workspace::new();
    let programs = root().join("harness/cli/tests/programs/services");
    let scenario = r#"
target:
  kind: exec
  nodes: 1
  here: PROGRAMS
  command: [/usr/bin/python3, "{here}/pooled.py", "{db1}", BUG]
  port: 8000
  after: db
  groups:
    db: {command: [redis-server, --bind, "{address}", --protected-mode, "no", --appendonly, "yes"], port: 6379}
  client: {http: {add: {request: "POST /{value}"}, read: {request: GET /, value: body}}}
  MORE
workload: {kind: idempotency, rate: 30, concurrency: 2}
duration: 4s
limits: {recovery: 6s, min_ok: 1}
faults: FAULTS"#;
    let values = [("BUG", bug), ("MORE", more), ("FAULTS", faults), ("PROGRAMS", programs.to_str().unwrap())];
    here.write("case.yaml", &values.iter().fold(scenario.to_owned(), |text, (name, value)| text.replace(name, value)));
    here
}

#[track_caller]
fn run(here: &Workspace, backend: &str, code: i32) -> Value {
    here.text(&format!("run case.yaml --seed 1 --no-report --backend {backend}"), code);
    stored_results(&here.latest("case"))
}

fn metric(here: &Workspace, name: &str) -> f64 {
    stored_history(&here.latest("case")).iter().filter_map(|event| event["measured"][name].as_f64()).sum()
}

#[requires("x86_64", "userns", "ptrace", "/usr/bin/python3", "redis-server")]
#[test]
fn a_request_takes_effect_although_its_reply_is_lost() {
    let _machine = share_machine();
    for (backend, server) in BACKENDS.into_iter().flat_map(|backend| [(backend, "db"), (backend, "n1")]) {
        let faults = format!("[{{at: 200ms, duration: 3s, lost-reply: {{hosts: {server}, share: 50%}}}}]");
        let results = run(&service("repeats", "", &faults), &format!("{backend} --set workload.repeats=0"), 1);
        assert_eq!(results["violations"][0]["signature"], "duplicated");
        let here = service("none", "", &faults);
        run(&here, backend, 0);
        assert!(metric(&here, "replies_lost") > 0.0);
    }
}

#[requires("x86_64", "userns", "ptrace", "/usr/bin/python3", "redis-server")]
#[test]
fn a_pool_needs_timeouts_and_fresh_lookups_to_follow_its_database() {
    let _machine = share_machine();
    for backend in BACKENDS {
        for (bug, dns, fault, code) in [
            ("none", "dns: {ttl: 1s}", "failover: all", 0),
            ("hangs", "dns: {ttl: 1s}", "failover: db", 2),
            // The old process closes its connections, or the new one resets them.
            ("hangs", "dns: {ttl: 1s}", "new-address: db", 0),
            ("hangs", "", "failover: db", 0),
            ("caches", "dns: {ttl: 1s}", "new-address: db", 2),
        ] {
            let results = run(&service(bug, dns, &format!("[{{at: 2s, duration: 300ms, {fault}}}]")), backend, code);
            assert_eq!(results["class"] == "unavailable", code == 2, "{backend}: {bug}, {fault}");
        }
    }
}

#[requires("x86_64", "userns", "ptrace", "/usr/bin/python3", "redis-server")]
#[test]
fn the_c_library_sees_each_failure_and_an_old_address_until_it_expires() {
    let _machine = share_machine();
    let more = "dns: {ttl: 15s}
  environment: {RES_OPTIONS: 'timeout:1 attempts:1'}
  sidecars: {lookups: {command: [/usr/bin/python3, '{here}/lookups.py', DB1]}}";
    let faults =
        "[{at: 1s, duration: 1s, dns-failure: n1}, {at: 2500ms, duration: 1s, dns-failure: {hosts: n1, how: nxdomain}},
        {at: 4s, duration: 1s, dns-failure: {hosts: n1, how: timeout}}, {at: 5s, duration: 100ms, new-address: db}]";
    for backend in BACKENDS {
        let here = service("none", more, faults);
        // The time to live is no outage, although it outlasts `limits.recovery`.
        run(&here, &format!("{backend} --duration 6s --set target.settle=1s"), 0);
        let log = here.read("duress-runs/case/latest/nodes/n1/lookups.log");
        let (answers, times): (Vec<&str>, Vec<&str>) = log.lines().filter_map(|line| line.split_once(' ')).unzip();
        let changes: Vec<&str> = answers.into_iter().filter(|answer| *answer != "10.86.0.2").collect();
        let mut rest = changes.iter();
        assert!(["again", "no-name", "timeout", "10.86.1.2"].iter().all(|one| rest.any(|seen| seen == one)), "{log}");
        let [first, last] = [times[0], times[times.len() - 1]].map(|time| time.parse::<f64>().unwrap());
        assert!(last - first > 12.0, "{log}");
    }
}

#[requires("userns", "/usr/bin/python3", "redis-server", "dig")]
#[test]
fn dig_reads_the_records() {
    let _machine = share_machine();
    let more = "dns: {ttl: 30s}
  prepare: [{run: [sh, -c, 'dig @127.0.0.1 db1 -x 10.86.0.2 db1 AAAA nobody']}]";
    let here = service("none", more, "none");
    run(&here, "local", 0);
    let log = here.read("duress-runs/case/latest/nodes/n1/log").split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["db1. 30 IN A 10.86.0.2", "2.0.86.10.in-addr.arpa. 0 IN PTR db1.", "status: NXDOMAIN"] {
        assert!(log.contains(part), "{part} is missing from {log}");
    }
    assert!(log.matches("status: NOERROR").count() == 3 && !log.contains("WARNING"), "{log}");
}

#[requires("userns", "/usr/bin/python3", "redis-server")]
#[test]
fn a_fault_without_its_injector_or_without_requests_is_not_verified() {
    let _machine = share_machine();
    let faults = "[{at: 0s, duration: 1s, lost-reply: {hosts: db, share: 1}}, {at: 1s, duration: 1s, dns-failure: n1},
        {at: 2s, duration: 1s, failover: db}]";
    let here = service("none", "dns: {ttl: 1s}", faults);
    let mut command = here.command("run case.yaml --no-report");
    command.env("DURESS_TEST_SABOTAGE", "lost-reply,dns-failure,failover");
    assert_eq!(finish(command).status.code(), Some(2));
    let history = stored_history(&here.latest("case"));
    let starts = history.iter().filter(|event| event["stage"] == "start").filter_map(|event| event["proven"].as_bool());
    assert_eq!(starts.collect::<Vec<_>>(), [false; 3]);

    let here = service("none", "dns: {ttl: 1s}", "[{at: 1s, duration: 1s, dns-failure: db}]");
    run(&here, "local", 2);
    assert_eq!(metric(&here, "idle"), 1.0);
}

#[requires("userns", "/usr/bin/python3", "redis-server")]
#[test]
fn a_wrong_port_is_named_before_the_start_times_out() {
    let output = service("none", "ready: {tcp: 8001, within: 12s}", "none").text("run case.yaml", 254);
    assert!(output.contains("WARN n1 is not ready: no response from 10.86.0.1:8001; the node listens on"), "{output}");
}

#[requires("x86_64", "userns", "ptrace", "/usr/bin/python3", "redis-server")]
#[test]
fn a_service_that_cannot_look_up_its_database_at_its_start_is_restarted() {
    let faults = "[{at: 1s, duration: 1s, dns-failure: n1}, {at: 1100ms, duration: 100ms, kill: n1}]";
    let here = service("caches", "dns: {ttl: 1s}", faults);
    run(&here, "sim", 0);
    assert!(here.read("duress-runs/case/latest/nodes/n1/log").contains("socket.gaierror"));
}

#[test]
fn faults_of_names_need_dns() {
    for kind in ["dns-failure", "new-address"] {
        assert!(service("none", "", kind).text("run case.yaml", 255).contains("add `dns: {ttl: 5s}`"));
    }
}

#[requires("x86_64", "userns", "ptrace", "/usr/bin/python3", "redis-server")]
#[test]
fn an_action_keeps_the_name_of_a_later_kind_of_fault() {
    let here = service("none", "actions: {failover: {run: ['true']}}", "[failover]");
    run(&here, "sim", 0);
    let history = stored_history(&here.latest("case"));
    assert_eq!(history.iter().find_map(|event| event["kind"].as_str()), Some("action"));
}

#[requires("x86_64", "userns", "ptrace", "/usr/bin/python3", "redis-server")]
#[test]
fn a_default_hunt_moves_the_database_and_replays_the_outage() {
    let here = service("caches", "dns: {ttl: 1s}", "[kill, partition]");
    let hunt = "hunt case.yaml --backend sim --seed 1 --jobs 1 --shrink 0s";
    here.text(&format!("{hunt} --runs 4 --also none"), 0);
    let found = here.json(&format!("{hunt} --runs 40"), 1);
    here.text(&format!("replay {} --allow-programs", found["findings"][0]["repro"].as_str().unwrap()), 1);
}

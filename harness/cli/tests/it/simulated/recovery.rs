//! The end of a run: the closing self-test, backlogs, and the findings that they give.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::misbehaving::{Behaviour, check_behaviour, check_draws};
use crate::support::{Workspace, report, stored_history, stored_results};

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_misbehaving_server_gets_the_verdict_of_its_behaviour() {
    check_draws("sim", 0..40);
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn final_operations_wait_for_a_late_recovery() {
    for (workload, operation) in [("consensus", "propose"), ("kafka", "poll"), ("watch", "write")] {
        check_behaviour(workload, Behaviour::RecoverLate, operation);
    }
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn losing_every_update_is_one_finding_whatever_the_checkers() {
    check_behaviour("broadcast", Behaviour::Lose, "add");
    check_behaviour("at-most-once", Behaviour::Lose, "add");
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn an_update_must_work_through_as_many_nodes_as_before() {
    check_behaviour("set", Behaviour::RefusePartly, "add");
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_run_waits_out_redeliveries_and_leases() {
    check_behaviour("job-queue", Behaviour::DeliverLate, "add");
    check_behaviour("at-most-once", Behaviour::RepeatLate, "add");
    check_behaviour("lease", Behaviour::NeverExpire, "grant");
}

/// When it cannot connect, the driver writes to a descriptor 3 that it has not opened.
#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_command_cannot_write_to_the_control_channel() {
    check_behaviour("commands", Behaviour::Healthy, "generate");
}

const RUN: &str = "run case.yaml --backend sim --seed 1 --no-report";
const HUNT: &str = "hunt case.yaml --backend sim --seed 1 --runs 1 --jobs 1 --shrink 0s --confirm 1 --no-report";

fn workspace(scenario: &str) -> Workspace {
    let here = Workspace::new();
    here.write("case.yaml", scenario);
    here
}

/// The property and the signature of each finding or consequence.
fn names(findings: &Value) -> Vec<String> {
    let name = |one: &Value| format!("{} ({})", one["property"].as_str().unwrap(), one["signature"].as_str().unwrap());
    findings.as_array().unwrap().iter().map(name).collect()
}

/// After its restart, this Redis exceeds its memory limit.
const FULL: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [sh, -c, '[ -e started ] && limit=1; touch started; exec redis-server "$@" --maxmemory $((limit))',
    redis, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
  port: 6379
  client: {redis: {add: "SADD all {value}", read: SMEMBERS all}}
workload: {kind: broadcast, concurrency: 2, rate: 30}
duration: 4s
limits: {recovery: 1s}
faults: [{at: 1s, duration: 100ms, kill: n1}]
"#;

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn reads_that_succeed_do_not_hide_writes_that_fail() {
    let here = workspace(FULL);
    here.text(RUN, 2);
    let results = stored_results(&here.latest("case"));
    assert!(report(&results, "stats")["metrics"]["add_longest_outage_ms"].as_f64() > Some(2_000.0), "{results:#}");
    assert!(results["caveats"].to_string().contains("No `add` succeeded for"), "{results:#}");
    let hunt = here.json(HUNT, 1);
    assert_eq!(names(&hunt["findings"]), ["unavailable (updates fail)"]);
    here.text(&format!("replay {} --allow-programs", hunt["findings"][0]["repro"].as_str().unwrap()), 1);
}

/// These keys have no time to live.
const ENDLESS_LEASE: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --protected-mode, "no", --hz, "1"]
  port: 6379
  client: {redis: {lease/grant: "SET {key} {lease-ms}", lease/renew: "EXISTS {key}", read: "GET {key}"}}
workload: {kind: lease, concurrency: 1}
duration: 8s
faults: [{at: 1s, duration: 5s, clock-jump: {hosts: n1, by: JUMP}}]
"#;

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn only_a_large_clock_fault_explains_a_key_that_stays() {
    for (jump, verdict) in [("2s", "invalid"), ("1h", "unknown")] {
        let here = workspace(&ENDLESS_LEASE.replace("JUMP", jump));
        here.text(RUN, if verdict == "invalid" { 1 } else { 2 });
        assert_eq!(report(&stored_results(&here.latest("case")), "lease")["verdict"], verdict);
    }
}

const LOCK: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --protected-mode, "no"]
  port: 6379
  client:
    redis:
      acquire: SET {key} {token} NX PX {lease-ms}
      renew: EVAL "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end return redis.call('pexpire', KEYS[1], ARGV[2])" 1 {key} {token} {lease-ms}
      release: EVAL "if redis.call(\"get\", KEYS[1]) ~= ARGV[1] then return 0 end return redis.call('del', KEYS[1])" 1 {key} {token}
workload: {kind: lock, concurrency: 2, fencing: false, hold: 300ms, work: 100ms}
duration: 3s
limits: {recovery: 1s}
faults: [{at: 1s, duration: 200ms, kill: holder}]
"#;

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_lock_without_tokens_must_outlive_its_holder() {
    let here = workspace(LOCK);
    here.text(RUN, 0);
    assert!(stored_history(&here.latest("case")).iter().any(|event| event["error"] == "client-killed"));
    assert!(here.text(&format!("{RUN} --set workload.fencing=true"), 255).contains("workload.fencing: false"));
    let hunt = workspace(&LOCK.replace("NX PX {lease-ms}", "NX")).json(HUNT, 1);
    assert_eq!(names(&hunt["findings"]), ["unavailable (a lock is never granted)"]);
    // Redis forgets the lock, and grants it again.
    let here = workspace(&LOCK.replace("200ms, kill: holder", "1ms, kill: n1").replace("hold: 300ms", "lease: 4s"));
    here.text(RUN, 1);
    assert_eq!(stored_results(&here.latest("case"))["violations"][0]["signature"], "two-holders");
}

#[test]
fn the_bundled_locks_survive_a_killed_holder_and_a_long_run() {
    let here =
        workspace("target: paxos\nworkload: lock\nduration: 4s\nfaults: [{at: 1s, duration: 200ms, kill: holder}]");
    here.text(RUN, 0);
    assert!(stored_history(&here.latest("case")).iter().any(|event| event["error"] == "client-killed"));
    here.text(
        "run --target paxos --workload lock --nodes 3 --concurrency 2 --duration 1h --backend sim --no-report --seed 1",
        0,
    );
}

/// The second write is never acknowledged. It is read, and the power loss then undoes it.
const EARLY_READ: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
  port: 6379
  client: {redis: {write: "SET {key} {value}", read: "GET {key}"}}
duration: 4s
limits: {min_ok: 1}
steps:
  - {at: 0s, load: stop}
  - {at: 200ms, put: price, value: 10}
  - {at: 1s, put: price, value: 20}
  - {at: 2500ms, get: price}
faults:
  - {at: 900ms, duration: 700ms, slow-disk: {hosts: n1, by: 400ms}}
  - {at: 1600ms, duration: 100ms, kill: n1}
  - {at: 3s, duration: 100ms, power-loss: n1}
known_findings: [{property: linearizable, signature: undone, reason: by design}]
"#;

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_known_anomaly_does_not_hide_the_loss_of_acknowledged_writes() {
    assert_eq!(workspace(EARLY_READ).json(HUNT, 0)["known_findings"][0]["runs"], 1);
    let hunt = workspace(&EARLY_READ.replace("always", "'no'")).json(HUNT, 1);
    assert_eq!(names(&hunt["findings"]), ["linearizable (lost)"]);
}

#[test]
fn known_findings_without_a_signature_or_a_checker_get_a_warning() {
    let here = workspace(
        "target: paxos
duration: 2s
known_findings: [{property: linearizable, reason: a}, {property: linear, reason: b}]",
    );
    let output = here.text("hunt case.yaml --seed 1 --runs 2 --no-report", 0).replace("\n ", "");
    assert!(output.contains("`linearizable` has no `signature`") && output.contains("is called `linear`"), "{output}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server", "python3")]
#[test]
fn a_crash_loop_is_one_finding_with_its_consequences() {
    let scenario = FULL.replace("limit=1;", r#"exec python3 -Sc "assert 0";"#);
    let hunt = workspace(&scenario).json(HUNT, 1);
    let [finding] = &hunt["findings"].as_array().unwrap()[..] else { panic!("{hunt:#}") };
    let consequences: Vec<&Value> =
        finding["consequences"].as_array().unwrap().iter().map(|one| &one["property"]).collect();
    assert_eq!(consequences, ["node-ends", "unavailable"]);
    for (known, findings) in [(finding, 0), (&finding["consequences"][0], 1)] {
        let entry = format!("{{property: {}, signature: {}, reason: open}}", known["property"], known["signature"]);
        let (_, hunt) = workspace(&format!("{scenario}known_findings: [{entry}]")).run(&format!("{HUNT} --json"));
        assert_eq!((names(&hunt["findings"]).len(), &hunt["known_findings"][0]["runs"]), (findings, &1.into()));
    }
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_fault_that_was_never_injected_is_not_active() {
    let scenario = r#"
target: {kind: exec, nodes: 1, command: [redis-server, --protected-mode, "no"], port: 6379,
         client: {redis: {write: "SET {key} {value}", read: "GET {key}"}}}
workload: {kind: register, concurrency: 2, rate: 20}
duration: 2s
steps: [{at: 1s, load: stop}]
faults: [{at: 1500ms, duration: 100ms, kill: n1}, {when: {logs: never}, duration: 100ms, pause: n1}]
"#;
    let here = workspace(scenario);
    here.text(RUN, 1);
    let explanation = report(&stored_results(&here.latest("case")), "linearizable")["explanation"].to_string();
    assert!(explanation.contains("Active faults: kill") && !explanation.contains("pause"), "{explanation}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_waiting_kill_does_not_speed_a_crash_loop_up() {
    let scenario = FULL.replace("limit=1;", "echo broken && kill -ABRT $$;");
    let second = "name: first, kill: n1}, {when: {starts: [first]}, after: 3ms, duration: 80ms, kill: one}";
    let here = workspace(&scenario.replace("kill: n1}", second));
    here.text(RUN, 1);
    let starts = here.read("duress-runs/case/latest/nodes/n1/log").matches("broken").count();
    assert!((2..60).contains(&starts), "{starts}");
}

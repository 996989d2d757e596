//! `run`, `hunt`, `validate`, a suite entry and a merge of shards must never contradict each other.

use duress_core::seed::Seed;

use crate::support::Workspace;

const ENTRY_POINTS: [&str; 5] = ["run", "hunt", "validate", "suite", "merge"];

/// The exit code of each entry point for one scenario and seed, in the simulator.
fn exit_codes(scenario: &str, seed: u64, validate: &str) -> [i32; 5] {
    let workspace = Workspace::new();
    workspace.write("t.yaml", &format!("{scenario}\nseed: {seed}\n"));
    workspace.write("suite.yaml", "runs: [{name: t, scenario: t.yaml, backend: sim, hunt: 1ms}]");
    let code = |line: &str| workspace.run(&format!("{line} --no-report --json")).0;
    let hunt = "hunt t.yaml --backend sim --runs 2 --jobs 1 --shrink 0s";
    for shard in ["1/2", "2/2"] {
        code(&format!("{hunt} --shard {shard} --shard-dir shards"));
    }
    let validate = format!("validate t.yaml {validate}");
    ["run t.yaml --backend sim", hunt, &validate, "suite suite.yaml --jobs 1", "merge shards"].map(code)
}

/// A small scenario. Some have a stale read, an impossible limit, or a fault or a step that never runs.
fn generate(seed: Seed) -> String {
    let pick = |key, options: &[&'static str]| *seed.decide(&[key]).pick(options).unwrap();
    let target = pick(0, &["paxos", "paxos", "primary-backup", "quorum", "quorum, read_quorum: 1, write_quorum: 1"]);
    let faults = pick(
        1,
        &[
            "none",
            "{kinds: [partition], interval: 600ms, duration: 300ms}",
            "{kinds: [kill, pause], interval: 600ms, duration: 200ms}",
            "[{at: 500ms, duration: 300ms, kill: n1}]",
            "[{when: {operations: 100000}, duration: 300ms, kill: n1}]",
        ],
    );
    let limits = pick(2, &["{}", "{}", "{}", "{max_latency: 1ms}", "{min_ok: 100000}", "{min_available: 10}"]);
    format!(
        "target: {{kind: {target}, nodes: 3}}\nworkload: {{kind: register, rate: 50}}\nduration: 2s\nfaults: {faults}\nlimits: {limits}"
    )
}

/// Every other entry point includes the run of the first seed, so none may be valid unless that run is.
#[test]
fn no_entry_point_is_more_lenient_than_a_run() {
    let mut seen = [0; 3];
    for seed in 1..=12 {
        let scenario = generate(Seed(seed));
        let [run, others @ ..] = exit_codes(&scenario, seed, "--workload register --time-limit 1ms");
        seen[run as usize] += 1;
        for (name, code) in ENTRY_POINTS[1..].iter().zip(others) {
            // A further run may find a violation, and a suite fails whenever an entry is not valid.
            let agrees = code == run || (code == 1 && (run == 2 || scenario.contains("read_quorum: 1")));
            assert!(agrees, "run exits with {run}, but {name} with {code}, for seed {seed} of:\n{scenario}");
        }
        assert_eq!(others[0], others[3], "a hunt and its shards differ, for seed {seed} of:\n{scenario}");
    }
    assert!(seen.iter().all(|count| *count > 0), "valid, invalid and unknown runs: {seen:?}");
}

#[test]
fn no_entry_point_is_valid_if_a_fault_or_a_step_does_nothing() {
    let paxos = "target: {kind: paxos, nodes: 3}\nworkload: {kind: register, rate: 50}\nduration: 2s\n";
    let steps = "steps: [{at: 1100ms, put: x, value: 1}, {at: 1200ms, put: x, value: 2}, {at: 1300ms, get: x}]";
    for (part, expected) in [
        (format!("faults: [{{at: 1s, duration: 50ms, pause: all}}]\n{steps}"), 0),
        (format!("faults: [{{at: 1s, duration: 1s, pause: all}}]\n{steps}"), 2),
        ("faults: [{when: {becomes: leader, nth: 500}, duration: 300ms, kill: all}]".into(), 2),
        ("faults: [{at: 1s, duration: 50ms, pause: all}]\nlimits: {min_ok: 100000}".into(), 2),
    ] {
        let codes = exit_codes(&format!("{paxos}{part}"), 1, "--workload register --time-limit 1ms");
        assert_eq!(codes, [expected; 5], "{ENTRY_POINTS:?}: {part}");
    }
}

#[duress_testkit::requires("x86_64", "userns", "redis-server")]
#[test]
fn no_entry_point_is_valid_if_the_client_updates_nothing() {
    let scenario = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, "{address}", --protected-mode, "no"]
  port: 6379
  client: {redis: {increment: "INCRBYY {key} {value}", read: "GET {key}"}}
workload: {kind: counter, rate: 20, concurrency: 2}
duration: 1s
faults: none"#;
    let codes = exit_codes(scenario, 1, "--backend sim --runs 1");
    assert!(codes.iter().all(|code| [2, 255].contains(code)), "{ENTRY_POINTS:?}: {codes:?}");
    assert_eq!(codes[..2], [2, 2]);
}

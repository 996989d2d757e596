//! Runs of several rounds: their checks between two rounds, and their place in hunts.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, share_machine, stored_history, stored_results};

const RUN: &str = "run case.yaml --backend sim --seed 1 --no-report";
const HUNT: &str = "hunt case.yaml --backend sim --seed 1 --jobs 1 --confirm 0 --no-report";
const REGISTERS: &str = r#"
  client: {redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: {kind: register, concurrency: 2, rate: 30, keys: 2, ops_per_key: 1000}"#;
const SET: &str = r#"
  client: {redis: {add: "SADD all {value}", read: SMEMBERS all}}
workload: {kind: broadcast, concurrency: 2, rate: 30}"#;

/// A durable Redis in rounds of one second. Before each start, `prelude` runs with `$n` as the number of that start.
fn redis(prelude: &str, workload: &str, rounds: usize, faults: &str) -> Workspace {
    let here = Workspace::new();
    let script =
        format!(r#"echo >>starts; n=$(wc -l <starts); {prelude}; exec redis-server "$@" --maxmemory $((limit))"#);
    here.write(
        "case.yaml",
        &format!(
            "target:\n  kind: exec\n  nodes: 1\n  port: 6379\n  \
             command: [sh, -c, '{script}', redis, --protected-mode, 'no', --appendonly, 'yes', --appendfsync, always]\
             {workload}\nduration: {rounds}s\nlimits: {{round: 1s, recovery: 2s}}\nfaults: {faults}\n"
        ),
    );
    here
}

/// A kill late in each round, which only the end of the round heals. The last round has none.
fn kills(rounds: usize) -> String {
    format!("[{{at: 900ms, every: 1s, times: {}, duration: 500ms, kill: n1}}]", rounds - 1)
}

/// The phases of a history, and the starts of its kills.
fn outline(history: &[Value]) -> String {
    let is_kill = |event: &Value| event["kind"] == "kill" && event["stage"] == "start";
    let words = history.iter().filter_map(|event| event["phase"].as_str().or(is_kill(event).then_some("kill")));
    Vec::from_iter(words).join(" ")
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn each_round_has_its_faults_and_its_recovery() {
    let here = redis(":", REGISTERS, 3, &kills(3));
    let _machine = share_machine();
    for backend in ["local", "sim"] {
        here.json(&format!("run case.yaml --seed 1 --no-report --backend {backend}"), 0);
        let history = stored_history(&here.latest("case"));
        assert_eq!(outline(&history), "main kill recovery main kill recovery main recovery final end", "{backend}");
    }
    assert_eq!(here.json("replay duress-runs/case/latest --allow-programs", 0)["same_run"], true);
    here.json("check duress-runs/case/latest", 0);
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_round_does_not_depend_on_later_ones() {
    let history = |rounds: usize| {
        let here = redis(":", REGISTERS, rounds, &kills(rounds));
        here.json(RUN, 0);
        stored_history(&here.latest("case")).split_off(1)
    };
    let short = history(3);
    let long = history(9);
    let third_round = short.iter().rposition(|event| event["phase"] == "main").unwrap();
    assert_eq!(short[..third_round + 20], long[..third_round + 20]);
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_loss_shows_before_the_next_round_overwrites_it_and_ends_the_run() {
    let here = redis("[ $n = 3 ] && rm -r appendonly*", REGISTERS, 5, &kills(5));
    here.json(&format!("{RUN} --set workload.mix.write=1"), 1);
    assert_eq!(stored_results(&here.latest("case"))["violations"][0]["checker"], "linearizable");
    assert_eq!(outline(&stored_history(&here.latest("case"))), "main kill recovery main kill recovery final end");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_known_finding_does_not_end_the_run() {
    let here = redis("[ $n = 2 ] && rm -r appendonly*", REGISTERS, 3, &kills(3));
    here.write("case.yaml", &(here.read("case.yaml") + "known_findings: [{property: linearizable, reason: open}]"));
    here.json(&format!("{RUN} --set workload.mix.write=1"), 1);
    assert_eq!(stored_results(&here.latest("case"))["violations"][0]["checker"], "linearizable");
    assert_eq!(outline(&stored_history(&here.latest("case"))).matches("main").count(), 3);
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_known_finding_does_not_excuse_skipped_rounds() {
    let late = "[ $n = 2 ] && echo panic: runtime error: index out of range && limit=1 && \
                { (sleep 4.5; redis-cli config set maxmemory 0) & }";
    let here = redis(late, SET, 4, &kills(2));
    here.write("case.yaml", &(here.read("case.yaml") + "known_findings: [{property: log-patterns, reason: open}]"));
    here.json(RUN, 1);
    let results = stored_results(&here.latest("case"));
    assert!(results.to_string().contains("ended after round 1 of 4"), "{results:#}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn an_outage_is_found_although_the_next_kill_would_end_it() {
    let here = redis("[ $n = 2 ] && limit=1", SET, 4, &kills(4));
    let hunt = here.json(&format!("{HUNT} --runs 1 --shrink 0s"), 1);
    assert_eq!(hunt["findings"][0]["signature"], "updates fail", "{hunt:#}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_recovery_between_rounds_that_takes_too_long_is_not_valid() {
    let late = "[ $n = 2 ] && limit=1 && { (sleep 4.5; redis-cli config set maxmemory 0) & }";
    let here = redis(late, SET, 4, &kills(2));
    let text = here.text(RUN, 2).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("ended after round 1 of 4, because a kind of operation failed after it"), "{text}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_finding_shrinks_to_the_round_that_it_needs() {
    let pauses = "{at: 200ms, every: 1s, times: 6, duration: 100ms, pause: n1}";
    for (prelude, workload, kills, needed) in [
        // The reads after the fourth round show the loss.
        ("rm -rf appendonly*", REGISTERS, "{at: 3900ms, duration: 500ms, kill: n1}", 1),
        // Only the final reads do.
        ("rm -rf appendonly*", SET, "{at: 2900ms, duration: 500ms, kill: n1}", 1),
        (
            "[ $n = 3 ] && rm -r appendonly*",
            REGISTERS,
            "{at: 900ms, every: 3s, times: 2, duration: 500ms, kill: n1}",
            2,
        ),
    ] {
        let here = redis(prelude, workload, 6, &format!("[{pauses}, {kills}]"));
        let finding = here.json(&format!("{HUNT} --runs 1 --tries 1"), 1)["findings"][0].take();
        let repro = finding["repro"].as_str().unwrap();
        assert_eq!(finding["after"]["faults"], needed, "{}", here.read(repro));
        assert!(!here.read(repro).contains("round:"), "{}", here.read(repro));
        here.json(&format!("replay {repro} --allow-programs"), 1);
    }
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_hunt_gives_an_expensive_start_several_rounds() {
    let busy = "[ $n = 1 ] && { i=0; while [ $((i += 1)) -lt 300000 ]; do :; done; }";
    let here = redis(busy, REGISTERS, 1, "{kinds: [kill], interval: 500ms, duration: 200ms}");
    // The checklist comes first, and can take 40 s on a busy machine.
    let hunt = format!("{HUNT} --search guided --time-limit 90s --corpus corpus");
    assert!(here.text(&hunt, 0).contains(" rounds, "));
    let files = std::fs::read_dir(here.path("corpus")).unwrap().flatten().map(|entry| entry.path());
    assert!(files.count() > 0);
    assert!(!here.text(&format!("{HUNT} --search guided --time-limit 5m --runs 4"), 0).contains(" rounds, "));
}

#[test]
fn rounds_are_refused_where_they_cannot_work() {
    let here = Workspace::new();
    for (settings, problem) in [
        ("--backend sim", "simulated state machines have one round"),
        ("--workload lock", "a client would keep its lock"),
        ("--set workload.ops=100", "`workload.ops` ends the workload"),
        ("--faults restore", "`restore` takes its copies"),
        ("--duration 1h", "gives 3600 rounds"),
    ] {
        let error = here.text(&format!("run --target paxos --set limits.round=1s {settings}"), 255);
        assert!(error.contains(problem), "{error}");
    }
}

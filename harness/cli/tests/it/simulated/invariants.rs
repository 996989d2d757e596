//! Roles and values from the logs and replies of programs, and the invariants on them.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, assert_verdict, stored_results};

/// Two shell nodes that run `node.sh`, and a client that acknowledges every read.
const SCENARIO: &str = r#"
target:
  kind: exec
  nodes: 2
  command: [sh, '{here}/node.sh', '{name}']
  role: {log: 'became (?<role>\w+) in term (?<term>\d+)'}
  client: {command: [sh, -c, 'while read -r q; do echo "{\"type\": \"ok\", \"value\": null}"; done']}
  observe:
    - {log: 'applied (?<index>\d+) digest (?<digest>\w+)'}
    - {command: [echo, '{"commit": 3, "applied": 2}'], values: {commit: /commit, applied: /applied}, interval: 1s}
  invariants:
    same-commands: {agree: digest, at: index}
    applies-committed: {holds: applied <= commit}
workload: {kind: register, rate: 20, mix: {read: 1}}
duration: 1s
faults: none
seed: 1
"#;

fn cluster(script: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write("shell.yaml", SCENARIO);
    workspace.write("node.sh", &format!("{script}\nexec sleep 1000\n"));
    workspace
}

/// The checker and the signature of each violation in the latest run.
fn violations(workspace: &Workspace) -> Vec<String> {
    let results = stored_results(&workspace.latest("shell"));
    let name = |violation: &Value| format!("{}:{}", violation["checker"], violation["signature"]).replace('"', "");
    results["violations"].as_array().unwrap().iter().map(name).collect()
}

#[requires("userns")]
#[test]
fn every_line_counts_even_if_it_triggers_a_kill() {
    let workspace = cluster(
        r"
        [ -e started ] && exec sleep 1000
        touch started
        printf 'became leader in term 7\nbecame follower in term 7\napplied 1 digest a\n'
        sleep 0.5
        [ $1 = n1 ] && printf 'last words\nbecame follower in term 6\napplied 1 digest b\napplied 1 digest c'",
    );
    workspace.write(
        "shell.yaml",
        &SCENARIO.replace("none", "[{when: {node: n1, logs: last words}, duration: 100ms, kill: n1}]"),
    );
    let run = || workspace.json("run shell.yaml --backend sim", 1)["simulation"]["trace_hash"].clone();
    assert_eq!(run(), run());
    assert_eq!(violations(&workspace), ["split-brain:two-leaders", "invariant:same-commands", "terms:"]);
    let text = workspace.json(&format!("check {}", workspace.latest("shell").display()), 1).to_string();
    assert!(text.contains("(incarnation 1, log): applied 1 digest b"), "{text}");
}

#[requires("userns")]
#[test]
fn an_invariant_needs_input_in_each_run_but_only_once_in_a_hunt() {
    let workspace = cluster("");
    workspace.text("run shell.yaml --backend sim", 2);
    let results = stored_results(&workspace.latest("shell"));
    assert_eq!(results["unmet"].as_array().unwrap().len(), 1, "{results:#}");
    assert_eq!(results["unmet"][0]["obligation"]["name"], "same-commands");
    let hunt = "hunt shell.yaml --backend sim --runs 2 --jobs 1";
    let text = workspace.text(hunt, 2);
    assert!(text.contains("UNKNOWN: the invariant same-commands had no input"), "{text}");

    let workspace = cluster("echo applied 1 digest a");
    workspace.json("run shell.yaml --backend sim", 0);
    assert_verdict(&stored_results(&workspace.latest("shell")), "invariant", "valid");
}

#[requires("userns")]
#[test]
fn a_node_that_returns_from_its_removal_has_forgotten_its_term() {
    let workspace = cluster(
        r"
        [ $1 = n1 ] && echo became leader in term 7 || echo became follower in term ${FIRST_TERM:-7}
        echo applied 1 digest a",
    );
    let membership = "nodes: 2\n  membership: {remove: ['true'], environment: {FIRST_TERM: '1'}}";
    let scenario = SCENARIO
        .replace("nodes: 2", membership)
        .replace("duration: 1s", "duration: 4s")
        .replace("none", "[{at: 1500ms, duration: 500ms, remove-node: n2}]");
    workspace.write("shell.yaml", &scenario);
    workspace.json("run shell.yaml --backend sim", 0);
    let history = std::fs::read_to_string(workspace.latest("shell").join("history.jsonl")).unwrap();
    assert!(history.contains("became follower in term 1"), "{history}");
}

#[test]
fn mistakes_are_located() {
    let workspace = cluster("");
    for (right, wrong, expected) in [
        ("at: index", "at: [index, idx]", ["shell.yaml:12:", "no value is named \"idx\""]),
        ("at: index", "at: commit", ["shell.yaml:12:", "no record has all of digest, commit"]),
        ("at: index", "by: index", ["shell.yaml:12:", "`agree` has no `by`"]),
        ("applied <= commit", "applied =< commit", ["shell.yaml:13:", "expected one comparison"]),
        (r"(?<index>\d+) digest (?<digest>\w+)", r"(\d+)", ["shell.yaml:9:", "has no named group"]),
        ("/applied", "applied", ["shell.yaml:10:", "expected a JSON pointer"]),
    ] {
        workspace.write("shell.yaml", &SCENARIO.replace(right, wrong));
        let text = workspace.text("schedule shell.yaml", 255);
        assert!(expected.iter().all(|part| text.contains(part)), "{text}");
    }
}

/// Two shell nodes whose status is a file, and a kill of n2. `$n` in the script counts the node's starts.
fn polled(script: &str, rule: &str) -> Workspace {
    let workspace = Workspace::new();
    let (head, _) = SCENARIO.split_once("  observe:").unwrap();
    let rest = format!(
        r"  observe:
    - {{command: [cat, '{{data}}/status'], values: {{commit: /commit}}, interval: 10s}}
    - {{log: 'commit (?<commit>[\d.]+)'}}
  invariants: {{rule: {rule}}}
workload: {{kind: register, rate: 20, mix: {{read: 1}}}}
duration: 2s
faults: [{{at: 1s, duration: 200ms, kill: n2}}]
seed: 1
"
    );
    workspace.write("shell.yaml", &format!("{head}  ready: {{log: listening}}\n{rest}"));
    let prelude = "echo >>starts; n=$(wc -l <starts); status() { echo \"{\\\"commit\\\": $1}\" >status; }";
    workspace.write("node.sh", &format!("{prelude}\n{script}\nexec sleep 1000\n"));
    workspace
}

#[requires("userns")]
#[test]
fn every_node_owes_evidence_after_its_last_restart() {
    const MONOTONIC: &str = "{never_decreases: commit}";
    let cases = [
        // The interval is longer than the run, so only the poll at the end gives a second value.
        (
            "status 5; echo listening",
            "{never_decreases: commit, per: incarnation}",
            "valid",
            "`observe.1` gave no record",
        ),
        ("status 5; [ $n = 2 ] && rm status; echo listening", MONOTONIC, "unknown", "no reply from n2 at the end"),
        ("[ $1 = n1 ] && status 5; echo listening", MONOTONIC, "unknown", "no reply from n2."),
        ("status 5; echo listening; sleep 0.5; rm status", "{one_node_per: commit}", "invalid", "both reported"),
        ("echo {} >status; echo commit 1; echo commit 2; echo listening", MONOTONIC, "unknown", "`observe.0` gave no"),
        (
            "status 5; echo listening; sleep 0.1; echo commit $((2 - n)); echo commit 1",
            MONOTONIC,
            "unknown",
            "became ready",
        ),
        ("status 5; echo commit 0; echo commit 1; echo listening", MONOTONIC, "valid", "holds in"),
        ("status 0.9; echo listening", "{holds: commit < 0.25}", "invalid", "commit 0.9"),
        ("status 0.1; echo commit 0.9; echo listening", "{holds: commit < 0.25}", "unknown", "not for decimal"),
        ("[ $1 = n1 ] && status 5 || status 5.0; echo listening", "{agree: commit}", "valid", "holds in"),
        (
            "status 10000000000000000000000${1#n}; echo listening",
            "{agree: commit}",
            "invalid",
            "0000000000000000000002",
        ),
    ];
    for (script, rule, verdict, expected) in cases {
        let workspace = polled(script, rule);
        let code = ["valid", "invalid", "unknown"].iter().position(|known| *known == verdict).unwrap();
        let results = workspace.json("run shell.yaml --backend sim", code as i32);
        assert_verdict(&results["results"], "invariant", verdict);
        assert!(results.to_string().contains(expected), "{script}: {results:#}");
    }
}

#[requires("userns")]
#[test]
fn a_hunt_needs_the_polls_in_every_run() {
    let workspace = polled("status 5; [ $n -gt 1 ] && rm status; echo listening", "{never_decreases: commit}");
    let text = workspace.text("hunt shell.yaml --backend sim --runs 2 --jobs 1", 2);
    assert!(text.contains("UNKNOWN: no run was conclusive. The invariant rule lacks evidence"), "{text}");
}

//! Ordinary applications: the self-test, replies as services send them, jobs, and the order of starts.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, report, root, stored_history, stored_results};

const RUN: &str = "run case.yaml --backend sim --seed 1 --no-report";
const ADD: &str = r#"add: {request: POST /jobs, body: '{"id": {value}}'}"#;
const READ: &str = "read: {request: GET /jobs, value: /jobs/*/id}";
const PENDING: &str = "job-queue/pending: {request: GET /pending, value: body}";

/// Writes a scenario for `tests/programs/application.py`.
fn service(mode: &str, operations: &str, workload: &str) -> Workspace {
    let here = Workspace::new();
    let program = root().join("harness/cli/tests/programs/application.py");
    let scenario = format!(
        "target: {{kind: exec, nodes: 1, command: [python3, {program:?}, '{mode}'], port: 8000,
                  client: {{http: {{{operations}}}}}}}
workload: {{rate: 20, concurrency: 2, {workload}}}
duration: 2s
limits: {{recovery: 5s}}
faults: none"
    );
    here.write("case.yaml", &scenario);
    here
}

/// Runs the scenario, and returns its results after verifying that the stored run gets the same verdict.
#[track_caller]
fn results(here: &Workspace, code: i32) -> Value {
    here.text(RUN, code);
    here.text("check duress-runs/case/latest --no-report", code);
    stored_results(&here.latest("case"))
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_mistake_in_a_request_is_shown_with_its_reply_and_a_fix() {
    for (kind, right, wrong, expected) in [
        ("set", "GET /jobs", "GET /job", ["request: GET /job", "reply: 404", "the read selects"]),
        ("set", "/jobs/*/id", "/jobs/0/id", ["did not show", "-> ok [0]", "everything that it stores"]),
        ("set", "*/id", "*/serial", ["returned 100, which no `add` has sent", "\"serial\": 100", "the read selects"]),
        ("set", "/jobs/*/id", "/jobs", ["no `read` succeeded", "a list of integers", "Select only the numbers"]),
        ("job-queue", "POST /jobs", "POST /job", ["no `add` succeeded", "request: POST /job {", "Check the path"]),
        ("job-queue", "\"id\"", "\"job\"", ["no `add` succeeded", "id is required", "Check `body`"]),
        ("job-queue", "value: body", "value: /jobs", ["no `pending` succeeded", "nothing at /jobs", "a JSON pointer"]),
    ] {
        let operations = [ADD, READ, PENDING].join(", ").replacen(right, wrong, 1);
        let output = service("", &operations, &format!("kind: {kind}")).text(RUN, 255);
        for part in expected {
            assert!(output.contains(part), "{part:?} is missing from:\n{output}");
        }
    }
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn all_pages_are_read_and_one_page_proves_no_loss() {
    for (read, code) in [
        ("/linked, value: body", 0),
        ("/paged, value: /results, pages: {next: /next}", 0),
        ("/paged, value: /results, pages: {next: /cursor, cursor: start}", 0),
        ("/plain, value: body, pages: {offset: start}", 0),
        ("/plain, value: body, pages: {number: page}", 0),
        ("/paged, value: /results", 2),
        ("/circular, value: /results, pages: {next: /next}", 2),
        ("/plain, value: body, pages: {offset: skip}", 255),
    ] {
        let here =
            service("", &format!("{ADD}, read: {{request: GET {read}}}"), "kind: job-queue, guarantee: exactly-once");
        let output = here.text(RUN, code);
        assert_eq!(output.contains("pages"), code != 0, "{output}");
        assert!(!output.contains("target unavailable"), "{output}");
    }
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn each_page_has_its_own_timeout() {
    let here = service("slow-pages", &format!("{ADD}, read: {{request: GET /linked, value: body}}"), "kind: job-queue");
    here.text(&format!("{RUN} --set target.client.timeout=600ms --duration 6s"), 0);
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn an_operation_uses_the_values_of_its_earlier_replies() {
    let add = r#"add: {request: "POST /drafts/{draft}/confirm", before: [
        {request: POST /login, save: {bearer: /token}},
        {request: POST /drafts, headers: {Authorization: "Bearer {bearer}"}, body: '{"id": {value}}', save: {draft: /id}}]}"#;
    results(&service("", &format!("{add}, {READ}"), "kind: set"), 0);

    let register = r#"read: {request: "GET /documents/{key}", value: /value},
        write: {request: "POST /documents/{key}", body: '{"value": {value}}'},
        cas: {before: [{request: "GET /documents/{key}", save: {etag: ETag}, require: {/value: "{from}"}}],
              request: "POST /documents/{key}", headers: {If-Match: "{etag}"}, body: '{"value": {to}}', fails: [412]}"#;
    let here = service("", register, "kind: register, keys: 1");
    results(&here, 0);
    let history = stored_history(&here.latest("case"));
    let outcomes = || history.iter().filter(|event| event["f"] == "cas").filter_map(|event| event["outcome"].as_str());
    assert!(outcomes().any(|outcome| outcome == "ok") && outcomes().all(|outcome| outcome != "info"));
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn decimal_balances_are_matched_with_their_accounts() {
    let bank = |accounts: &str| {
        let transfer = "transfer: {request: POST /transfers, body: '{value}'}";
        service("", &format!("{transfer}, read: {{request: GET /accounts, value: /*/balance{accounts}}}"), "kind: bank")
    };
    results(&bank(", accounts: /*/id"), 0);
    assert!(bank("").text(RUN, 255).contains("`accounts` must name each balance"));
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn jobs_are_held_to_their_guarantee() {
    for (mode, options, signature) in [
        ("", "guarantee: exactly-once, ordered: true", None),
        ("drops", "guarantee: at-least-once", Some("lost")),
        ("drops", "guarantee: at-most-once", None),
        ("sticks", "guarantee: at-least-once", Some("stuck")),
        // Only the list of pending jobs shows that the last execution is yet to come.
        ("redelivers", "guarantee: exactly-once", Some("duplicated")),
        ("redelivers", "guarantee: at-least-once", None),
        ("reorders", "ordered: true", Some("out-of-order")),
    ] {
        let here = service(mode, &[ADD, READ, PENDING].join(", "), &format!("kind: job-queue, {options}"));
        let results = results(&here, signature.is_some().into());
        assert_eq!(results["violations"][0]["signature"].as_str(), signature, "{mode}, {options}");
    }
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_request_whose_reply_is_lost_is_repeated() {
    let operations = format!("add: {{request: POST /payments, headers: {{Idempotency-Key: '{{value}}'}}}}, {READ}");
    for (mode, code) in [("", 0), ("forgets", 1)] {
        let results = results(&service(mode, &operations, "kind: idempotency, repeats: 0"), code);
        assert!(report(&results, "idempotency")["metrics"]["resent"].as_f64() > Some(3.0), "{results:#}");
    }
}

#[requires("x86_64", "userns", "ptrace", "python3")]
#[test]
fn a_set_mentions_its_duplicates() {
    let here = service("redelivers", &[ADD, READ].join(", "), "kind: set");
    let output = here.text(&format!("{RUN} --set target.settle=4s"), 0);
    assert!(output.contains("more than once"), "{output}");
}

/// A server that exits unless its database is up and set up.
const ORDERED: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [sh, -c, "redis-cli -h {db1} get schema | grep -q v1 && exec redis-server --protected-mode no"]
  port: 6379
  after: db
  groups:
    db: {command: [sh, -c, "sleep 1; exec redis-server --protected-mode no --appendonly yes"], port: 6379}
  setup: [{on: db, redis: SET schema v1}]
  client: {redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: {kind: register, rate: 20, concurrency: 2, mix: {read: 1}}
duration: 4s
faults: [{at: 1s, duration: 200ms, kill: all}]
"#;

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_node_starts_after_its_prerequisites_and_restarts_when_it_lacks_them() {
    let here = Workspace::new();
    here.write("case.yaml", ORDERED);
    results(&here, 0);
    assert!(stored_history(&here.latest("case")).iter().any(|event| event["what"] == "restarts-after-losing"));
    // The database is healthy, so it explains no exit.
    let exit = "run: {on: n1, command: [redis-cli, -h, '{address}', shutdown]}";
    here.write("case.yaml", &ORDERED.replace("duration: 200ms, kill: all", exit));
    here.text(RUN, 1);
    here.assert_verdict("case", "node-ends", "invalid");
    for (change, message) in [
        ("target.after=[database]", "there is no group or node \"database\""),
        ("target.groups.db.after=nodes", "`after` forms a cycle"),
    ] {
        assert!(here.text(&format!("{RUN} --set {change}"), 255).contains(message), "{change}");
    }
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_read_only_replica_has_recovered_only_beside_a_writable_node() {
    let scenario = r#"
target:
  kind: exec
  nodes: 2
  command: [sh, -c, '[ {name} = n1 ] || f="--replicaof {n1} 6379"; exec redis-server --protected-mode no --repl-diskless-sync-delay 0 $f']
  port: 6379
  client: {redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: {kind: register, rate: 40, concurrency: 2}
checkers: [staleness]
duration: 2s
limits: {recovery: 3s}
faults: none"#;
    let here = Workspace::new();
    here.write("case.yaml", scenario);
    results(&here, 0);
    let demote = "[{at: 1s, run: {on: n1, command: [redis-cli, -h, '{address}', replicaof, '{n2}', '1']}}]";
    here.write("case.yaml", &scenario.replace("none", demote));
    assert_eq!(results(&here, 2)["class"], "unavailable");
}

#[requires("x86_64", "userns", "ptrace", "python3", "redis-server")]
#[test]
fn the_shop_charges_an_order_twice_until_the_fix_of_the_guide() {
    let here = Workspace::new();
    here.text("init app", 0);
    // The second protocol reads the database directly.
    let original = here.read("shop.yaml");
    let scenario = original
        .replace(
            "      read: {request: GET /charges, value: /charges/*/order}",
            "    redis: {read: LRANGE charges 0 -1}",
        )
        .replace("  client:", "  client:\n    servers: {redis: db}")
        .replace(
            original.split_once("faults:").unwrap().1,
            " [{at: 1s, every: 1s, times: 6, duration: 100ms, kill: worker}]",
        );
    here.write("case.yaml", &scenario.replace("kind: job-queue", "kind: job-queue, rate: 40"));
    assert_eq!(results(&here, 1)["violations"][0]["signature"], "duplicated");

    let guide = std::fs::read_to_string(root().join("docs/applications.md")).unwrap();
    let diff = guide.split("```diff\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    let side =
        |other| diff.split_inclusive('\n').filter(|line| !line.starts_with(other)).map(|line| &line[1..]).collect();
    let before: String = side('+');
    let after: String = side('-');
    here.write("shop.py", &here.read("shop.py").replace(&before, &after));
    results(&here, 0);
}

//! Final reads show every acknowledged write under any model, and replies are recorded as they were sent.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, assert_verdict, report, share_machine, stored_history, stored_results};

/// A store in memory. With the argument `lagging`, an update becomes visible 1.5 s after its acknowledgement.
const STORE: &str = r#"
import collections, itertools, json, sys, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

lists, ids = collections.defaultdict(list), itertools.count(2**100)

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        _, key, value = self.path.split("/")
        if sys.argv[2] == "lagging":
            threading.Timer(1.5, lists[key].append, [int(value)]).start()
        else:
            lists[key].append(int(value))
        self.reply(None)

    def do_GET(self):
        items = list(lists[self.path[1:]])
        self.reply({"all": items, "page": items[:3], "sum": sum(items), "last": (items or [None])[-1], "id": next(ids)})

    def reply(self, value):
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        if sys.argv[2] == "paged":
            self.send_header("Link", '</more>; rel="next"')
        self.end_headers()
        self.wfile.write(body)

ThreadingHTTPServer((sys.argv[1], 8000), Handler).serve_forever()
"#;

const REGISTERS: &str = r#"write: {request: "POST /{key}/{value}"}, read: {request: "GET /{key}", value: /last}"#;
const WEAK_REGISTERS: &str = "workload: {kind: register, rate: 40, ops_per_key: 4, mix: {read: 1, write: 3}}";
const KILL: &str = "faults: [{at: 1500ms, duration: 200ms, kill: n1}]";

fn adds(result: &str) -> String {
    format!(r#"add: {{request: "POST /s/{{value}}"}}, read: {{request: GET /s, value: /{result}}}"#)
}

/// Runs a scenario, and returns its results after verifying that the stored run gets the same verdict.
fn run(here: &Workspace, scenario: &str, options: &str) -> Value {
    let _machine = share_machine();
    here.write("case.yaml", scenario);
    let (code, _) = here.run(&format!("run case.yaml --seed 1 {options}"));
    assert_eq!(here.run("check duress-runs/case/latest").0, code);
    stored_results(&here.latest("case"))
}

fn run_store(here: &Workspace, mode: &str, operations: &str, rest: &str) -> Value {
    here.write("store.py", STORE);
    let target = format!(
        "target: {{kind: exec, nodes: 1, command: [python3, '{{here}}/store.py', '{{address}}', {mode}], port: 8000,
          client: {{probe: connect, http: {{{operations}}}}}}}"
    );
    run(here, &format!("{target}\nduration: 2s\nlimits: {{recovery: 5s, min_ok: 1}}\n{rest}"), "")
}

#[requires("userns", "python3")]
#[test]
fn a_weak_model_does_not_excuse_lost_registers_unless_the_scenario_allows_it() {
    let here = Workspace::new();
    let rest = |checkers| format!("{WEAK_REGISTERS}\n{KILL}\ncheckers: {checkers}");
    let results = run_store(&here, "plain", REGISTERS, &rest("[staleness]"));
    assert_verdict(&results, "staleness", "valid");
    assert_verdict(&results, "lost-writes", "invalid");
    assert_eq!(results["violations"][0]["signature"], "lost");
    let allowed = run_store(&here, "plain", REGISTERS, &rest("[staleness, {kind: lost-writes, allow: true}]"));
    assert_eq!(allowed["verdict"], "valid");
}

#[requires("userns", "python3")]
#[test]
fn a_store_that_only_lags_is_valid() {
    let here = Workspace::new();
    let registers = format!("{WEAK_REGISTERS}\ncheckers: [staleness, {{kind: lost-writes, write_order: any}}]");
    for (operations, workload, checker) in [
        (adds("all"), "workload: {kind: set, rate: 40}", "set-replicas"),
        (adds("sum"), "workload: {kind: pn-counter, rate: 40, negative: false}", "pn-counter"),
        (REGISTERS.into(), &registers, "lost-writes"),
    ] {
        assert_verdict(
            &run_store(&here, "lagging", &operations, &format!("{workload}\nfaults: none")),
            checker,
            "valid",
        );
    }
}

#[requires("userns", "python3")]
#[test]
fn one_page_of_a_set_proves_no_loss() {
    let results = run_store(&Workspace::new(), "paged", &adds("page"), "workload: {kind: set, rate: 40}\nfaults: none");
    assert_verdict(&results, "set-replicas", "unknown");
}

#[requires("userns", "python3")]
#[test]
fn ids_of_128_bits_stay_distinct() {
    let here = Workspace::new();
    let generate = "generate: {request: GET /ids, value: /id}";
    let results = run_store(&here, "plain", generate, "workload: {kind: unique-ids, rate: 40}\nfaults: none");
    assert_verdict(&results, "unique-ids", "valid");
    assert!(here.read("duress-runs/case/latest/history.jsonl").contains(&((1u128 << 100) + 9).to_string()));
}

/// PostgreSQL empties an unlogged table after a crash.
const POSTGRES: &str = r#"
target:
  kind: exec
  nodes: 1
  root: false
  prepare:
    - run: [sh, -c, "/usr/lib/postgresql/*/bin/initdb -D db --no-sync -A trust -U me; echo host all all all trust >>db/pg_hba.conf"]
  command: [sh, -c, "exec /usr/lib/postgresql/*/bin/postgres -D db -h {address} -k ''"]
  port: 5432
  ready: {within: 60s}
  setup: [{run: [psql, -h, "{address}", -U, me, postgres, -c, "CREATE KIND TABLE t (key text PRIMARY KEY, value int)"]}]
  client:
    login: user=me dbname=postgres
    postgres:
      begin: BEGIN ISOLATION LEVEL REPEATABLE READ
      read: SELECT value FROM t WHERE key = '{key}'
      write: INSERT INTO t VALUES ('{key}', {value}) ON CONFLICT (key) DO UPDATE SET value = {value}
workload: {kind: rw-register, rate: 40, concurrency: 2, isolation: snapshot-isolation}
duration: 3s
limits: {recovery: 10s}
faults: [{at: 2s, duration: 1s, kill: n1}]
"#;

#[requires("userns", "/usr/lib/postgresql/*/bin/initdb")]
#[test]
fn commits_must_survive_a_crash_under_snapshot_isolation() {
    for (kind, verdict) in [("UNLOGGED", "invalid"), ("", "valid")] {
        let results = run(&Workspace::new(), &POSTGRES.replace("KIND", kind), "");
        assert_verdict(&results, "rw-register", "valid");
        assert_verdict(&results, "lost-writes", verdict);
    }
}

#[test]
fn the_simulator_repeats_the_reads_of_a_stale_replica_without_changing_the_trace_hash() {
    let here = Workspace::new();
    let scenario = |checkers| {
        format!(
            "target: {{kind: quorum, nodes: 3, read_quorum: 1, write_quorum: 1}}
workload: {{kind: register, rate: 100, ops_per_key: 4, mix: {{read: 1, write: 3}}}}
duration: 2s
faults: [{{at: 200ms, duration: 1500ms, wipe: [n1, n2, n3]}}]
checkers: {checkers}"
        )
    };
    let end = |checkers| {
        let results = run(&here, &scenario(checkers), "--backend sim");
        (results, stored_history(&here.latest("case")).len(), here.read("duress-runs/case/latest/trace.json"))
    };
    let (checked, repeated, hash) = end("[staleness]");
    let (allowed, unrepeated, same_hash) = end("[staleness, {kind: lost-writes, allow: true}]");
    assert_eq!(report(&checked, "lost-writes")["verdict"], "invalid");
    assert_eq!(allowed["verdict"], "valid");
    assert!(repeated > unrepeated && !hash.is_empty());
    assert_eq!(hash, same_hash);
}

#[test]
fn the_check_is_unknown_for_a_workload_without_data_beside_one_that_is_checked() {
    let scenario = "target: {kind: paxos, nodes: 3}\nworkload: [{kind: register}, {kind: lock}]\nduration: 2s
checkers: [{kind: session, workload: register}, {kind: lost-writes, workload: lock}]";
    let results = run(&Workspace::new(), scenario, "--backend sim");
    let reports = results["reports"].as_array().unwrap().iter().filter(|one| one["checker"] == "lost-writes");
    let verdicts: Vec<_> = reports.map(|one| &one["verdict"]).collect();
    assert_eq!(verdicts, ["valid", "unknown"], "{results}");
}

#[test]
fn contradictory_options_are_refused() {
    let here = Workspace::new();
    for (checkers, message) in [
        ("{kind: lost-writes, allow: true, write_order: any}", "remove it or `write_order`"),
        ("{kind: lost-writes, allow: true}, {kind: lost-writes, workload: register}", "listed twice"),
    ] {
        here.write("case.yaml", &format!("target: paxos\nworkload: register\ncheckers: [{checkers}]"));
        let output = here.text("run case.yaml --backend sim", 255);
        assert!(output.contains(message), "{output}");
    }
}

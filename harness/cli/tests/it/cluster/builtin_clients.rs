//! The built-in clients read real servers' replies correctly.

use std::path::Path;
use std::process::Output;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{assert_verdict, duress, finish, share_machine};

/// A master on n2, and its sentinel on a node of another group. The server on n1 is unrelated to both.
const SENTINEL: &str = r#"
target:
  kind: exec
  nodes: 2
  command: [redis-server, --bind, "{address}", --protected-mode, "no", --save, ""]
  port: 6379
  groups:
    sentinel:
      nodes: 1
      command: [redis-server, "{files}/sentinel.conf", --sentinel]
      files: {sentinel.conf: "protected-mode no\nsentinel monitor main {n2} 6379 1\n"}
      port: 26379
  final_checks:
    array: {run: {redis: "EVAL 'return {1, ARGV[1]}' 0 'on {name}'", match: '^1\non n[12]$'}, expect: success}
  client:
    sentinel: {master: main, on: [sentinel]}
    redis: {add: "SADD {key} {value}", remove: "SREM {key} {value}", contains: "SISMEMBER {key} {value}"}
workload: {kind: set-removes, rate: 100}
duration: 1s
faults: none
"#;

fn run(folder: &Path, scenario: &str) -> Output {
    let path = folder.join("scenario.yaml");
    std::fs::write(&path, scenario).unwrap();
    let args = ["run", path.to_str().unwrap(), "--seed", "1", "--runs-dir", folder.to_str().unwrap()];
    finish(duress(&args))
}

#[requires("userns", "redis-server")]
#[test]
fn the_history_names_the_master_that_a_sentinel_chose() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let output = run(folder.path(), SENTINEL);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let read = |name: &str| std::fs::read_to_string(folder.path().join("scenario/latest").join(name)).unwrap();
    let results: Value = serde_json::from_str(&read("results.json")).unwrap();
    assert_verdict(&results, "set", "valid");
    assert_verdict(&results, "final-checks", "valid");

    let events: Vec<Value> = read("history.jsonl").lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let acknowledged: Vec<&Value> = events.iter().filter(|event| event["outcome"] == "ok").collect();
    assert!(acknowledged.iter().any(|event| event["f"] == "contains" && event["result"].is_boolean()));
    assert!(acknowledged.iter().all(|event| event["by"] == "n2"), "{acknowledged:?}");
}

#[test]
fn client_options_that_would_be_ignored_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let templates = "{read: 'GET {key}', write: 'SET {key} {value}'}";
    for (client, path) in [
        ("redis: {read: 'GET {key}', wirte: 'SET {key} {value}'}".into(), "client.redis.wirte"),
        ("redis: {read: 'GET {key}', r: 'GET {key}'}".into(), "client.redis.r"),
        ("nats: {read: 'get {key}'}, tls: {verify: false}".into(), "client.tls"),
        ("http: {read: {request: GET /, headers: {X-Key: '{kye}'}}}".into(), "client.http.read.headers"),
        (format!("redis: {templates}, tls: {{name: db.test}}"), "client.tls"),
        (format!("redis: {templates}, tls: {{ca: missing.pem}}"), "client.tls"),
        (format!("redis: {templates}, sentinel: {{master: main, on: [n9]}}"), "client.sentinel.on"),
        (format!("postgres: {templates}, login: sslmode=disable, tls: {{verify: false}}"), "client.login"),
    ] {
        let output =
            run(folder.path(), &format!("target: {{kind: exec, command: [cat], port: 1, client: {{{client}}}}}"));
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(255), "{client}: {error}");
        assert!(error.contains(&format!("target.{path}:")), "{client}: {error}");
    }
}

/// etcd serves clients only over TLS, and its metrics without TLS on another port.
const ETCD_WITH_TLS: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [etcd, "--data-dir={data}", "--listen-client-urls=https://{address}:2379",
    "--advertise-client-urls=https://{address}:2379", "--listen-metrics-urls=http://{address}:2381", --auto-tls]
  port: 2379
  ready: {http: /health}
  setup: [{http: GET /version}]
  client:
    tls: {verify: false}
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}
  final_checks:
    secure: {run: {http: GET /health}, expect: success}
    plain: {run: {http: GET /health, port: 2381}, expect: success}
workload: {kind: register, rate: 100}
duration: 1s
faults: none
"#;

#[requires("userns", "etcd")]
#[test]
fn steps_and_probes_use_tls_on_the_port_of_the_client() {
    let _machine = share_machine();
    let output = run(tempfile::tempdir().unwrap().path(), ETCD_WITH_TLS);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}

#[requires("userns", "redis-server")]
#[test]
fn the_summary_quotes_the_reply_to_an_operation_that_mostly_fails() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let scenario = SENTINEL.replace("SISMEMBER", "NOSUCH").replace("  client:\n", "  client:\n    self_test: false\n");
    let output = run(folder.path(), &scenario);
    let summary = String::from_utf8_lossy(&output.stdout);
    let (_, errors) = summary.split_once("Frequent errors").unwrap_or_else(|| panic!("{output:?}"));
    assert!(errors.contains("`contains` operations") && errors.contains("ERR: unknown command 'NOSUCH'"), "{errors}");
    assert!(!errors.contains("`add` operations"), "{errors}");
}

//! Clock faults reach every process of a host and leave timed waits intact. Each node has its own `/tmp`.

use std::fs;
use std::path::{Path, PathBuf};

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{assert_verdict, duress, finish, share_machine, stored_results};

/// An HTTP register. Every process logs, after each timed wait, by how many hours its wall clock differs
/// from the true time, which it takes from a file's modification time.
const SERVER: &str = r#"
import http.server, os, sys, threading, time
def beat(name):
    while True:
        with open(name + ".beats", "a") as log:
            os.utime(log.name)
            print(round((time.time() - os.stat(log.name).st_mtime) / 3600), file=log)
        time.sleep(0.03)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        values[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()
    def do_GET(self):
        self.send_response(200 if self.path in values else 404)
        self.end_headers()
        self.wfile.write(values.get(self.path, b""))
values = {}
if sys.argv[1] == "sidecar":
    beat("sidecar")
if os.fork() == 0:
    os.setsid()
    os._exit(0) if os.fork() else beat("daemon")
threading.Thread(target=beat, args=["main"]).start()
while not all(os.path.exists(name + ".beats") for name in ["main", "daemon", "sidecar"]):
    time.sleep(0.01)
http.server.HTTPServer((sys.argv[1], 8000), Handler).serve_forever()
"#;

const TARGET: &str = r#"
workload: {kind: register, rate: 20, concurrency: 1}
target:
  kind: exec
  nodes: 1
  command: [python3, FOLDER/server.py, "{address}"]
  sidecars: {sidecar: {command: [python3, FOLDER/server.py, sidecar]}}
  port: 8000
  ready: {within: 1m}
  client: {http: {read: {request: "GET /{key}", value: body}, write: {request: "PUT /{key}", body: "{value}"}}}
"#;

/// Runs `TARGET` with more settings from a directory in `/tmp`, and returns the run directory.
fn run(folder: &Path, more: &str, args: &[&str]) -> PathBuf {
    let scenario = folder.join("case.yaml");
    fs::write(folder.join("server.py"), SERVER).unwrap();
    fs::write(&scenario, format!("{TARGET}{more}").replace("FOLDER", folder.to_str().unwrap())).unwrap();
    let mut command = duress(&["run", scenario.to_str().unwrap()]);
    command.args(args).arg("--runs-dir").arg(folder.join("runs"));
    let output = finish(command);
    let run = folder.join("runs/case/latest");
    assert!(run.join("results.json").exists(), "{output:?}");
    run
}

#[requires("userns", "python3")]
#[test]
fn all_processes_of_a_host_are_skewed_and_healed_and_keep_waking_up() {
    let _machine = share_machine();
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let faults = "  root: false
duration: 6s
faults:
  - {at: 200ms, duration: 1500ms, clock-jump: {hosts: n1, by: 2h, clocks: all}}
  - {at: 2s, duration: 2s, clock-jump: {hosts: n1, by: -1h}}
  - {at: 3500ms, duration: 200ms, pause: n1}
";
    let run = run(folder.path(), faults, &[]);
    assert_verdict(&stored_results(&run), "faults-proven", "valid");
    for process in ["main", "sidecar", "daemon"] {
        let beats = fs::read_to_string(run.join(format!("nodes/n1/data/{process}.beats"))).unwrap();
        let mut hours: Vec<&str> = beats.lines().collect();
        hours.dedup();
        let saw = |offset| hours.contains(&offset);
        assert!(saw("2") && saw("-1") && hours.last() == Some(&"0"), "{process}: {hours:?}");
    }
    let history = fs::read_to_string(run.join("history.jsonl")).unwrap();
    let events = history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let counts: Vec<f64> = events.filter_map(|event| event["measured"]["processes_n1"].as_f64()).collect();
    assert!(counts.len() >= 4 && counts.iter().all(|count| *count >= 3.0), "{counts:?}");
}

#[requires("userns", "python3")]
#[test]
fn a_node_shares_its_tmp_with_its_own_commands_only() {
    let _machine = share_machine();
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let existing = tempfile::tempdir_in("/tmp").unwrap();
    let shared = existing.path().join("shared").display().to_string();
    let commands = format!(
        r#"  prepare: [{{run: [sh, -c, "echo prepare $(hostname) >>{shared}"]}}]
  setup: [{{run: [sh, -c, "echo setup $(hostname) >>{shared}; cp {shared} {{data}}"], on: each}}]
duration: 1s
faults: none
"#
    );
    let run = run(folder.path(), &commands, &["--set", "target.nodes=2"]);
    for node in ["n1", "n2"] {
        let written = fs::read_to_string(run.join(format!("nodes/{node}/data/shared"))).unwrap();
        assert_eq!(written, format!("prepare {node}\nsetup {node}\n"));
    }
    assert!(!Path::new(&shared).exists());
}

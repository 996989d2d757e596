//! Disk faults behave like real file systems and last as long as scheduled.

use std::collections::BTreeMap;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, duress, finish, report, root, share_machine, stored_results};

/// A register per file. The second argument says how a write is made durable before it is acknowledged.
const STORE: &str = r#"
import ctypes, os, sys, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, how = sys.argv[1:]
libc, lock = ctypes.CDLL(None), threading.Lock()
if how == "elsewhere":
    os.chdir(os.path.dirname(os.getcwd()))
os.makedirs("store", exist_ok=True)  # never synced
os.chdir("store")

class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def log_message(self, *args: object) -> None:
        pass

    def reply(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        with lock:
            value = open("." + self.path, "rb").read().strip() if os.path.exists("." + self.path) else b""
        self.reply(200 if value else 404, value)

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"]))
        with lock:
            file = os.open("." + self.path, os.O_WRONLY | os.O_CREAT)
            os.write(file, value.ljust(64))
            if how == "syncfs":
                assert libc.syncfs(file) == 0
            elif how == "fsync":
                os.fsync(file)
            os.close(file)
        self.reply(200)

ThreadingHTTPServer((address, 8000), Handler).serve_forever()
"#;

/// The results and the history of a run.
struct Run {
    results: Value,
    events: Vec<Value>,
}

impl Run {
    fn of(scenario: &str, backend: &str) -> Run {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::write(path("store.py"), STORE).unwrap();
        std::fs::write(path("test.yaml"), scenario).unwrap();
        let mut command = duress(&["run", "--backend", backend]);
        command.arg(path("test.yaml")).arg("--runs-dir").arg(path("runs"));
        let output = finish(command);
        let read = |name| {
            std::fs::read_to_string(path("runs/test/latest").join(name)).unwrap_or_else(|e| panic!("{e}: {output:?}"))
        };
        Run {
            results: serde_json::from_str(&read("results.json")).unwrap(),
            events: read("history.jsonl").lines().map(|line| serde_json::from_str(line).unwrap()).collect(),
        }
    }

    /// One node of [`STORE`] under a power loss with these extra keys.
    fn of_store(how: &str, keys: &str) -> Run {
        let scenario = format!(
            "
target:
  kind: exec
  nodes: 1
  command: [python3, '{{here}}/store.py', '{{address}}', {how}]
  port: 8000
  client:
    http:
      read: {{request: 'GET /{{key}}', value: body}}
      write: {{request: 'PUT /{{key}}', body: '{{value}}'}}
workload: {{kind: register, rate: 100}}
duration: 1500ms
faults: [{{at: 1200ms, duration: 200ms, power-loss: {{hosts: all, {keys}}}}}]
"
        );
        Run::of(&scenario, "local")
    }

    fn report(&self, checker: &str) -> &Value {
        report(&self.results, checker)
    }

    #[track_caller]
    fn expect(&self, checker: &str, verdict: &str) -> &Value {
        assert_eq!(self.report(checker)["verdict"], verdict, "{:#}", self.report(checker));
        self.report(checker)
    }

    /// The sum of a metric over all evidence.
    fn measured(&self, metric: &str) -> f64 {
        self.events.iter().filter_map(|event| event["measured"][metric].as_f64()).sum()
    }
}

#[requires("userns", "fuse", "python3")]
#[test]
fn fsync_of_a_new_file_is_enough_on_ext4_but_not_under_posix() {
    let _machine = share_machine();
    let ext4 = Run::of_store("fsync", "");
    ext4.expect("linearizable", "valid");
    ext4.expect("faults-proven", "valid");

    let posix = Run::of_store("fsync", "model: posix");
    posix.expect("linearizable", "invalid");
    // The directory is lost too, although the server created it before the workload started.
    let report = posix.expect("faults-proven", "valid");
    let explanation = &report["explanation"];
    assert!(explanation[0].as_str().unwrap().contains("n1: store/ (creation)"), "{explanation}");
    assert_eq!(report["caveats"][0], "Power losses used the posix disk model.");
}

#[requires("userns", "fuse", "python3")]
#[test]
fn syncfs_makes_writes_durable() {
    let _machine = share_machine();
    let run = Run::of_store("syncfs", "model: posix, reorder: true");
    run.expect("linearizable", "valid");
    run.expect("faults-proven", "valid");
}

#[requires("userns", "fuse", "python3")]
#[test]
fn a_power_loss_of_an_unused_disk_is_unknown() {
    let _machine = share_machine();
    let run = Run::of_store("elsewhere", "");
    run.expect("faults-proven", "unknown");
    assert!(run.measured("unused_disks") > 0.0);
}

#[requires("userns", "fuse", "redis-server")]
#[test]
fn a_fault_on_some_files_is_verified_by_the_calls_of_the_node() {
    let _machine = share_machine();
    let run = |backend, faults: &str| {
        let scenario = format!(
            "
target:
  kind: exec
  nodes: 1
  command: [redis-server, --protected-mode, 'no', --appendonly, 'yes', --appendfsync, always]
  port: 6379
  client: {{redis: {{read: 'GET {{key}}', write: 'SET {{key}} {{value}}'}}}}
workload: {{kind: register, rate: 50}}
duration: 2s
faults: {faults}
"
        );
        Run::of(&scenario, backend)
    };
    // Redis exits when it cannot write its log.
    let faults = "[{at: 100ms, duration: 700ms, slow-disk: {hosts: n1, by: 5ms, files: '*.aof', share: 50%}}, \
                  {at: 1s, duration: 500ms, write-error: {hosts: n1, files: 'appendonlydir/*.aof'}}]";
    let used = run("sim", faults);
    for checker in ["linearizable", "faults-proven", "node-ends"] {
        used.expect(checker, "valid");
    }
    assert!(used.measured("calls_slowed") > 0.0 && used.measured("calls_failed") > 0.0);
    assert!(used.measured("calls_matched") > used.measured("calls_slowed") + used.measured("calls_failed"));

    let unused = run("local", "[{at: 100ms, duration: 500ms, write-error: {hosts: n1, files: '*.wal'}}]");
    let summary = unused.expect("faults-proven", "unknown")["summary"].as_str().unwrap();
    assert!(summary.contains("`*.wal`") && summary.contains("incr.aof"), "{summary}");
    assert_eq!(unused.measured("calls_failed"), 0.0);

    // Redis writes its manifest and reads its files only at start-up.
    for fault in ["write-error: {hosts: n1, files: '*.manifest'}", "read-error: n1"] {
        let idle = run("sim", &format!("[{{at: 100ms, duration: 500ms, {fault}}}]"));
        idle.expect("faults-proven", "unknown");
        assert_eq!(idle.measured("idle"), 1.0);
    }
}

#[test]
fn an_idle_fault_is_excused_only_if_a_seed_drew_it_by_chance() {
    // A running Paxos node never reads its log.
    for (faults, duration, verdict) in [
        ("[{at: 1s, duration: 1s, read-error: n1}]", 3, "unknown"),
        ("[{at: 1s, duration: 1s, read-error: n1}, {at: 1200ms, duration: 100ms, kill: n1}]", 3, "valid"),
        ("{kinds: [read-error], interval: 1s, duration: 500ms}", 3, "unknown"),
        ("{kinds: [read-error, delay], interval: 1s, duration: 500ms}", 4, "valid"),
        ("{kinds: [read-error, delay], interval: 1s, duration: 500ms}", 20, "unknown"),
    ] {
        let target = "target: paxos\nworkload: {kind: register, rate: 20}\nseed: 1";
        let run = Run::of(&format!("{target}\nduration: {duration}s\nfaults: {faults}"), "sim");
        assert_eq!(run.report("faults-proven")["verdict"], verdict, "{faults} for {duration} s");
        assert_eq!(run.measured("idle") > 0.0, !faults.contains("kill"), "{faults}");
    }
}

#[requires("userns", "fuse", "/usr/bin/python3")]
#[test]
fn a_power_loss_names_the_state_outside_the_data_directory() {
    let _machine = share_machine();
    let here = Workspace::new();
    here.write("client.sh", r#"while read -r _; do echo '{"type": "ok", "value": null}'; done"#);
    let scenario = "
target:
  kind: exec
  nodes: 2
  command: [/usr/bin/python3, -S, '{here}/outside.py', /tmp]
  ready: {log: started}
  client: {command: [sh, '{here}/client.sh']}
workload: {kind: register, rate: 20, mix: {read: 1}}
duration: 4s
faults: [{at: 2s, duration: 100ms, power-loss: n1}]";
    here.write("s.yaml", scenario);
    std::fs::copy(root().join("harness/cli/tests/programs/disks/outside.py"), here.path("outside.py")).unwrap();
    for backend in ["local", "sim"] {
        here.json(&format!("run s.yaml --backend {backend} --no-report"), 2);
        let summary = report(&stored_results(&here.latest("s")), "faults-proven")["summary"].to_string();
        let names: Vec<_> =
            summary.split("/tmp/").skip(1).filter_map(|path| path.split([',', ';', '/']).next()).collect();
        assert_eq!(names, ["appended", "keys", "mapped", "reopened", "replaced"], "{backend}: {summary}");
    }
}

/// After its power loss n1 cannot start until the stall ends, and the nemesis waits for that start. Both faults are
/// only proven if the stall is healed during the wait.
#[requires("userns", "fuse")]
#[test]
fn faults_are_healed_while_their_probes_are_still_waiting() {
    let _machine = share_machine();
    let scenario = "
target: {kind: paxos, nodes: 5}
workload: {kind: register, rate: 100}
duration: 3s
faults:
  - {at: 100ms, duration: 2500ms, slow-disk: {hosts: [n1, n2], by: 60s}}
  - {at: 1s, duration: 200ms, power-loss: n1}
";
    let run = Run::of(scenario, "local");
    run.expect("faults-proven", "valid");
    let mut times: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for event in run.events.iter().filter(|event| event["type"] == "fault") {
        times.entry(event["fault"].as_u64().unwrap()).or_default().push(event["time"].as_u64().unwrap());
    }
    assert_eq!(times.len(), 2);
    assert!(times.values().all(|span| span[1] - span[0] < 30_000_000_000), "{times:?}");
    assert!(run.measured("calls_slowed") > 0.0);
}

#[requires("userns")]
#[test]
fn a_partition_shorter_than_its_probes_is_still_proven() {
    let _machine = share_machine();
    let faults = "[{at: 100ms, duration: 1ms, partition: halves}]";
    let run = Run::of(
        &format!(
            "{{target: {{kind: paxos, nodes: 3}}, workload: {{kind: register, rate: 300}}, duration: 1500ms, faults: {faults}}}"
        ),
        "local",
    );
    run.expect("faults-proven", "valid");
    let start = run.events.iter().find(|event| event["type"] == "evidence" && event["stage"] == "start").unwrap();
    assert!(start["measured"]["frames_dropped"].as_f64() > Some(0.0), "{start}");
}

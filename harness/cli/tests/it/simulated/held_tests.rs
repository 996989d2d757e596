//! A project's ordinary tests, held between two requests while Redis is killed and restarted.

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, report, stored_results};

const RUN: &str = "run . --backend sim --seed 1 --no-report --duration 2s --set limits.recovery=3s \
                   --set 'faults=[{at: 1s, duration: 500ms, kill: db}]'";
const VOLATILE: &str = "--appendonly no";
const DURABLE: &str = "--appendonly yes --appendfsync always";

/// The start of each test in Python. `redis` makes one request, on a new connection unless it gets one.
const PRELUDE: &str = r#"
import os, socket, time
key = os.urandom(8).hex()
def connect():
    return socket.create_connection(("localhost", 16392), timeout=1)
def redis(command, connection=None):
    connection = connection or connect()
    connection.sendall(f"{command}\r\n".encode())
    return connection.recv(64).decode().split()[-1]
"#;

const LEAVES_ROWS: &str = r#"
count = redis(f"RPUSH rows {key}")
time.sleep(0.6)
assert redis("LLEN rows") == count
redis(f"LREM rows 1 {key}")"#;

const CONTINUES: &str = r#"
failures = 0
for attempt in range(3):
    try:
        redis("PING")
    except (OSError, IndexError):
        failures += 1
        time.sleep(0.1)
assert not failures"#;

fn project(persistence: &str) -> Workspace {
    let here = Workspace::new();
    here.install_in_root("sh grep redis-server redis-cli");
    here.save_image(json!({}));
    here.shell("rm -r root");
    let image = "docker-archive:image.tar";
    let serve = format!("redis-server --protected-mode no --save '' --dir /tmp {persistence}");
    let test =
        "read k </proc/sys/kernel/random/uuid; redis-cli -e -h db set $$k paid; redis-cli -h db get $$k | grep paid";
    let services = json!({
        "db": {"image": image, "command": serve, "ports": ["16392:6379"], "volumes": ["data:/tmp"]},
        "tests": {"image": image, "command": ["sh", "-ec", test], "depends_on": ["db"], "profiles": ["test"]},
    });
    let compose = json!({"services": services, "volumes": {"data": {}}});
    here.write("compose.yaml", &serde_yaml::to_string(&compose).unwrap());
    here
}

/// Runs a test in Python on this machine, and returns the results.
#[track_caller]
fn results(persistence: &str, test: &str, verdict: &str) -> Value {
    let here = project(persistence);
    here.write("test.py", &format!("{PRELUDE}{test}\n"));
    here.text(&format!("{RUN} -- python3 -S test.py"), i32::from(verdict == "invalid"));
    here.assert_verdict("compose", "commands", verdict);
    stored_results(&here.latest("compose"))
}

fn has_passed_hold(results: &Value) -> bool {
    report(results, "commands")["metrics"]["held_and_passed"].as_f64() >= Some(1.0)
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_test_service_shows_that_a_kill_loses_its_write() {
    let volatile = project(VOLATILE);
    volatile.text(&format!("{RUN} --test tests"), 1);
    assert_eq!(stored_results(&volatile.latest("compose"))["violations"][0]["signature"], "held tests");
    let durable = project(DURABLE);
    durable.text(&format!("{RUN} --test tests"), 0);
    assert!(has_passed_hold(&stored_results(&durable.latest("compose"))));
}

#[requires("x86_64", "userns", "ptrace", "redis-server", "python3")]
#[test]
fn the_clocks_and_timeouts_of_a_held_test_stop() {
    let test = r#"
import threading
watchdog = threading.Timer(1, os._exit, [3])
watchdog.daemon = True
watchdog.start()
began = time.time(), time.monotonic()
redis(f"SET {key} paid")
assert redis(f"GET {key}") == "paid", "the order has vanished"
assert time.time() - began[0] < 1 and time.monotonic() - began[1] < 1
time.sleep(0.1)"#;
    assert!(has_passed_hold(&results(DURABLE, test, "valid")));
    let violation = &results(VOLATILE, test, "invalid")["violations"][0];
    assert!(violation["summary"].as_str().unwrap().ends_with("AssertionError: the order has vanished"), "{violation}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server", "python3")]
#[test]
fn a_failure_that_the_hold_itself_explains_is_no_finding() {
    for (test, outcome) in [
        (r#"redis(f"SET {key} paid PX 500"); assert redis(f"GET {key}") == "paid""#, "failed without a fault too"),
        (r#"n = redis("INCR n"); assert int(redis("INCR n")[1:]) == int(n[1:]) + 1"#, "failed without a fault too"),
        (r#"c = connect(); redis("PING", c); assert redis("PING", c) == "+PONG""#, "lost a connection"),
        (r#"own = socket.create_server(("", 9000)); redis("PING"); redis("PING")"#, "blocked the other executions"),
        // The executions that fail during the fault leave their rows behind.
        (LEAVES_ROWS, "failed without a fault too"),
        // A test runner continues after a failure.
        (CONTINUES, "got no usual reply during a fault"),
    ] {
        let notes = results(DURABLE, test, "valid")["caveats"].to_string();
        assert!(notes.contains(outcome), "{test}: {notes}");
    }
}

#[requires("x86_64", "userns", "ptrace", "redis-server", "python3")]
#[test]
fn a_request_that_no_hold_suits_does_not_excuse_the_others() {
    let test = r#"
redis(f"SET {key} token PX 500"); assert redis(f"GET {key}") == "token"
redis(f"SET {key} paid"); assert redis(f"GET {key}") == "paid", "the order has vanished""#;
    let violation = &results(VOLATILE, test, "invalid")["violations"][0];
    assert!(violation["summary"].as_str().unwrap().ends_with("AssertionError: the order has vanished"), "{violation}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_hunt_shrinks_and_replays_the_loss_that_a_held_test_shows() {
    let here = project(VOLATILE);
    let hunt = "hunt . --backend sim --test tests --seed 1 --runs 1 --jobs 1 --faults pause,kill --duration 3s \
                --shrink 2s --no-report --set limits.recovery=3s";
    let finding = &here.json(hunt, 1)["findings"][0];
    assert_eq!(finding["signature"], "held tests", "{finding}");
    let replay = here.json(&format!("replay {} --allow-programs", finding["repro"].as_str().unwrap()), 1);
    assert_eq!(replay["still_occurs"], true, "{replay}");
}

/// Like `requests` and `httpx`, this client replaces a connection that the server has closed.
const SESSION: &str = r#"
import http.client, os, select
session = http.client.HTTPConnection("localhost", 16393, timeout=1)
def call(method, path, body=None):
    if session.sock and select.select([session.sock], [], [], 0)[0]:
        session.close()
    session.request(method, path, body)
    return session.getresponse().read()
path = f"/{os.urandom(8).hex()}"
call("GET", path)
call("PUT", path, "paid")
assert call("GET", path) == b"paid"
"#;

const WEBDAV: &str = "user root; daemon off; master_process off; pid /pid; events {}
    http { access_log off; keepalive_timeout 500ms; client_body_temp_path /tmp/body; server { root /tmp; dav_methods PUT; } }";

#[requires("x86_64", "userns", "ptrace", "/usr/sbin/nginx", "python3")]
#[test]
fn a_connection_that_http_keeps_alive_excuses_nothing() {
    for (mount, verdict) in [(json!({"tmpfs": "/tmp"}), "invalid"), (json!({"volumes": ["data:/tmp"]}), "valid")] {
        let here = Workspace::new();
        here.install_in_root("../sbin/nginx");
        here.shell("mkdir -p root/etc root/var/lib/nginx; echo root:x:0:0::/: >root/etc/passwd; echo root:x:0: >root/etc/group");
        here.write("root/nginx.conf", WEBDAV);
        here.save_image(json!({"Cmd": ["/usr/sbin/nginx", "-e", "stderr", "-c", "/nginx.conf"]}));
        here.shell("rm -r root");
        let mut service = mount;
        service["image"] = "docker-archive:image.tar".into();
        service["ports"] = json!(["16393:80"]);
        here.write("compose.yaml", &json!({"services": {"db": service}, "volumes": {"data": {}}}).to_string());
        here.write("test.py", SESSION);
        here.text(&format!("{RUN} -- python3 -S test.py"), i32::from(verdict == "invalid"));
        assert_eq!(has_passed_hold(&stored_results(&here.latest("compose"))), verdict == "valid");
    }
}

/// Counts the requests to each path, and ends each reply by closing. With an argument, it counts double just after a pause.
const COUNTER: &str = r#"
use IO::Socket::INET;
$server = IO::Socket::INET->new(LocalPort => 80, Listen => 99, ReuseAddr => 1, Timeout => 0.2);
for ($last = time; ; $last = time) {
    $client = $server->accept;
    $until = time + 1 if @ARGV && time > $last + 1;
    $client or next;
    sysread $client, $request, 999;
    ($method, $path) = split " ", $request;
    $count{$path} += time <= $until ? 2 : 1 if $method eq "POST";
    syswrite $client, "HTTP/1.0 200 OK\r\n\r\n" . ($method eq "POST" ? "ok" : $count{$path});
    close $client;
}"#;

const COUNTS_ONCE: &str = r#"
import os, urllib.request
url = f"http://localhost:16394/{os.urandom(8).hex()}"
urllib.request.urlopen(url, b"", timeout=1).read()
assert urllib.request.urlopen(url, timeout=1).read() == b"1"
"#;

#[requires("x86_64", "userns", "ptrace", "perl", "python3")]
#[test]
fn a_close_that_ends_a_reply_excuses_nothing() {
    let here = Workspace::new();
    here.install_in_root("perl");
    here.shell("cp -r --parents /usr/lib/*/perl-base root");
    here.write("root/serve", COUNTER);
    here.save_image(json!({}));
    here.write("test.py", COUNTS_ONCE);
    let run = RUN.replace("500ms, kill", "2500ms, pause").replace("--duration 2s", "--duration 4s");
    for (argument, code) in [("double", 1), ("", 0)] {
        let db = json!({"image": "docker-archive:image.tar", "command": format!("perl /serve {argument}"), "ports": ["16394:80"]});
        here.write("compose.yaml", &json!({"services": {"db": db}}).to_string());
        let output = here.text(&format!("{run} -- python3 -S test.py"), code);
        assert_eq!(output.contains("was held"), code == 1, "{output}");
    }
}

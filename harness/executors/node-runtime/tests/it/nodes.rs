//! Tests of loopback nodes that run a toy machine: the HTTP API, the client, the control channel, signals and full
//! disks. The bundled machines have their own tests.

mod kv_routes;

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_core::history::Value;
use duress_node_runtime::client::Client;
use duress_node_runtime::control::{self, NodeCommand, RuntimeMessage};
use duress_node_runtime::run_machine;
use duress_target_api::client::{Outcome, RetryPolicy};
use duress_target_api::{NodeId, Observation};
use nix::sys::signal::Signal;

use crate::support::{
    LoopbackLayout, Process, Toy, answer, call, child, eventually, http, op, policy, read, spawn_toy, write,
};

fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// The value that a read returns after `text` was written.
fn value(text: &str) -> Value {
    text.parse().map_or_else(|_| Value::from(text), Value::Int)
}

/// The entry point of a toy node's child process. Does nothing in a normal test run.
#[test]
fn child_node() {
    let Some(config) = child() else { return };
    let (layout, id): (LoopbackLayout, u16) = serde_json::from_str(&config).unwrap();
    let end = run_machine::<Toy>(layout.settings(id, "toy"), &(layout.peers.len() as u16), None);
    if let Err(error) = end {
        println!("NODE ENDED: {error}");
        std::process::exit(1);
    }
}

fn child_config(layout: &LoopbackLayout, id: u16) -> String {
    serde_json::to_string(&(layout, id)).unwrap()
}

#[test]
fn serves_plain_http_requests() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(2, directory.path());
    let _nodes: Vec<_> = (0..2).map(|id| spawn_toy(&layout, id, None)).collect();
    let request = |node: usize, line: &str, body: &str| eventually(line, || http(layout.http[node], line, body));

    let op = |node: usize, op: &str| request(node, "POST /op", op);

    let (code, _, body) = op(0, r#"{"f": "write", "key": "a b", "value": "1"}"#);
    assert_eq!((code, &body["node"], &body["term"]), (200, &"n1".into(), &1.into()), "{body}");
    let (code, _, body) = op(0, r#"{"f": "read", "key": "a b"}"#);
    assert_eq!((code, &body["result"]), (200, &1.into()));
    let (code, _, body) = op(1, r#"{"f": "read", "key": "unset"}"#);
    assert_eq!((code, &body["result"], &body["node"]), (200, &serde_json::Value::Null, &"n2".into()));
    assert!(body.as_object().unwrap().contains_key("result"), "{body}");

    let (code, head, body) = op(1, r#"{"f": "write", "key": "k", "value": "2"}"#);
    assert_eq!(
        (code, &body["error"], &body["definite"], &body["leader"]),
        (307, &"not-leader".into(), &true.into(), &"n1".into())
    );
    assert!(head.contains(&format!("location: http://{}/op", layout.http[0])), "{head}");

    let (code, _, body) = op(0, r#"{"f": "cas", "key": "k", "value": [null, "3"]}"#);
    assert_eq!((code, &body["error"], &body["result"]), (409, &"cas-mismatch".into(), &"x".into()), "{body}");
    let (code, _, body) = op(0, r#"{"f": "acquire", "key": "l", "value": {"lease-ms": 1000}}"#);
    assert_eq!((code, &body["result"]), (200, &4.into()), "{body}");
    let (code, _, body) = op(0, r#"{"f": "release", "key": "l", "value": 4}"#);
    assert_eq!((code, &body["error"], &body["definite"]), (409, &"not-holder".into(), &true.into()));
    let (code, _, body) = op(0, r#"{"f": "dance", "key": "k"}"#);
    assert_eq!((code, &body["error"], &body["definite"]), (501, &"not-supported".into(), &true.into()));

    for (line, body) in [
        ("POST /op", "{"),
        ("POST /op", r#"{"key": "k"}"#),
        ("POST /op", r#"{"f": 7}"#),
        ("POST /op HTTP/1.1\r\nduress-client: -1\r\nX: ", r#"{"f": "read", "key": "k"}"#),
        ("POST /ask", "{}"),
    ] {
        let (code, _, answer) = request(0, line, body);
        assert!(code == 400 || code == 415, "{line} {body}: {code} {answer}");
    }

    let (code, _, body) = request(0, "GET /status", "");
    assert_eq!(
        (code, &body["node"], &body["mode"], &body["role"], &body["leader"]),
        (200, &"n1".into(), &"toy".into(), &"leader".into(), &"n1".into())
    );
    assert!(body["wall_us"].as_u64() > Some(1_600_000_000_000_000), "{body}");
    assert_eq!(body["digest"].as_str().map(str::len), Some(16));
}

#[test]
fn client_follows_redirects_and_reuses_connections() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(3, directory.path());
    let _nodes: Vec<_> = (0..3).map(|id| spawn_toy(&layout, id, None)).collect();
    block_on(async {
        let client = Client::new(layout.http.clone(), policy());
        for i in 0..50 {
            let text = i.to_string();
            // n3 does not lead: the answer comes from n1.
            let outcome = call(&client, 1, i * 2, &write("k", &text), NodeId(2)).await;
            assert!(matches!(outcome, Outcome::Ok { node: NodeId(0), .. }), "{outcome:?}");
            let outcome = call(&client, 1, i * 2 + 1, &read("k"), NodeId(0)).await;
            assert_eq!(answer(&outcome), Some(&value(&text)));
        }
    });
}

#[test]
fn no_answer_is_unknown_and_no_connection_is_failed() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    let _node = spawn_toy(&layout, 0, None);
    let short = RetryPolicy { attempt_timeout: Duration::from_millis(100), max_attempts: 100, ..policy() };
    block_on(async {
        let client = Client::new(layout.http.clone(), policy());
        let outcome = call(&client, 1, 1, &read("k"), NodeId(0)).await;
        assert_eq!(answer(&outcome), Some(&Value::Nil));
        let client = Client::new(layout.http.clone(), short);
        // Never answered by the machine.
        let outcome = call(&client, 1, 2, &write("never", "1"), NodeId(0)).await;
        assert_eq!(outcome, Outcome::Unknown { answer: None });
        // Answered "unknown".
        let client = Client::new(layout.http.clone(), policy());
        let outcome = call(&client, 13, 1, &read("k"), NodeId(0)).await;
        assert!(
            matches!(&outcome, Outcome::Unknown { answer: Some(reply) } if reply.error.as_deref() == Some("unknown")),
            "{outcome:?}"
        );
        // The port is closed.
        let unreachable_client =
            Client::new(crate::support::free_addresses(1), RetryPolicy { max_attempts: 3, ..short });
        let outcome = call(&unreachable_client, 1, 3, &read("k"), NodeId(0)).await;
        assert_eq!(outcome, Outcome::Failed { answer: None });
    });
}

#[test]
fn server_disconnect_is_indeterminate() {
    // The server reads the first request and closes without responding.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut head = [0; 16];
        stream.read_exact(&mut head).unwrap();
        // The second response is truncated.
        let (mut second, _) = listener.accept().unwrap();
        drop(stream);
        second.read_exact(&mut head).unwrap();
        second.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 1000\r\n\r\n{\"node\"").unwrap();
    });
    block_on(async {
        let client = Client::new(vec![address], policy());
        let op = write("k", "1");
        let (first, second) = tokio::join!(call(&client, 1, 1, &op, NodeId(0)), call(&client, 2, 1, &op, NodeId(0)));
        assert_eq!(first, Outcome::Unknown { answer: None });
        assert_eq!(second, Outcome::Unknown { answer: None });
    });
    server.join().unwrap();
}

#[test]
fn control_channel_carries_reports_and_commands() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    let (ours, theirs) = UnixStream::pair().unwrap();
    ours.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let node = spawn_toy(&layout, 0, Some(theirs));
    let mut channel = &ours;
    let mut next = || control::read_blocking::<RuntimeMessage>(&mut channel).unwrap().expect("the node still reports");

    assert!(matches!(next(), RuntimeMessage::Observation(Observation::Status(_))));
    assert!(matches!(next(), RuntimeMessage::Status { .. }));
    assert_eq!(next(), RuntimeMessage::Ready);
    // HTTP must work as soon as the node reports that it is ready.
    assert_eq!(http(layout.http[0], "GET /status", "").unwrap().0, 200);
    // The timer of the machine, and two periodic reports.
    let mut committed = false;
    let mut readings = Vec::new();
    while !committed || readings.len() < 3 {
        match next() {
            RuntimeMessage::Observation(Observation::Committed { digest: 7, .. }) => committed = true,
            RuntimeMessage::Status { wall, monotonic, .. } => readings.push((wall, monotonic)),
            other => panic!("unexpected: {other:?}"),
        }
    }
    assert!(readings.is_sorted_by_key(|(_, monotonic)| *monotonic), "{readings:?}");

    let order = |order: NodeCommand| (&ours).write_all(&control::encode(&order).unwrap()).unwrap();
    order(NodeCommand::Fenced { node: NodeId(5) });
    while next() != RuntimeMessage::Observation(Observation::Committed { index: 5, digest: 99 }) {}
    order(NodeCommand::Shutdown);
    node.join().unwrap().unwrap();
}

#[test]
fn node_survives_controller_disconnect() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    let (ours, theirs) = UnixStream::pair().unwrap();
    let _node = spawn_toy(&layout, 0, Some(theirs));
    control::read_blocking::<RuntimeMessage>(&mut &ours).unwrap();
    drop(ours);
    for _ in 0..20 {
        let (code, _, _) = eventually("a write", || op(layout.http[0], r#"{"f": "write", "key": "k", "value": "1"}"#));
        assert_eq!(code, 200);
    }
}

#[test]
fn acknowledged_writes_survive_sigkill_and_peers_reconnect() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(2, directory.path());
    let mut nodes: Vec<_> =
        (0..2).map(|id| Process::reexec("nodes::child_node", &child_config(&layout, id), None)).collect();
    let policy = RetryPolicy { attempt_timeout: Duration::from_secs(1), ..policy() };
    let mut written = 0_u64;
    for incarnation in 0..4 {
        block_on(async {
            let client = Client::new(layout.http.clone(), policy);
            let outcome = call(&client, 1, 0, &read("k"), NodeId(0)).await;
            if incarnation > 0 {
                assert_eq!(answer(&outcome), Some(&value(&written.to_string())), "incarnation {incarnation}");
            }
            // The first write after a restart may be lost on a stale connection.
            let mut acknowledged = 0;
            while acknowledged < 30 {
                written += 1;
                let outcome = call(&client, 1, 0, &write("k", &written.to_string()), NodeId(0)).await;
                match outcome {
                    Outcome::Ok { .. } => acknowledged += 1,
                    Outcome::Unknown { .. } => {}
                    Outcome::Failed { .. } => panic!("{outcome:?}"),
                }
            }
        });
        let victim = incarnation % 2;
        nodes[victim].kill();
        nodes[victim] = Process::reexec("nodes::child_node", &child_config(&layout, victim as u16), None);
    }
}

#[test]
fn paused_node_times_out_and_serves_after_resume() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    let node = Process::reexec("nodes::child_node", &child_config(&layout, 0), None);
    block_on(async {
        let client = Client::new(layout.http.clone(), policy());
        let short_timeout = RetryPolicy { attempt_timeout: Duration::from_millis(200), ..policy() };
        let short_timeout = Client::new(layout.http.clone(), short_timeout);
        let outcome = call(&client, 1, 1, &write("k", "1"), NodeId(0)).await;
        assert!(matches!(outcome, Outcome::Ok { .. }), "{outcome:?}");
        node.signal(Signal::SIGSTOP);
        let outcome = call(&short_timeout, 1, 2, &write("k", "2"), NodeId(0)).await;
        assert_eq!(outcome, Outcome::Unknown { answer: None });
        node.signal(Signal::SIGCONT);
        let outcome = call(&client, 1, 3, &read("k"), NodeId(0)).await;
        assert!(matches!(outcome, Outcome::Ok { .. }), "{outcome:?}");
    });
}

#[test]
fn full_disk_stops_the_node_with_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    // A limit on the length of files stands in for a full disk: the same call fails the same way.
    let mut node = std::process::Command::new("sh")
        .args(["-c", "trap '' XFSZ; ulimit -f 600; exec \"$0\" --exact nodes::child_node --nocapture"])
        .arg(std::env::current_exe().unwrap())
        .env("DURESS_TEST_CHILD", child_config(&layout, 0))
        .stdout(std::process::Stdio::piped())
        .spawn()
        .map(Process)
        .unwrap();
    let long = "x".repeat(20_000);
    let mut acknowledged = 0;
    block_on(async {
        let client = Client::new(layout.http.clone(), policy());
        loop {
            match call(&client, 1, 1, &write(&format!("k{acknowledged}"), &long), NodeId(0)).await {
                Outcome::Ok { .. } => acknowledged += 1,
                Outcome::Unknown { .. } => break,
                failed @ Outcome::Failed { .. } => panic!("{failed:?}"),
            }
            assert!(acknowledged < 1000, "the limit was never reached");
        }
    });
    let mut output = String::new();
    node.0.stdout.take().unwrap().read_to_string(&mut output).unwrap();
    assert_eq!(node.0.wait().unwrap().code(), Some(1));
    assert!(output.contains("NODE ENDED: cannot write the log; stopping the node: cannot extend"), "{output}");
    // Acknowledged writes are readable once the disk has space again.
    let _node = Process::reexec("nodes::child_node", &child_config(&layout, 0), None);
    assert!(acknowledged > 0);
    for key in 0..acknowledged {
        let read = format!(r#"{{"f": "read", "key": "k{key}"}}"#);
        let (_, _, body) = eventually("a read", || op(layout.http[0], &read));
        assert_eq!(body["result"].as_str().map(str::len), Some(long.len()), "k{key} of {acknowledged}");
    }
}

#[test]
fn node_out_of_descriptors_serves_open_connections_without_spinning() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    let node = std::process::Command::new("sh")
        .args(["-c", "ulimit -n 40; exec \"$0\" --exact nodes::child_node --nocapture"])
        .arg(std::env::current_exe().unwrap())
        .env("DURESS_TEST_CHILD", child_config(&layout, 0))
        .stdout(std::process::Stdio::null())
        .spawn()
        .map(Process)
        .unwrap();
    eventually("the node", || http(layout.http[0], "GET /status", ""));
    let pid = node.0.id();
    let open = || std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count();
    block_on(async {
        let client = Client::new(layout.http.clone(), policy());
        let put = async |value: &str| call(&client, 1, 1, &write("k", value), NodeId(0)).await;
        assert!(matches!(put("before").await, Outcome::Ok { .. }));
        // Open more connections than the node has descriptors. The kernel queues the excess.
        let connections: Vec<_> = (0..100).map(|_| std::net::TcpStream::connect(layout.http[0]).unwrap()).collect();
        eventually("file descriptor exhaustion", || if open() >= 40 { Ok(()) } else { Err(open()) });
        let used = || {
            let clock = nix::time::ClockId::pid_cpu_clock_id(nix::unistd::Pid::from_raw(pid as i32)).unwrap();
            Duration::from(nix::time::clock_gettime(clock).unwrap())
        };
        let began = std::time::Instant::now();
        let before = used();
        // The existing connection still works.
        for i in 0..20 {
            assert!(matches!(put(&i.to_string()).await, Outcome::Ok { .. }));
        }
        std::thread::sleep(Duration::from_millis(500));
        let took = began.elapsed();
        let used = used() - before;
        assert!(used < took / 2, "the idle node used {used:?} of CPU in {took:?}");
        drop(connections);
    });
    let (code, ..) = eventually("a new connection", || op(layout.http[0], r#"{"f": "read", "key": "k"}"#));
    assert_eq!(code, 200);
}

#[test]
fn a_second_node_on_the_same_data_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(1, directory.path());
    let _node = spawn_toy(&layout, 0, None);
    eventually("the first node", || http(layout.http[0], "GET /status", ""));
    let mut second = Process::reexec("nodes::child_node", &child_config(&layout, 0), None);
    let output: Vec<String> = BufReader::new(second.0.stdout.take().unwrap()).lines().map_while(Result::ok).collect();
    assert_eq!(second.0.wait().unwrap().code(), Some(1));
    assert!(output.iter().any(|line| line.contains("is in use by another node")), "{output:?}");
}

#[test]
fn invalid_peer_data_closes_only_that_connection() {
    let directory = tempfile::tempdir().unwrap();
    let layout = LoopbackLayout::new(2, directory.path());
    let _nodes: Vec<_> = (0..2).map(|id| spawn_toy(&layout, id, None)).collect();
    eventually("a node", || http(layout.http[0], "GET /status", ""));
    let hello = |cluster: u64| control::encode(&(1_u32, cluster, NodeId(1), NodeId(0))).unwrap();
    for garbage in [vec![0xff; 64], vec![0; 64], b"GET / HTTP/1.1\r\n\r\n".to_vec(), hello(1)] {
        let mut stream = std::net::TcpStream::connect(layout.peers[0]).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        stream.write_all(&garbage).unwrap();
        match stream.read(&mut [0; 1]) {
            Ok(0) => {}
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => {}
            other => panic!("not closed after {garbage:?}: {other:?}"),
        }
    }
    // A write needs both nodes, so this shows that the real peer's connection still works.
    let (code, _, body) = eventually("a write", || op(layout.http[0], r#"{"f": "write", "key": "k", "value": "1"}"#));
    assert_eq!(code, 200, "{body}");
}

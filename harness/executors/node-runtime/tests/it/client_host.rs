//! The client host as a process: calls, leases, and the pause between check and write.

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_checker_api::LockOp;
use duress_core::history::{Op, Value};
use duress_node_runtime::client_host::{CallOutcome, ClientHostConfig, Command, Completion, run_client_host};
use duress_node_runtime::control;
use duress_target_api::{NodeId, RequestOrigin};
use nix::sys::signal::Signal;

use crate::support::{LoopbackLayout, Process, child, policy, read, spawn_toy, write};

/// The entry point of a client host's child process. Stdin is the control channel.
#[test]
fn child_client_host() {
    let Some(config) = child() else { return };
    run_client_host(serde_json::from_str(&config).unwrap(), crate::support::child_control()).unwrap();
}

/// A client host of a one-node toy cluster, and the controller's side of its channel.
struct ClientHostFixture {
    host: Process,
    channel: UnixStream,
    _directory: tempfile::TempDir,
}

impl ClientHostFixture {
    fn new() -> ClientHostFixture {
        let directory = tempfile::tempdir().unwrap();
        let layout = LoopbackLayout::new(1, directory.path());
        // The node's thread ends with the test process.
        let _node = spawn_toy(&layout, 0, None);
        let (channel, theirs) = UnixStream::pair().unwrap();
        channel.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let config = ClientHostConfig { nodes: layout.http.clone(), policy: policy() };
        let host =
            Process::reexec("client_host::child_client_host", &serde_json::to_string(&config).unwrap(), Some(theirs));
        ClientHostFixture { host, channel, _directory: directory }
    }

    fn send(&mut self, command: &Command) {
        self.channel.write_all(&control::encode(command).unwrap()).unwrap();
    }

    fn receive(&mut self) -> Completion {
        control::read_blocking(&mut self.channel).unwrap().expect("the control channel is open")
    }

    fn perform(&mut self, call: u64, op: Op) {
        let origin = RequestOrigin { client: 1000 + call, sequence: 1 };
        self.send(&Command::Perform { call, origin, op, first: NodeId(0) });
    }

    fn call(&mut self, call: u64, op: Op) -> CallOutcome {
        self.perform(call, op);
        match self.receive() {
            Completion::Called { call: called, outcome } if called == call => outcome,
            other => panic!("expected the completion of call {call}: {other:?}"),
        }
    }

    fn acquire(&mut self, lease: Duration) -> u64 {
        let lease_ms = lease.as_millis() as u64;
        match self.call(1, LockOp::Acquire { lease_ms }.on("l")) {
            CallOutcome::Ok { reply, .. } if reply.result == Value::Int(4) => 4,
            other => panic!("not granted: {other:?}"),
        }
    }

    fn access(&mut self, call: u64, work: Duration) {
        self.perform(call, LockOp::Access { token: 4, work_ms: work.as_millis() as u64 }.on("l"));
    }
}

/// The completion of an access that the client host rejected locally.
fn refused(call: u64) -> Completion {
    Completion::Refused { call, error: "lease-expired".into() }
}

#[test]
fn calls_are_made_concurrently() {
    let mut fixture = ClientHostFixture::new();
    for call in 0..200 {
        let op = if call % 2 == 0 { write(&format!("k{call}"), "v") } else { read("unset") };
        fixture.perform(call, op);
    }
    let mut seen: Vec<u64> = (0..200)
        .map(|_| match fixture.receive() {
            Completion::Called { call, outcome: CallOutcome::Ok { reply, .. } } => {
                assert_eq!((reply.result, reply.error), (Value::Nil, None), "call {call}");
                call
            }
            other => panic!("{other:?}"),
        })
        .collect();
    seen.sort_unstable();
    assert_eq!(seen, (0..200).collect::<Vec<_>>());
}

#[test]
fn an_access_under_a_running_lease_reaches_the_resource_and_back() {
    let mut fixture = ClientHostFixture::new();
    fixture.access(7, Duration::ZERO);
    assert_eq!(fixture.receive(), refused(7), "without a lease");
    fixture.acquire(Duration::from_secs(600));
    for (call, refused) in [(8, None), (9, Some("fenced".into()))] {
        fixture.access(call, Duration::from_millis(5));
        assert_eq!(fixture.receive(), Completion::Write { call, lock: "l".into(), token: 4 });
        fixture.send(&Command::ResourceAnswer { call, refused: refused.clone() });
        assert_eq!(fixture.receive(), Completion::Written { call, refused });
    }
    // A duplicate resource response is ignored, and a released lease is invalid.
    fixture.send(&Command::ResourceAnswer { call: 8, refused: None });
    fixture.call(10, LockOp::Release { token: 4 }.on("l"));
    fixture.access(11, Duration::ZERO);
    assert_eq!(fixture.receive(), refused(11));
}

#[test]
fn an_access_after_the_lease_is_refused() {
    let mut fixture = ClientHostFixture::new();
    fixture.acquire(Duration::ZERO);
    fixture.access(2, Duration::ZERO);
    assert_eq!(fixture.receive(), refused(2));
}

#[test]
fn a_pause_between_check_and_write_lets_a_stale_write_through() {
    let mut fixture = ClientHostFixture::new();
    let lease = Duration::from_millis(1500);
    fixture.acquire(lease);
    // The lease started before this instant.
    let acquired = std::time::Instant::now();
    fixture.access(2, Duration::from_millis(1000));
    // An answer to a later command shows that the access has passed its check.
    fixture.call(3, read("unset"));
    fixture.host.signal(Signal::SIGSTOP);
    fixture
        .channel
        .set_read_timeout(Some(lease.saturating_sub(acquired.elapsed()) + Duration::from_millis(1)))
        .unwrap();
    let silent = control::read_blocking::<Completion>(&mut fixture.channel);
    assert!(silent.is_err(), "a stopped process sent {silent:?}");
    assert!(acquired.elapsed() > lease);
    fixture.host.signal(Signal::SIGCONT);
    fixture.channel.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    assert_eq!(fixture.receive(), Completion::Write { call: 2, lock: "l".into(), token: 4 });
    // The next check detects the expiry.
    fixture.access(4, Duration::ZERO);
    assert_eq!(fixture.receive(), refused(4));
}

#[test]
fn the_process_ends_with_its_channel() {
    let mut fixture = ClientHostFixture::new();
    fixture.call(1, read("unset"));
    fixture.channel.shutdown(std::net::Shutdown::Both).unwrap();
    assert!(fixture.host.0.wait().unwrap().success());
}

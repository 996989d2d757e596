//! Shared test fixtures: a toy state machine, and nodes in child processes.
//!
//! A child is the test binary itself, re-executed with one test selected. That test does nothing unless its
//! configuration is in the environment.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use duress_core::history::{Function, Value as Any};
use duress_core::plugin::{Opts, Target};
use duress_kv::api::{ClientId, Key, Op, Refusal, Reply, Request, Response, Value};
use duress_kv::paxos::Paxos;
use duress_node_runtime::client::Client;
use duress_node_runtime::{NodeConfig, NodeError, NodeSettings, run_machine};
use duress_target_api::client::{Outcome, RetryPolicy};
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Protocol, RequestId, RequestOrigin,
    Role, Status,
};
use serde::{Deserialize, Serialize};

/// A register store with one fixed leader, `n1`: a write is acknowledged when the leader's log and
/// those of all other nodes have it. Not for faults: it waits for the others forever.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Toy {
    me: NodeId,
    nodes: u16,
    values: BTreeMap<Key, Value>,
    journal: Journal<Toy>,
    /// For each log position, the pending request and the number of acknowledgements.
    waiting: BTreeMap<u64, (RequestId, u16)>,
    position: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum ToyMessage {
    Store { position: u64, key: Key, value: Value },
    Stored { position: u64 },
}

impl Toy {
    fn status(&self) -> Status {
        let role = if self.me == NodeId(0) { Role::Leader } else { Role::Follower };
        Status { role, term: 1, leader: Some(NodeId(0)), commit_index: self.position, digest: self.position }
    }

    fn stored(&mut self, position: u64, effects: &mut Effects<Self>) {
        let Some((id, count)) = self.waiting.get_mut(&position) else { return };
        *count += 1;
        if *count == self.nodes {
            effects.respond(*id, Response { node: self.me, term: 1, result: Ok(Reply::Done) });
            self.waiting.remove(&position);
        }
    }
}

impl Machine for Toy {
    type Config = u16;
    type Message = ToyMessage;
    type Record = (Key, Value);
    type Timer = ();
    type Request = Request;
    type Response = Response;

    fn new(nodes: &u16, me: NodeId) -> Self {
        let journal = Journal::default();
        Toy { me, nodes: *nodes, values: BTreeMap::new(), journal, waiting: BTreeMap::new(), position: 0 }
    }

    fn step(&mut self, input: Input<Self>, _now: ClockReading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => {
                self.position = recovered.len() as u64;
                self.values.extend(recovered);
                effects.observe(Observation::Status(Toy::status(self)));
                effects.set_timer((), Duration::from_millis(1));
            }
            Input::Timer(()) => effects.observe(Observation::Committed { index: self.position, digest: 7 }),
            Input::Request { id, request } => {
                let mut result = match request.op {
                    Op::Write { .. } if self.me != NodeId(0) => Err(Refusal::NotLeader { leader: Some(NodeId(0)) }),
                    Op::Write { key, value } if key != "never" => {
                        self.position += 1;
                        let position = self.position;
                        self.values.insert(key.clone(), value.clone());
                        self.journal.append((key.clone(), value.clone()), effects);
                        self.waiting.insert(position, (id, 0));
                        for to in (1..self.nodes).map(NodeId) {
                            effects.send(to, ToyMessage::Store { position, key: key.clone(), value: value.clone() });
                        }
                        // The leader's own acknowledgement goes through the journal. The effect is only a marker.
                        let mine = Effect::Observe(Observation::Committed { index: position, digest: 0 });
                        self.journal.when_durable(mine, effects);
                        return;
                    }
                    // The request that is never answered.
                    Op::Write { .. } => return,
                    Op::Read { key } => Ok(Reply::Value(self.values.get(&key).cloned())),
                    Op::Scan { prefix } => {
                        let entries = self.values.iter().filter(|(key, _)| key.starts_with(prefix.as_str()));
                        Ok(Reply::Entries(entries.map(|(k, v)| (k.clone(), v.clone())).collect()))
                    }
                    Op::Txn { .. } | Op::Reconfigure(_) => Err(Refusal::NotSupported),
                    Op::Cas { .. } => Err(Refusal::CasMismatch { actual: Some("x".into()) }),
                    Op::Acquire { .. } => Ok(Reply::Granted(duress_kv::api::Token(4))),
                    Op::Renew { .. } | Op::Release { .. } => Err(Refusal::NotHolder),
                };
                if request.client == ClientId(13) {
                    result = Err(Refusal::Unknown);
                }
                effects.respond(id, Response { node: self.me, term: 1, result });
            }
            Input::Message { from, message: ToyMessage::Store { position, key, value } } => {
                self.position = self.position.max(position);
                self.values.insert(key.clone(), value.clone());
                self.journal.append((key, value), effects);
                self.journal.when_durable(Effect::Send { to: from, message: ToyMessage::Stored { position } }, effects);
            }
            Input::Message { message: ToyMessage::Stored { position }, .. } => self.stored(position, effects),
            Input::Durable { through } => {
                let mut held = Effects::default();
                self.journal.durable(through, &mut held);
                for effect in held.drain() {
                    match effect {
                        Effect::Observe(Observation::Committed { index, .. }) => self.stored(index, effects),
                        other => effects.push(other),
                    }
                }
            }
            Input::Fenced { node } => {
                effects.observe(Observation::Committed { index: u64::from(node.0), digest: 99 });
            }
        }
    }

    fn status(&self, _now: ClockReading) -> Status {
        Toy::status(self)
    }
}

/// The toy machine uses the bundled service's client protocol.
impl Protocol for Toy {
    fn target() -> &'static dyn Target {
        Paxos::target()
    }

    fn config(_: &Opts, _: u64) -> u16 {
        1
    }

    fn request(origin: RequestOrigin, op: &duress_core::history::Op) -> Option<Request> {
        Paxos::request(origin, op)
    }

    fn reply(op: &duress_core::history::Op, response: &Response) -> duress_target_api::Reply {
        Paxos::reply(op, response)
    }
}

/// Loopback addresses that stay free even while their node is down. The IP address is derived from the PID, and the
/// ports are below the ephemeral range.
pub(crate) fn free_addresses(count: usize) -> Vec<SocketAddr> {
    static NEXT: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let next = |_| SocketAddr::from(([127, 64 + high, middle, low], NEXT.fetch_add(1, Ordering::Relaxed)));
    // Another process may be listening on the wildcard address.
    (0..count + 100).map(next).filter(|address| TcpStream::connect(address).is_err()).take(count).collect()
}

/// The addresses and data directory of a test cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LoopbackLayout {
    pub(crate) peers: Vec<SocketAddr>,
    pub(crate) http: Vec<SocketAddr>,
    pub(crate) directory: PathBuf,
}

impl LoopbackLayout {
    pub(crate) fn new(nodes: usize, directory: &Path) -> LoopbackLayout {
        let mut addresses = free_addresses(nodes * 2);
        let http = addresses.split_off(nodes);
        LoopbackLayout { peers: addresses, http, directory: directory.to_path_buf() }
    }

    pub(crate) fn node(&self, id: u16, target: &str, config: serde_json::Value) -> NodeConfig {
        let NodeSettings { id, cluster, peers, http, http_peers, data_dir, .. } = self.settings(id, "");
        NodeConfig { id, cluster, peers, http, http_peers, data_dir, target: target.into(), config, generation: 0 }
    }

    pub(crate) fn settings(&self, id: u16, mode: &'static str) -> NodeSettings {
        NodeSettings {
            id: NodeId(id),
            cluster: None,
            peers: self.peers.clone(),
            http: self.http[usize::from(id)],
            http_peers: self.http.clone(),
            data_dir: self.directory.join(format!("n{}", id + 1)),
            mode,
        }
    }
}

/// Runs a toy node in this process, on a thread.
pub(crate) fn spawn_toy(
    layout: &LoopbackLayout,
    id: u16,
    control: Option<UnixStream>,
) -> std::thread::JoinHandle<Result<(), NodeError>> {
    let settings = layout.settings(id, "toy");
    let nodes = layout.peers.len() as u16;
    std::thread::spawn(move || run_machine::<Toy>(settings, &nodes, control))
}

/// A process that is killed when the test is over, however that happens.
#[derive(Debug)]
pub(crate) struct Process(pub(crate) Child);

impl Process {
    /// Starts this test program again, running only `test`, with `value` in the environment.
    pub(crate) fn reexec(test: &str, value: &str, control: Option<UnixStream>) -> Process {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", test, "--nocapture", "--test-threads=1"]).env(CHILD, value);
        command.stderr(Stdio::inherit()).stdout(Stdio::piped()).stdin(Stdio::null());
        if let Some(control) = control {
            command.stdin(Stdio::from(OwnedFd::from(control)));
        }
        Process(command.spawn().unwrap())
    }

    pub(crate) fn signal(&self, signal: nix::sys::signal::Signal) {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(self.0.id() as i32), signal).unwrap();
        // SIGSTOP is asynchronous, so the process may briefly keep responding.
        while signal == nix::sys::signal::Signal::SIGSTOP && !self.is_stopped() {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    fn is_stopped(&self) -> bool {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.0.id())).unwrap();
        stat.rsplit(") ").next().unwrap().starts_with('T')
    }

    pub(crate) fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The environment variable that carries a child's configuration.
const CHILD: &str = "DURESS_TEST_CHILD";

/// A child's configuration, if this process is one.
pub(crate) fn child() -> Option<String> {
    std::env::var(CHILD).ok()
}

/// A child's control channel: its standard input.
pub(crate) fn child_control() -> UnixStream {
    use std::os::fd::AsFd;
    UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned().unwrap())
}

/// Retries until success, for at most ten seconds.
pub(crate) fn eventually<T, E: std::fmt::Debug>(description: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(seen) if started.elapsed() > Duration::from_secs(10) => {
                panic!("{description}: after 10 s still {seen:?}")
            }
            Err(_) => std::thread::yield_now(),
        }
    }
}

pub(crate) fn policy() -> RetryPolicy {
    RetryPolicy {
        timeout: Duration::from_secs(5),
        attempt_timeout: Duration::from_secs(2),
        max_attempts: 200,
        backoff: Duration::from_millis(20),
        exactly_once: false,
        roam: false,
    }
}

/// Makes one call.
pub(crate) async fn call(
    client: &Client,
    id: u64,
    sequence: u64,
    op: &duress_core::history::Op,
    first: NodeId,
) -> Outcome<duress_target_api::Reply> {
    client.call(RequestOrigin { client: id, sequence }, op, first).await
}

/// The result of a call, if it succeeded.
pub(crate) fn answer(outcome: &Outcome<duress_target_api::Reply>) -> Option<&Any> {
    match outcome {
        Outcome::Ok { answer, .. } => Some(&answer.result),
        _ => None,
    }
}

pub(crate) fn write(key: &str, value: &str) -> duress_core::history::Op {
    duress_core::history::Op::on(Function::Write, key, value)
}

pub(crate) fn read(key: &str) -> duress_core::history::Op {
    duress_core::history::Op::on(Function::Read, key, Any::Nil)
}

/// Sends one JSON operation to `POST /op`.
pub(crate) fn op(address: SocketAddr, op: &str) -> std::io::Result<(u16, String, serde_json::Value)> {
    http(address, "POST /op", op)
}

/// Sends a raw HTTP request. Returns the status, headers and body.
pub(crate) fn http(
    address: SocketAddr,
    request: &str,
    body: &str,
) -> std::io::Result<(u16, String, serde_json::Value)> {
    use std::io::{Read, Write};
    let mut stream = std::net::TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    write!(
        stream,
        "{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let broken = || std::io::Error::other(format!("not HTTP: {text}"));
    let (head, body) = text.split_once("\r\n\r\n").ok_or_else(broken)?;
    let code = head.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or_else(broken)?;
    Ok((code, head.to_ascii_lowercase(), serde_json::from_str(body).unwrap_or(serde_json::Value::Null)))
}

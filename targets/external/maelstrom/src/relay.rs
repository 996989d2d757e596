//! The relay of one node: routes messages between the program's pipes and the other hosts.
//!
//! Clients connect over TCP. Other nodes and the services are reached over [`Link`]s. The relay also initializes the
//! node, counts its messages and reports output that violates the protocol.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use duress_adapter::MonitorReport;
use duress_core::history::{Fact, Value};
use duress_core::seed::Seed;
use duress_node_runtime::tasks::spawn;
use duress_process::send_json;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use smol_str::SmolStr;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::pipe;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::config::{PORT, RelayConfig};
use crate::link::{self, Link};
use crate::mailbox::Mailbox;
use crate::message::{Envelope, Message, is_client, object};
use crate::schema;
use crate::services::is_service;
use crate::setup::{self, Diagnosis, SETUP_CLIENT, SETUP_TIMEOUT};

/// The longest line that a node may print, in bytes.
const MAX_LINE: usize = 64 << 20;
/// How many replies may wait for one client connection.
const MAX_REPLIES: usize = 10_000;
/// How many protocol violations one incarnation of a node reports.
const MAX_VIOLATIONS: u64 = 10;
/// How long the first incarnation waits for the other hosts before it initializes its node anyway.
const PEERS_TIMEOUT: Duration = Duration::from_secs(15);
const PIPE_POLL_INTERVAL: Duration = Duration::from_millis(20);
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// Runs the relay until the controller closes the control channel.
pub(crate) fn run(config: RelayConfig, control: UnixStream) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // Unlike the runtime's main future, a task is woken without a system call.
    let relay = runtime.spawn(async {
        let (mut commands, mut controller) = duress_node_runtime::control::split(control)?;
        let (reports, mut pending) = mpsc::channel(64);
        let closed = async {
            let mut ignored = [0; 1024];
            while !matches!(commands.read(&mut ignored).await, Ok(0) | Err(_)) {}
        };
        let forward = async {
            while let Some(report) = pending.recv().await {
                send_json(&mut controller, &report).await?;
            }
            Ok(())
        };
        tokio::select! {
            () = closed => Ok(()),
            end = forward => end,
            end = Relay::new(config, reports)?.serve() => end,
        }
    });
    runtime.block_on(relay).unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

struct Relay {
    config: RelayConfig,
    reports: mpsc::Sender<MonitorReport>,
    /// Messages for the program.
    mailbox: Mailbox,
    /// By the index of the peer in `config.hosts`.
    links: OnceLock<BTreeMap<usize, Link>>,
    /// The connection on which each client sent its last request.
    clients: Mutex<BTreeMap<SmolStr, mpsc::Sender<String>>>,
    /// The `msg_id` of the setup request in progress, and the receiver of its reply.
    setup_reply: Mutex<Option<(Json, oneshot::Sender<Json>)>>,
    /// The start of what the program has printed since the last setup request.
    setup_output: Mutex<Vec<u8>>,
    message_log: Option<File>,
    /// Server messages: those that the node sent, and the services' replies to it.
    messages: AtomicU64,
    /// Messages lost to a full queue.
    dropped: AtomicU64,
    received: AtomicU64,
    violations: AtomicU64,
}

fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

impl Relay {
    fn new(config: RelayConfig, reports: mpsc::Sender<MonitorReport>) -> io::Result<Arc<Relay>> {
        let logs = config.log_send || config.log_recv;
        Ok(Arc::new(Relay {
            mailbox: Mailbox::new(config.latency, Seed(config.node as u64)),
            message_log: logs.then(|| append_to(&config.directory.join("messages.log"))).transpose()?,
            config,
            reports,
            links: OnceLock::new(),
            clients: Mutex::default(),
            setup_reply: Mutex::default(),
            setup_output: Mutex::default(),
            messages: AtomicU64::new(0),
            dropped: AtomicU64::new(0),
            received: AtomicU64::new(0),
            violations: AtomicU64::new(0),
        }))
    }

    fn name(&self) -> &str {
        &self.config.names[self.config.node]
    }

    async fn serve(self: Arc<Self>) -> io::Result<()> {
        let RelayConfig { names, hosts, node, directory, topology, .. } = &self.config;
        let pipes = directory.join("pipes");
        let stdout = pipe::OpenOptions::new().open_receiver(pipes.join("out"))?;
        // Opening fails until the program's shell has opened the other end.
        let stdin = loop {
            match pipe::OpenOptions::new().open_sender(pipes.join("in")) {
                Ok(stdin) => break stdin,
                Err(_) => sleep(PIPE_POLL_INTERVAL).await,
            }
        };
        // Queued before the links open, so that it is the first message that the node reads.
        let init = self.request(json!({"type": "init", "msg_id": 1, "node_id": self.name(), "node_ids": names}));
        let mut links = BTreeMap::new();
        for peer in (0..hosts.len()).filter(|peer| peer != node) {
            let relay = self.clone();
            links.insert(peer, Link::open(hosts, *node, peer, move |line| relay.receive(line))?);
        }
        let links = self.links.get_or_init(|| links);
        // Nodes often send messages as soon as they are initialized. After a restart, peers may rightly be down.
        let is_first = File::create_new(pipes.join("started")).is_ok();
        if is_first {
            let all_up = async {
                for link in links.values() {
                    link.wait_for_peer().await;
                }
            };
            let _ = timeout(PEERS_TIMEOUT, all_up).await;
        }
        spawn(self.clone().write_stdin(stdin));
        spawn(self.clone().read_stdout(stdout));
        // Maelstrom checks only the type of the reply to `init`.
        self.check_setup("init", 1, init, false, is_first).await;
        if let Some(topology) = topology {
            let named = |nodes: &Vec<usize>| nodes.iter().map(|node| names[*node].as_str()).collect::<Json>();
            let topology = object(names.iter().cloned().zip(topology.iter().map(named)));
            let reply = self.request(json!({"type": "topology", "msg_id": 2, "topology": topology}));
            self.check_setup("topology", 2, reply, self.config.strict, is_first).await;
        }
        // Listening only now lets a successful connection stand for an initialized node.
        let listener = TcpListener::bind((hosts[*node], PORT)).await?;
        let _ = self.reports.send(self.fact("maelstrom-init", self.name().into())).await;
        let _ = self.reports.send(MonitorReport::Ready).await;
        spawn(self.clone().report_counters());
        loop {
            spawn(self.clone().serve_client(listener.accept().await?.0));
        }
    }

    fn request(&self, body: Json) -> oneshot::Receiver<Json> {
        let (sender, reply) = oneshot::channel();
        *self.setup_reply.lock() = Some((body["msg_id"].clone(), sender));
        self.setup_output.lock().clear();
        self.receive(&Message { src: SETUP_CLIENT.into(), dest: self.name().into(), body }.line());
        reply
    }

    /// Waits for the reply to a setup request. The controller bounds the wait.
    async fn check_setup(
        &self,
        request: &str,
        id: u64,
        mut reply: oneshot::Receiver<Json>,
        strict: bool,
        is_first: bool,
    ) {
        let body = match timeout(SETUP_TIMEOUT, &mut reply).await {
            Ok(body) => body,
            Err(_) => {
                // After a restart, a fault can explain the delay.
                if is_first {
                    self.report_overdue(request, id);
                }
                reply.await
            }
        };
        let body = body.unwrap_or_default();
        let problem = match schema::check(request, &[], &body, strict) {
            Ok(()) if body["in_reply_to"] == id => return,
            Ok(()) => format!("the reply to `{request}` needs `in_reply_to: {id}`"),
            Err(problem) => problem,
        };
        self.violation(&problem, &body.to_string());
    }

    fn fact(&self, kind: &str, value: Value) -> MonitorReport {
        MonitorReport::Fact(Fact { node: self.config.host.clone(), what: kind.into(), value })
    }

    fn report_overdue(&self, request: &str, id: u64) {
        let output = String::from_utf8_lossy(&self.setup_output.lock()).into_owned();
        let Diagnosis { problem, line, is_violation } = setup::diagnose(request, id, &output);
        self.report(if is_violation { "setup-violation" } else { "setup-overdue" }, &problem, line);
    }

    fn violation(&self, problem: &str, line: &str) {
        if self.violations.fetch_add(1, Ordering::Relaxed) < MAX_VIOLATIONS {
            self.report("protocol-violation", problem, line);
        }
    }

    /// Reports a problem to the controller, and in the node's log in case the node never gets ready.
    fn report(&self, kind: &str, problem: &str, line: &str) {
        let text = if line.is_empty() { problem.to_owned() } else { format!("{problem}: `{}`", line.trim_end()) };
        let text = duress_logs::one_line(&text, 400);
        if let Ok(mut log) = append_to(&self.config.directory.join("log")) {
            let _ = writeln!(log, "duress: {text}");
        }
        let _ = self.reports.try_send(self.fact(kind, text.as_str().into()));
    }

    async fn report_counters(self: Arc<Self>) {
        let mut reported = (0, 0);
        let mut overflows = 0;
        loop {
            sleep(REPORT_INTERVAL).await;
            let messages = self.messages.load(Ordering::Relaxed);
            overflows = link::overflows().unwrap_or(overflows);
            let dropped = self.dropped.load(Ordering::Relaxed) + overflows;
            if messages != reported.0 {
                let _ = self.reports.send(MonitorReport::Sent(messages)).await;
            }
            if dropped > reported.1 {
                let _ = self.reports.send(self.fact("messages-dropped", (dropped - reported.1).into())).await;
            }
            reported = (messages, dropped);
        }
    }

    fn log(&self, direction: &str, line: &str) {
        if let Some(mut log) = self.message_log.as_ref() {
            let _ = log.write_all(format!("{direction} {line}").as_bytes());
        }
    }

    fn count_if_dropped(&self, queued: bool) {
        self.dropped.fetch_add(u64::from(!queued), Ordering::Relaxed);
    }

    /// Queues a message for the program.
    fn receive(&self, line: &str) {
        if let Ok(envelope) = Envelope::parse(line) {
            self.deliver(&envelope, line);
        }
    }

    fn deliver(&self, envelope: &Envelope, line: &str) {
        self.messages.fetch_add(u64::from(is_service(&envelope.src)), Ordering::Relaxed);
        // Maelstrom numbers the messages that it delivers, and some nodes require the field.
        let id = self.received.fetch_add(1, Ordering::Relaxed);
        let line = match envelope.other.contains_key("id") {
            true => line.to_owned(),
            false => line.replacen('{', &format!("{{\"id\":{id},"), 1),
        };
        self.count_if_dropped(self.mailbox.push(line, !envelope.involves_client()));
    }

    async fn write_stdin(self: Arc<Self>, mut stdin: pipe::Sender) {
        loop {
            let line = self.mailbox.pop().await;
            if self.config.log_recv {
                self.log("recv", &line);
            }
            if stdin.write_all(line.as_bytes()).await.is_err() {
                return;
            }
        }
    }

    async fn read_stdout(self: Arc<Self>, stdout: pipe::Receiver) {
        let mut stdout = BufReader::new(stdout);
        let mut bytes = Vec::new();
        let mut follows_notice = false;
        // A last line without a newline was cut off by the end of the process.
        while let Ok(buffered @ [_, ..]) = stdout.fill_buf().await {
            let length = buffered.iter().position(|byte| *byte == b'\n').map_or(buffered.len(), |at| at + 1);
            bytes.extend_from_slice(&buffered[..length]);
            self.keep_setup_output(&buffered[..length]);
            stdout.consume(length);
            if bytes.ends_with(b"\n") {
                let line = String::from_utf8_lossy(&bytes);
                // The Antithesis SDK for Python prints this notice and a blank line.
                let is_notice = line.starts_with("Assertion output will be sent to: ");
                let is_blank = std::mem::replace(&mut follows_notice, is_notice) && line == "\n";
                if !(is_notice || is_blank)
                    && let Err(problem) = self.route(&line)
                {
                    self.violation(&problem, &line);
                }
                bytes.clear();
            } else if bytes.len() >= MAX_LINE {
                self.violation("a line on stdout is longer than 64 MiB", &String::from_utf8_lossy(&bytes[..1000]));
                bytes.clear();
            }
        }
    }

    fn keep_setup_output(&self, bytes: &[u8]) {
        let mut output = self.setup_output.lock();
        let room = setup::MAX_OUTPUT - output.len();
        output.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    /// Sends a line that the program printed to its destination.
    fn route(&self, line: &str) -> Result<(), String> {
        let RelayConfig { names, hosts, node, strict, log_send, .. } = &self.config;
        let envelope = Envelope::parse(line).map_err(|error| match error.is_data() {
            true => format!("malformed message on stdout ({error})"),
            false => "text on stdout is not a JSON message (log to stderr)".to_owned(),
        })?;
        let Envelope { src, dest, other, .. } = &envelope;
        for (field, name) in [("src", src), ("dest", dest)] {
            if !(names.iter().any(|known| known == name.as_str()) || is_client(name) || is_service(name)) {
                return Err(format!("`{field}` is not a node, client or service"));
            }
        }
        if *log_send {
            self.log("send", line);
        }
        self.messages.fetch_add(u64::from(!envelope.involves_client()), Ordering::Relaxed);
        let send = |peer: usize| {
            let link = self.links.get().and_then(|links| links.get(&peer));
            self.count_if_dropped(link.is_some_and(|link| link.send(line.to_owned())));
        };
        match names.iter().position(|name| name == dest.as_str()) {
            Some(peer) if peer == *node => self.deliver(&envelope, line),
            Some(peer) => send(peer),
            None if is_service(dest) => send(names.len()),
            None if dest == SETUP_CLIENT => {
                let body = Message::parse(line).map(|message| message.body).unwrap_or_default();
                // A reply that lacks `in_reply_to` is taken too, so that the mistake is reported instead of a timeout.
                let unaddressed =
                    body["in_reply_to"].is_null() && (body["type"] == "init_ok" || body["type"] == "topology_ok");
                if let Some((_, waiting)) =
                    self.setup_reply.lock().take_if(|(id, _)| body["in_reply_to"] == *id || unaddressed)
                {
                    let _ = waiting.send(body);
                }
            }
            None => match self.clients.lock().get(dest) {
                Some(connection) => drop(connection.try_send(line.to_owned())),
                // Another node took the request, and the client may be on any client host.
                None => (names.len()..hosts.len()).for_each(send),
            },
        }
        match other.keys().find(|field| *strict && *field != "id") {
            Some(field) => Err(format!("message has the unexpected top-level field `{field}`")),
            None => Ok(()),
        }
    }

    /// Serves a connection from a client host. Clients take turns on it.
    async fn serve_client(self: Arc<Self>, stream: TcpStream) {
        let _ = stream.set_nodelay(true);
        let (reading, mut writing) = stream.into_split();
        let (connection, mut replies) = mpsc::channel::<String>(MAX_REPLIES);
        spawn(async move {
            while let Some(reply) = replies.recv().await
                && writing.write_all(reply.as_bytes()).await.is_ok()
            {}
        });
        let mut requests = BufReader::new(reading).lines();
        while let Ok(Some(line)) = requests.next_line().await {
            let Ok(envelope) = Envelope::parse(&line) else { continue };
            self.deliver(&envelope, &(line + "\n"));
            self.clients.lock().insert(envelope.src, connection.clone());
        }
        self.clients.lock().retain(|_, other| !other.same_channel(&connection));
    }
}

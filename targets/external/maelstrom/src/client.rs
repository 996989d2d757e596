//! A client host: sends operations to the nodes' relays. The first client host also runs the services.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use duress_clients::{ClientReply, with_backoff};
use duress_core::history::{Op, Value};
use duress_core::seed::Seed;
use duress_node_runtime::client_host::{ClientHostError, TargetClient, run_client_host_with};
use duress_node_runtime::tasks::spawn;
use duress_target_api::client::Outcome;
use duress_target_api::{NodeId, Reply, RequestOrigin};
use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::config::{ClientConfig, PORT};
use crate::link::Link;
use crate::mailbox::Mailbox;
use crate::message::Message;
use crate::rpc::{self, MaelstromWorkload};
use crate::services::{self, is_service};

/// Runs the client host until the controller closes the control channel.
pub(crate) fn run(config: ClientConfig, control: UnixStream) -> Result<(), ClientHostError> {
    let start = move || {
        let pending = Pending::default();
        let links = open_links(&config, &pending).map_err(|error| format!("cannot open links to the nodes: {error}"));
        let idle = config.names.iter().map(|_| Mutex::default()).collect();
        Client { config, idle, pending, links }
    };
    run_client_host_with(start, control)
}

/// Requests in flight, by client name and `msg_id`. Any node may send the reply.
type Pending = Arc<Mutex<HashMap<(String, u64), oneshot::Sender<Json>>>>;

type Connection = Lines<BufReader<TcpStream>>;

/// Hands a reply to the request that waits for it. Like Maelstrom, clients ignore all other messages.
fn dispatch(pending: &Pending, Message { dest, body, .. }: Message) {
    if let Some(waiting) = body["in_reply_to"].as_u64().and_then(|id| pending.lock().remove(&(dest, id))) {
        let _ = waiting.send(body);
    }
}

/// Opens a link to every node, for requests to the services and for replies that come without a connection.
fn open_links(config: &ClientConfig, pending: &Pending) -> io::Result<()> {
    let ClientConfig { names, hosts, latency, .. } = config;
    // All client hosts get the same configuration. This host's address is the one that can be bound.
    let local = (names.len()..hosts.len()).find(|host| UdpSocket::bind((hosts[*host], 0)).is_ok());
    let local = local.ok_or(ErrorKind::AddrNotAvailable)?;
    let requests = Arc::new(Mailbox::new(*latency, Seed(local as u64)));
    let mut links = HashMap::new();
    for (node, name) in names.iter().enumerate() {
        let pending = pending.clone();
        let requests = requests.clone();
        let deliver = move |line: &str| match Message::parse(line) {
            Ok(message) if is_service(&message.dest) => drop(requests.push(line.to_owned(), true)),
            Ok(message) => dispatch(&pending, message),
            Err(error) => eprintln!("unreadable message from a node: {error}"),
        };
        links.insert(name.clone(), Link::open(hosts, local, node, deliver)?);
    }
    spawn(services::serve(requests, links));
    Ok(())
}

#[derive(Debug)]
struct Client {
    config: ClientConfig,
    /// Idle connections to each node.
    idle: Vec<Mutex<Vec<Connection>>>,
    pending: Pending,
    /// If the links could not be opened, every probe fails with the reason, and the run does not start.
    links: Result<(), String>,
}

impl Client {
    async fn connect(&self, node: usize, deadline: Instant) -> Result<Connection, ClientReply> {
        let Ok(Ok(stream)) = timeout_at(deadline, TcpStream::connect((self.config.hosts[node], PORT))).await else {
            return Err(ClientReply::failed("unreachable"));
        };
        let _ = stream.set_nodelay(true);
        Ok(BufReader::new(stream).lines())
    }

    /// An idle connection that the node has not closed since its last use.
    fn reuse(&self, node: usize) -> Option<Connection> {
        let mut idle = self.idle[node].lock();
        std::iter::from_fn(|| idle.pop()).find_map(|mut connection| {
            let read = connection.get_mut().get_ref().try_read(&mut [0]);
            read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock).then_some(connection)
        })
    }

    /// Sends a request and returns the body of its reply.
    async fn call(
        &self,
        connection: &mut Connection,
        mut request: Message,
        id: u64,
        deadline: Instant,
    ) -> Result<Json, ClientReply> {
        request.body["msg_id"] = id.into();
        let key = (request.src.clone(), id);
        let (sender, reply) = oneshot::channel();
        self.pending.lock().insert(key.clone(), sender);
        let until_closed = async {
            connection.get_mut().write_all(request.line().as_bytes()).await?;
            while let Some(line) = connection.next_line().await? {
                if let Ok(message) = Message::parse(&line) {
                    dispatch(&self.pending, message);
                }
            }
            io::Result::Ok(())
        };
        let outcome = tokio::select! {
            reply = timeout_at(deadline, reply) => reply.ok().and_then(Result::ok).ok_or("timeout"),
            _ = until_closed => Err("connection-lost"),
        };
        self.pending.lock().remove(&key);
        outcome.map_err(ClientReply::unknown)
    }

    async fn perform(&self, origin: RequestOrigin, op: &Op, node: usize) -> Result<Value, ClientReply> {
        let ClientConfig { names, serves, timeout, strict, .. } = &self.config;
        let deadline = Instant::now() + *timeout;
        self.links.as_ref().map_err(ClientReply::failed)?;
        let name = names.get(node).ok_or_else(|| ClientReply::failed("no-such-node"))?;
        if op.is_probe() {
            // Maelstrom sends nodes nothing but the workload, so a probe goes no further than the relay.
            return self.connect(node, deadline).await.map(|_| Value::Nil);
        }
        let request = serves.request(op).ok_or_else(|| ClientReply::failed("not-supported"))?;
        let mut connection = match self.reuse(node) {
            Some(connection) => connection,
            None => self.connect(node, deadline).await?,
        };
        // The relay is client 0.
        let message =
            |body: &Json| Message { src: format!("c{}", origin.client + 1), dest: name.clone(), body: body.clone() };
        // A poll takes two requests.
        let id = if *serves == MaelstromWorkload::Kafka { 2 * origin.sequence } else { origin.sequence };
        let reply = self.call(&mut connection, message(&request), id, deadline).await?;
        let mut result = serves.result(op, &request, &reply, *strict);
        if let (Ok(_), Some(commit)) = (&result, rpc::commit_request(&reply)) {
            let reply = self.call(&mut connection, message(&commit), id + 1, deadline).await?;
            result = serves.result(op, &commit, &reply, *strict).and(result);
        }
        self.idle[node].lock().push(connection);
        result
    }
}

impl TargetClient for Client {
    async fn invoke(&self, origin: RequestOrigin, op: &Op, first: NodeId) -> Outcome<Reply> {
        let answer =
            async { self.perform(origin, op, first.0.into()).await.map_or_else(|answer| answer, ClientReply::ok) };
        with_backoff(answer, first).await
    }

    fn set_address(&self, _node: NodeId, _address: SocketAddr) {}
}

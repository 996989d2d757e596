//! The clients of an exec target: a user's program, or a built-in client for a common protocol.
//!
//! A failure of a client is never a failure of the harness. The operation is recorded as indeterminate, with the
//! reason, unless it is proven to have had no effect.
//!
//! - [`options`] and [`plan`] declare and validate `target.client`.
//! - [`lines`] runs a user's program.
//! - [`sessions`] pools the connections of the built-in clients, and [`call`] is one operation on a connection.
//! - [`template`] builds requests, and [`values`] decodes results.

mod amqp;
mod call;
mod failure;
mod http;
mod lines;
mod mysql;
mod nats;
mod net;
pub(crate) mod options;
pub(crate) mod plan;
mod postgres;
mod redis;
#[cfg(test)]
mod servers;
mod sessions;
mod sql;
mod template;
mod tls;
mod values;
mod zookeeper;

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_core::history::{Host, Op};
use duress_runtime::client_host::{Asks, ClientHostError, run_client_host_of};
use duress_target_api::client::{Disposition, Outcome};
use duress_target_api::{Asker, NodeId, Reply};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};

use self::net::Nodes;
use self::plan::{Asking, Clients};
use self::sessions::Sessions;

/// An operation that doesn't succeed takes at least this long: a client that is refused at once would ask
/// thousands of times a second.
const BREATH: Duration = Duration::from_millis(20);

/// Runs the clients of a client host until the control channel ends.
pub(crate) fn run(clients: Clients, control: UnixStream) -> Result<(), ClientHostError> {
    run_client_host_of(move || Askers::new(clients), control)
}

/// What asks the nodes.
#[derive(Debug)]
struct Askers {
    nodes: Vec<(Host, Ipv4Addr)>,
    how: How,
    timeout: Duration,
    connect: Option<Vec<u16>>,
}

#[derive(Debug)]
enum How {
    Programs(lines::Programs),
    Http(Sessions<http::Http>),
    Redis(Sessions<redis::Redis>),
    Postgres(Sessions<postgres::Postgres>),
    Mysql(Sessions<mysql::Mysql>),
    Zookeeper(Sessions<zookeeper::Zookeeper>),
    Amqp(Sessions<amqp::Amqp>),
    Nats(Sessions<nats::Nats>),
}

impl Askers {
    fn new(clients: Clients) -> Askers {
        let Clients { nodes, asking, timeout, connect, workload } = clients;
        let all = Nodes(nodes.clone());
        let how = match asking {
            Asking::Programs(commands) => {
                let names = nodes.iter().map(|(name, _)| name.clone()).collect();
                How::Programs(lines::Programs::new(commands, names, timeout))
            }
            Asking::Http(config) => How::Http(Sessions::new(config, all, &workload, timeout)),
            Asking::Redis(config) => How::Redis(Sessions::new(config, all, &workload, timeout)),
            Asking::Postgres(config) => How::Postgres(Sessions::new(config, all, &workload, timeout)),
            Asking::Mysql(config) => How::Mysql(Sessions::new(config, all, &workload, timeout)),
            Asking::Zookeeper(config) => How::Zookeeper(Sessions::new(config, all, &workload, timeout)),
            Asking::Amqp(config) => How::Amqp(Sessions::new(config, all, &workload, timeout)),
            Asking::Nats(config) => How::Nats(Sessions::new(config, all, &workload, timeout)),
        };
        Askers { nodes, how, timeout, connect }
    }

    async fn connects(&self, node: usize, ports: &[u16]) -> Answer {
        let Some(((_, address), port)) = self.nodes.get(node).zip(ports.get(node)) else {
            return Answer::failed("no-such-node");
        };
        match timeout(self.timeout, TcpStream::connect((*address, *port))).await {
            Ok(Ok(_)) => Answer::ok(duress_core::history::Value::Nil),
            _ => Answer::failed("unreachable"),
        }
    }
}

impl Asks for Askers {
    async fn ask(&self, who: Asker, op: &Op, first: NodeId) -> Outcome<Reply> {
        let node = usize::from(first.0);
        let answer = async {
            match (&self.connect, &self.how) {
                (Some(ports), _) if op.is_probe() => self.connects(node, ports).await,
                (_, How::Programs(programs)) => programs.ask(who, op, node).await,
                (_, How::Http(http)) => http.ask(op, node).await,
                (_, How::Redis(redis)) => redis.ask(op, node).await,
                (_, How::Postgres(postgres)) => postgres.ask(op, node).await,
                (_, How::Mysql(mysql)) => mysql.ask(op, node).await,
                (_, How::Zookeeper(zookeeper)) => zookeeper.ask(op, node).await,
                (_, How::Amqp(amqp)) => amqp.ask(op, node).await,
                (_, How::Nats(nats)) => nats.ask(op, node).await,
            }
        };
        unhurried(answer, first).await
    }

    /// Programs are told addresses when they are started, so none of these nodes ever moves.
    fn moved(&self, _node: NodeId, _address: SocketAddr) {}
}

/// What `asked` has answered, after a breath if it did not succeed.
pub(crate) async fn unhurried(answer: impl Future<Output = Answer>, asked: NodeId) -> Outcome<Reply> {
    let began = Instant::now();
    let answer = answer.await;
    if answer.reply.disposition != Disposition::Ok {
        sleep_until(began + BREATH).await;
    }
    answer.outcome(asked)
}

/// How an operation ended, and which node answered.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer {
    reply: Reply,
    /// Whether a reply that names no node came from the node to which the operation was assigned.
    from_assigned_node: bool,
}

impl Answer {
    fn of(reply: Reply) -> Answer {
        Answer { reply, from_assigned_node: true }
    }

    pub(crate) fn ok(value: duress_core::history::Value) -> Answer {
        Answer::of(Reply::ok(value))
    }

    /// It certainly did not happen, for this reason.
    pub(crate) fn failed(why: impl Into<smol_str::SmolStr>) -> Answer {
        Answer::of(Reply::refused(Disposition::Fail, why))
    }

    /// Nobody knows whether it happened, for this reason.
    pub(crate) fn unknown(why: impl Into<smol_str::SmolStr>) -> Answer {
        Answer::of(Reply::refused(Disposition::Unknown, why))
    }

    /// Said by another node, or in a term.
    pub(crate) fn by(mut self, node: Option<NodeId>, term: Option<u64>) -> Answer {
        (self.reply.node, self.reply.term) = (node, term);
        self
    }

    /// Names the node that answered. `None` is a server that is not known to be a node.
    fn answered_by(self, node: Option<usize>) -> Answer {
        Answer { from_assigned_node: false, ..self.by(node.map(|node| NodeId(node as u16)), None) }
    }

    fn outcome(self, asked: NodeId) -> Outcome<Reply> {
        let answer = Reply { node: self.reply.node.or(self.from_assigned_node.then_some(asked)), ..self.reply };
        let node = answer.node.unwrap_or(asked);
        match answer.disposition {
            Disposition::Ok => Outcome::Ok { answer, node },
            Disposition::Fail => Outcome::Failed { answer: Some(answer) },
            _ => Outcome::Unknown { answer: Some(answer) },
        }
    }
}

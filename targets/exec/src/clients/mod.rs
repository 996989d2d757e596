//! Who asks the nodes: a program of the user's, or requests that the scenario declares: by HTTP, or in the
//! language of a server that many speak.
//!
//! Whatever goes wrong with a client is no fault of the harness: the operation ends as unknown, with the
//! reason, unless it is certain that it was never sent.

pub(crate) mod amqp;
mod lines;
pub(crate) mod mysql;
pub(crate) mod nats;
pub(crate) mod options;
pub(crate) mod plan;
pub(crate) mod postgres;
pub(crate) mod redis;
pub(crate) mod requests;
#[cfg(test)]
mod servers;
pub(crate) mod sessions;
mod written;
pub(crate) mod zookeeper;

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_driver::client_host::{Asks, ClientHostError, run_client_host_of};
use duress_history::{Host, Op};
use duress_machine::client::{Disposition, Outcome};
use duress_machine::{Asker, NodeId, Reply};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};

use self::plan::{Asking, Clients};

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
    connect: Option<u16>,
}

#[derive(Debug)]
enum How {
    Programs(lines::Programs),
    Http(requests::Http),
    Redis(sessions::Sessions<redis::Redis>),
    Postgres(sessions::Sessions<postgres::Postgres>),
    Mysql(sessions::Sessions<mysql::Mysql>),
    Zookeeper(sessions::Sessions<zookeeper::Zookeeper>),
    Amqp(sessions::Sessions<amqp::Amqp>),
    Nats(sessions::Sessions<nats::Nats>),
}

impl Askers {
    fn new(clients: Clients) -> Askers {
        let Clients { nodes, asking, timeout, connect, .. } = clients;
        let servers = |port| nodes.iter().map(|(_, address)| (*address, port).into()).collect();
        let how = match asking {
            Asking::Programs(commands) => {
                let names = nodes.iter().map(|(name, _)| name.clone()).collect();
                How::Programs(lines::Programs::new(commands, names, timeout))
            }
            Asking::Http { port, requests } => How::Http(requests::Http::new(servers(port), requests, timeout)),
            Asking::Redis(language) => How::Redis(sessions::Sessions::new(servers(language.port), language, timeout)),
            Asking::Amqp(language) => How::Amqp(sessions::Sessions::new(servers(language.port), language, timeout)),
            Asking::Nats(language) => How::Nats(sessions::Sessions::new(servers(language.port), language, timeout)),
            Asking::Zookeeper(language) => {
                How::Zookeeper(sessions::Sessions::new(servers(language.port), language, timeout))
            }
            Asking::Mysql(language) => How::Mysql(sessions::Sessions::new(servers(language.port), language, timeout)),
            Asking::Postgres(language) => {
                How::Postgres(sessions::Sessions::new(servers(language.port), language, timeout))
            }
        };
        Askers { nodes, how, timeout, connect }
    }

    async fn connects(&self, node: usize, port: u16) -> Answer {
        let Some((_, address)) = self.nodes.get(node) else { return Answer::failed("no-such-node") };
        match timeout(self.timeout, TcpStream::connect((*address, port))).await {
            Ok(Ok(_)) => Answer::ok(duress_history::Value::Nil),
            _ => Answer::failed("unreachable"),
        }
    }
}

impl Asks for Askers {
    async fn ask(&self, who: Asker, op: &Op, first: NodeId) -> Outcome<Reply> {
        let node = usize::from(first.0);
        let answer = async {
            match (self.connect, &self.how) {
                (Some(port), _) if op.is_probe() => self.connects(node, port).await,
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
    if answer.0.disposition != Disposition::Ok {
        sleep_until(began + BREATH).await;
    }
    answer.outcome(asked)
}

/// How an operation ended, and who answered if that is not the node that was asked.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer(Reply);

impl Answer {
    pub(crate) fn ok(value: duress_history::Value) -> Answer {
        Answer(Reply::ok(value))
    }

    /// It certainly did not happen, for this reason.
    pub(crate) fn failed(why: impl Into<smol_str::SmolStr>) -> Answer {
        Answer(Reply::refused(Disposition::Fail, why))
    }

    /// Nobody knows whether it happened, for this reason.
    pub(crate) fn unknown(why: impl Into<smol_str::SmolStr>) -> Answer {
        Answer(Reply::refused(Disposition::Unknown, why))
    }

    /// Said by another node, or in a term.
    pub(crate) fn by(mut self, node: Option<NodeId>, term: Option<u64>) -> Answer {
        (self.0.node, self.0.term) = (node, term);
        self
    }

    fn outcome(self, asked: NodeId) -> Outcome<Reply> {
        let node = self.0.node.unwrap_or(asked);
        let answer = Reply { node: Some(node), ..self.0 };
        match answer.disposition {
            Disposition::Ok => Outcome::Ok { answer, node },
            Disposition::Fail => Outcome::Failed { answer: Some(answer) },
            _ => Outcome::Unknown { answer: Some(answer) },
        }
    }
}

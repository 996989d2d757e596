//! Runs a client host: dispatches each operation to the configured client.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_core::history::{Host, Op};
use duress_runtime::client_host::{Asks, ClientHostError, run_client_host_of};
use duress_target_api::client::Outcome;
use duress_target_api::{Asker, NodeId, Reply};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::answer::{Answer, unhurried};
use crate::endpoint::Nodes;
use crate::json_lines;
use crate::plan::{Asking, Clients};
use crate::sessions::Sessions;

/// Runs the clients of a client host until the control channel ends.
pub fn run(clients: Clients, control: UnixStream) -> Result<(), ClientHostError> {
    run_client_host_of(move || Askers::new(clients), control)
}

/// Dispatches operations to the configured client.
#[derive(Debug)]
struct Askers {
    nodes: Vec<(Host, Ipv4Addr)>,
    how: How,
    timeout: Duration,
    connect: Option<Vec<u16>>,
}

#[derive(Debug)]
enum How {
    Programs(json_lines::Programs),
    #[cfg(feature = "http")]
    Http(Sessions<crate::http::Http>),
    #[cfg(feature = "redis")]
    Redis(Sessions<crate::redis::Redis>),
    #[cfg(feature = "postgres")]
    Postgres(Sessions<crate::postgres::Postgres>),
    #[cfg(feature = "mysql")]
    Mysql(Sessions<crate::mysql::Mysql>),
    #[cfg(feature = "zookeeper")]
    Zookeeper(Sessions<crate::zookeeper::Zookeeper>),
    #[cfg(feature = "amqp")]
    Amqp(Sessions<crate::amqp::Amqp>),
    #[cfg(feature = "nats")]
    Nats(Sessions<crate::nats::Nats>),
}

impl Askers {
    fn new(clients: Clients) -> Askers {
        let Clients { nodes, protocol, timeout, connect, workload } = clients;
        let all = Nodes(nodes.clone());
        let how = match protocol {
            Asking::Programs(commands) => {
                let names = nodes.iter().map(|(name, _)| name.clone()).collect();
                How::Programs(json_lines::Programs::new(commands, names, timeout))
            }
            #[cfg(feature = "http")]
            Asking::Http(config) => How::Http(Sessions::new(config, all, &workload, timeout)),
            #[cfg(feature = "redis")]
            Asking::Redis(config) => How::Redis(Sessions::new(config, all, &workload, timeout)),
            #[cfg(feature = "postgres")]
            Asking::Postgres(config) => How::Postgres(Sessions::new(config, all, &workload, timeout)),
            #[cfg(feature = "mysql")]
            Asking::Mysql(config) => How::Mysql(Sessions::new(config, all, &workload, timeout)),
            #[cfg(feature = "zookeeper")]
            Asking::Zookeeper(config) => How::Zookeeper(Sessions::new(config, all, &workload, timeout)),
            #[cfg(feature = "amqp")]
            Asking::Amqp(config) => How::Amqp(Sessions::new(config, all, &workload, timeout)),
            #[cfg(feature = "nats")]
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
                #[cfg(feature = "http")]
                (_, How::Http(http)) => http.ask(op, node).await,
                #[cfg(feature = "redis")]
                (_, How::Redis(redis)) => redis.ask(op, node).await,
                #[cfg(feature = "postgres")]
                (_, How::Postgres(postgres)) => postgres.ask(op, node).await,
                #[cfg(feature = "mysql")]
                (_, How::Mysql(mysql)) => mysql.ask(op, node).await,
                #[cfg(feature = "zookeeper")]
                (_, How::Zookeeper(zookeeper)) => zookeeper.ask(op, node).await,
                #[cfg(feature = "amqp")]
                (_, How::Amqp(amqp)) => amqp.ask(op, node).await,
                #[cfg(feature = "nats")]
                (_, How::Nats(nats)) => nats.ask(op, node).await,
            }
        };
        unhurried(answer, first).await
    }

    /// External programs receive their addresses at startup, so their nodes never move.
    fn moved(&self, _node: NodeId, _address: SocketAddr) {}
}

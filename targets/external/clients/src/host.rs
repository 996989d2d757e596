//! Runs a client host: dispatches each operation to the configured client.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::WorkloadScope;
use duress_node_runtime::client_host::{ClientHostError, TargetClient, run_client_host_with};
use duress_target_api::client::Outcome;
use duress_target_api::{NodeId, Reply, RequestOrigin};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::answer::{ClientReply, with_backoff};
use crate::endpoint::Nodes;
use crate::json_lines;
use crate::operations::DELETE;
use crate::padding::Padding;
use crate::plan::{ClientPlan, ClientProtocol};
use crate::sessions::SessionPool;

/// Runs the clients of a client host until the control channel ends.
pub fn run(clients: ClientPlan, control: UnixStream) -> Result<(), ClientHostError> {
    run_client_host_with(move || ClientDispatcher::new(clients), control)
}

/// Dispatches operations to the configured client.
#[derive(Debug)]
struct ClientDispatcher {
    nodes: Nodes,
    client: ProtocolClient,
    /// The clients of other servers, each with the indices of its nodes.
    secondary: Vec<(ProtocolClient, Vec<usize>)>,
    timeout: Duration,
    probe_ports: Option<Vec<u16>>,
    max_value_size: Option<usize>,
    workloads: Vec<WorkloadScope>,
}

#[derive(Debug)]
#[cfg_attr(
    not(any(feature = "http", feature = "mongodb")),
    expect(clippy::large_enum_variant, reason = "a client host has only a few")
)]
enum ProtocolClient {
    Programs(json_lines::ClientPrograms),
    /// The protocols whose templates are text.
    Text(SessionPool<String>),
    #[cfg(feature = "http")]
    Http(SessionPool<crate::http::Request>),
    #[cfg(feature = "mongodb")]
    Mongodb(SessionPool<crate::mongodb::Template>),
}

impl ProtocolClient {
    fn new(protocol: ClientProtocol, all: Nodes, timeout: Duration, workloads: &[WorkloadScope]) -> Self {
        match protocol {
            ClientProtocol::Programs(commands) => ProtocolClient::Programs(
                json_lines::ClientPrograms::new(commands, all.names(), timeout).for_workloads(workloads),
            ),
            #[cfg(feature = "http")]
            ClientProtocol::Http(config) => {
                ProtocolClient::Http(SessionPool::new::<crate::http::Http>(config, all, timeout))
            }
            #[cfg(feature = "redis")]
            ClientProtocol::Redis(config) => {
                ProtocolClient::Text(SessionPool::new::<crate::redis::Redis>(config, all, timeout))
            }
            #[cfg(feature = "postgres")]
            ClientProtocol::Postgres(config) => {
                ProtocolClient::Text(SessionPool::new::<crate::postgres::Postgres>(config, all, timeout))
            }
            #[cfg(feature = "mysql")]
            ClientProtocol::Mysql(config) => {
                ProtocolClient::Text(SessionPool::new::<crate::mysql::Mysql>(config, all, timeout))
            }
            #[cfg(feature = "zookeeper")]
            ClientProtocol::Zookeeper(config) => {
                ProtocolClient::Text(SessionPool::new::<crate::zookeeper::Zookeeper>(config, all, timeout))
            }
            #[cfg(feature = "amqp")]
            ClientProtocol::Amqp(config) => {
                ProtocolClient::Text(SessionPool::new::<crate::amqp::Amqp>(config, all, timeout))
            }
            #[cfg(feature = "nats")]
            ClientProtocol::Nats(config) => {
                ProtocolClient::Text(SessionPool::new::<crate::nats::Nats>(config, all, timeout))
            }
            #[cfg(feature = "mongodb")]
            ClientProtocol::Mongodb(config) => {
                ProtocolClient::Mongodb(SessionPool::new::<crate::mongodb::Mongodb>(config, all, timeout))
            }
        }
    }

    fn declares(&self, op: &Op, workload: &str) -> bool {
        match self {
            ProtocolClient::Programs(_) => false,
            ProtocolClient::Text(pool) => pool.declares(op, workload),
            #[cfg(feature = "http")]
            ProtocolClient::Http(pool) => pool.declares(op, workload),
            #[cfg(feature = "mongodb")]
            ProtocolClient::Mongodb(pool) => pool.declares(op, workload),
        }
    }

    async fn invoke(&self, origin: RequestOrigin, op: &Op, workload: &str, node: usize) -> ClientReply {
        match self {
            ProtocolClient::Programs(programs) => programs.invoke(origin, op, node).await,
            ProtocolClient::Text(pool) => pool.invoke(origin.client, op, workload, node).await,
            #[cfg(feature = "http")]
            ProtocolClient::Http(pool) => pool.invoke(origin.client, op, workload, node).await,
            #[cfg(feature = "mongodb")]
            ProtocolClient::Mongodb(pool) => pool.invoke(origin.client, op, workload, node).await,
        }
    }
}

impl ClientDispatcher {
    fn new(clients: ClientPlan) -> ClientDispatcher {
        let ClientPlan { nodes, protocol, secondary, timeout, probe_ports, max_value_size, workloads } = clients;
        let nodes = Nodes::new(nodes);
        let start = |protocol| ProtocolClient::new(protocol, nodes.clone(), timeout, &workloads);
        let client = start(protocol);
        let secondary = secondary.into_iter().map(|(protocol, servers)| (start(protocol), servers)).collect();
        ClientDispatcher { nodes, client, secondary, timeout, probe_ports, max_value_size, workloads }
    }

    async fn dispatch(&self, origin: RequestOrigin, op: &Op, workload: &str, node: usize) -> ClientReply {
        let secondary = self.secondary.iter().find(|(client, _)| !op.is_probe() && client.declares(op, workload));
        let (client, server) =
            secondary.map_or((&self.client, node), |(client, servers)| (client, servers[node % servers.len()]));
        if let Some(ports) = self.probe_ports.as_ref().filter(|_| op.is_probe()) {
            return self.probe_tcp(node, ports).await;
        }
        let reply = client.invoke(origin, op, workload, server).await;
        // Checkers expect replies from the serving nodes, for which the other server stands in.
        if secondary.is_some() { reply.answered_by(Some(node)) } else { reply }
    }

    async fn probe_tcp(&self, node: usize, ports: &[u16]) -> ClientReply {
        let Some((address, port)) = self.nodes.address(node).zip(ports.get(node)) else {
            return ClientReply::failed("no-such-node");
        };
        match timeout(self.timeout, TcpStream::connect((address, *port))).await {
            Ok(Ok(_)) => ClientReply::ok(Value::Nil),
            _ => ClientReply::failed("unreachable"),
        }
    }
}

/// The request for a write of nil, which stands for a deletion in a workload that has them.
fn deletion(scope: &WorkloadScope, op: &Op) -> Option<Op> {
    let deletes = op.f == Function::Write && op.value.is_nil() && scope.functions.iter().any(|name| name == DELETE);
    deletes.then(|| Op { f: Function::named(DELETE), ..op.clone() })
}

impl TargetClient for ClientDispatcher {
    async fn invoke(&self, origin: RequestOrigin, op: &Op, first: NodeId) -> Outcome<Reply> {
        let node = usize::from(first.0);
        let answer = async {
            let scope = WorkloadScope::find(&self.workloads, op);
            let padding = Padding::of(scope, op, self.max_value_size);
            let request = scope.and_then(|scope| deletion(scope, op)).map_or_else(|| padding.pad(op), Cow::Owned);
            let mut answer = self.dispatch(origin, &request, scope.map_or("", |scope| &scope.workload), node).await;
            if request.f != op.f {
                answer.reply.result = Value::Nil;
            }
            padding.verify(op, &mut answer.reply.result);
            answer
        };
        with_backoff(answer, first).await
    }

    /// Client programs have host names in place of addresses that can change.
    fn set_address(&self, node: NodeId, address: SocketAddr) {
        self.nodes.set_address(node.0.into(), address.ip());
    }
}

//! Assembles a node process from the log, driver, transport, HTTP server and control channel.

use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use duress_core::seed::Seed;
use duress_target_api::{CloneFn, NodeId, Protocol};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tracing::{info, warn};

use crate::addresses::Addresses;
use crate::control::{self, Order, Report};
use crate::disk::Disk;
use crate::driver::{Driver, Inputs, Wish};
use crate::erased::{Machinery, Member};
use crate::error::NodeError;
use crate::http::{self, Api};
use crate::log::Log;
use crate::outputs::Outputs;
use crate::transport::{self, Links};

/// The capacity of each of the driver's input channels.
const QUEUE: usize = 1024;

/// Maximum number of reports queued for the controller.
const REPORTS: usize = 16 << 10;

/// The complete configuration of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// The node's ID, which is its index in `peers`.
    pub id: NodeId,
    /// The cluster's name. Peers from other clusters are rejected. An unnamed cluster is identified by its node
    /// addresses, which then must not change.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The node-to-node address of every node, its own included.
    pub peers: Vec<SocketAddr>,
    /// The HTTP listen address.
    pub http: SocketAddr,
    /// The client-facing HTTP address of every node, used for redirects.
    pub http_peers: Vec<SocketAddr>,
    /// The log directory. No other process may use it.
    #[serde(with = "any_path")]
    pub data_dir: PathBuf,
    /// The name of the target to run.
    pub target: String,
    /// The state machine's configuration.
    pub config: serde_json::Value,
}

/// Serializes a path as a string, or as bytes if it is not UTF-8.
mod any_path {
    use std::ffi::OsString;
    use std::os::unix::ffi::{OsStrExt, OsStringExt};
    use std::path::{Path, PathBuf};

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Written {
        Text(String),
        Bytes(Vec<u8>),
    }

    pub(super) fn serialize<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
        let written = match path.to_str() {
            Some(text) => Written::Text(text.into()),
            None => Written::Bytes(path.as_os_str().as_bytes().into()),
        };
        written.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PathBuf, D::Error> {
        Ok(match Written::deserialize(deserializer)? {
            Written::Text(text) => text.into(),
            Written::Bytes(bytes) => OsString::from_vec(bytes).into(),
        })
    }
}

/// Runs a node of protocol `P` from a serialized configuration. See [`run_machine`].
pub fn run_node<P: Protocol>(
    config: NodeConfig,
    control: Option<UnixStream>,
    clone: CloneFn<P>,
) -> Result<(), NodeError> {
    run_configured(config, control, P::target().name(), &move |config, id| {
        Ok(Box::new(Machinery::<P>::new(P::Config::deserialize(config)?, id, clone)))
    })
}

/// Builds a node's machine from its JSON configuration.
type Factory = dyn Fn(&serde_json::Value, NodeId) -> serde_json::Result<Box<dyn Member>>;

fn run_configured(
    config: NodeConfig,
    control: Option<UnixStream>,
    mode: &'static str,
    factory: &Factory,
) -> Result<(), NodeError> {
    let NodeConfig { id, cluster, peers, http, http_peers, data_dir, target, config } = config;
    let member = factory(&config, id).map_err(|e| NodeError::Config(format!("{target}: {e}")))?;
    run_member(Place { id, cluster, peers, http, http_peers, data_dir, mode }, member, control)
}

/// The protocol-independent part of a node's configuration.
#[derive(Clone, Debug)]
pub struct Place {
    /// The node's ID, which is its index in `peers`.
    pub id: NodeId,
    /// The cluster's name, if it has one.
    pub cluster: Option<String>,
    /// The node-to-node address of every node, its own included.
    pub peers: Vec<SocketAddr>,
    /// The HTTP listen address.
    pub http: SocketAddr,
    /// The client-facing HTTP address of every node, used for redirects.
    pub http_peers: Vec<SocketAddr>,
    /// The log directory.
    pub data_dir: PathBuf,
    /// The `mode` that `GET /status` reports.
    pub mode: &'static str,
}

/// Runs a state machine as this process's node. Blocks until a shutdown command arrives on `control`, or forever
/// without one.
///
/// Returns an error if the node cannot start or its disk fails. The caller should then print the error and exit with a
/// nonzero status.
pub fn run_machine<M: Protocol + Clone>(
    place: Place,
    config: &M::Config,
    control: Option<UnixStream>,
) -> Result<(), NodeError> {
    let id = place.id;
    run_member(place, Box::new(Machinery::<M>::new(config.clone(), id, Some(M::clone))), control)
}

fn run_member(place: Place, mut member: Box<dyn Member>, control: Option<UnixStream>) -> Result<(), NodeError> {
    let me = usize::from(place.id.0);
    if me >= place.peers.len() || place.peers.len() != place.http_peers.len() {
        return Err(NodeError::Config(format!(
            "{} among {} nodes with {} HTTP addresses",
            place.id,
            place.peers.len(),
            place.http_peers.len()
        )));
    }
    let mut records = 0;
    let log = Log::open_with(&place.data_dir, &mut |bytes| {
        let (found, length, tail) = member.recover(bytes)?;
        records = found;
        Ok((length, tail))
    })?;
    info!("{} recovered {records} records from {}", place.id, place.data_dir.display());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| NodeError::System { action: "start a runtime", source })?;
    runtime.block_on(run(place, member, control, log))
}

async fn run(place: Place, member: Box<dyn Member>, control: Option<UnixStream>, log: Log) -> Result<(), NodeError> {
    let own = place.peers[usize::from(place.id.0)];
    let peers = listen("other nodes", own).await?;
    let clients = listen("HTTP", place.http).await?;
    let (disk, progress) =
        Disk::start(log).map_err(|source| NodeError::System { action: "start the disk thread", source })?;
    let (received_in, received) = mpsc::channel(QUEUE);
    let (calls_in, calls) = mpsc::channel(QUEUE);
    let (wishes_in, wishes) = mpsc::channel(QUEUE);
    let term = Arc::new(AtomicU64::new(0));
    let nodes = place.peers.len();
    let cluster = transport::cluster_id(place.cluster.as_deref(), &place.peers);
    let (peer_addresses, http_addresses) =
        (Arc::new(Addresses::new(&place.peers)), Arc::new(Addresses::new(&place.http_peers)));
    let moves = (Arc::clone(&peer_addresses), Arc::clone(&http_addresses));
    let reports = control.map(|stream| start_control(stream, wishes_in.clone(), moves)).transpose()?;
    tokio::spawn(transport::accept(place.id, cluster, nodes, peers, received_in));
    let links = Links::start(place.id, cluster, nodes, &peer_addresses);
    let api = Api::new(place.id, place.mode, http_addresses, calls_in, wishes_in, Arc::clone(&term));
    tokio::spawn(http::serve(clients, http::router(api)));
    let driver = Driver::start(member, Outputs::new(links, disk, reports, term));
    driver.run(Inputs { received, calls, wishes, progress }).await
}

async fn listen(purpose: &'static str, address: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).await.map_err(|source| NodeError::Listen { purpose, address, source })
}

/// Spawns the control channel's reader and writer. The node keeps running if the channel closes.
fn start_control(
    stream: UnixStream,
    wishes: mpsc::Sender<Wish>,
    (peers, clients): (Arc<Addresses>, Arc<Addresses>),
) -> Result<mpsc::Sender<Report>, NodeError> {
    let refused = |source| NodeError::System { action: "use the control channel", source };
    stream.set_nonblocking(true).map_err(refused)?;
    let stream = tokio::net::UnixStream::from_std(stream).map_err(refused)?;
    let (reading, mut writing) = stream.into_split();
    let (sender, mut reports) = mpsc::channel::<Report>(REPORTS);
    tokio::spawn(async move {
        let mut frames = Vec::new();
        let mut batch = Vec::new();
        while reports.recv_many(&mut batch, 256).await > 0 {
            frames.clear();
            for report in batch.drain(..) {
                if let Err(error) = control::encode_into(&report, &mut frames) {
                    warn!("a report can't be sent: {error}");
                }
            }
            if writing.write_all(&frames).await.is_err() {
                return;
            }
        }
    });
    tokio::spawn(async move {
        let mut orders = control::reader(reading);
        loop {
            let wish = match orders.next::<Order>().await {
                Ok(Some(Order::Fenced { node })) => Wish::Fenced(node),
                Ok(Some(Order::Moved { node, peer, http })) => {
                    info!("{node} is at {peer} from now on");
                    peers.set(node, peer);
                    clients.set(node, http);
                    continue;
                }
                Ok(Some(Order::GetStatus)) => Wish::Report,
                Ok(Some(Order::Tamper { order, tamper, seed })) => Wish::Tamper { order, tamper, seed: Seed(seed) },
                Ok(Some(Order::Shutdown)) => Wish::Shutdown,
                Ok(None) => return info!("the controller closed the control channel; the node goes on"),
                Err(error) => return warn!("the control channel broke ({error}); the node goes on"),
            };
            if wishes.send(wish).await.is_err() {
                return;
            }
        }
    });
    Ok(sender)
}

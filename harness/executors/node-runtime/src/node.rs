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

use crate::addresses::AddressTable;
use crate::control::{self, NodeCommand, RuntimeMessage};
use crate::disk::DiskThread;
use crate::driver::{Driver, DriverCommand, DriverInputs};
use crate::erased::{DynMachine, HostedMachine};
use crate::error::NodeError;
use crate::http::{self, Api};
use crate::log::Log;
use crate::outputs::EffectSinks;
use crate::tasks;
use crate::transport::{self, PeerLinks};

/// The capacity of each of the driver's input channels.
const QUEUE_CAPACITY: usize = 1024;

/// Maximum number of reports queued for the controller.
const REPORT_QUEUE_CAPACITY: usize = 16 << 10;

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
    /// The number of times that the node was added to the running cluster; 0 for a founding member.
    #[serde(default)]
    pub generation: u32,
}

/// Serializes a path as a string, or as bytes if it is not UTF-8.
mod any_path {
    use std::ffi::OsString;
    use std::os::unix::ffi::{OsStrExt, OsStringExt};
    use std::path::{Path, PathBuf};

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum SerializedPath {
        Text(String),
        Bytes(Vec<u8>),
    }

    pub(super) fn serialize<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
        let serialized = match path.to_str() {
            Some(text) => SerializedPath::Text(text.into()),
            None => SerializedPath::Bytes(path.as_os_str().as_bytes().into()),
        };
        serialized.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PathBuf, D::Error> {
        Ok(match SerializedPath::deserialize(deserializer)? {
            SerializedPath::Text(text) => text.into(),
            SerializedPath::Bytes(bytes) => OsString::from_vec(bytes).into(),
        })
    }
}

/// Runs a node of protocol `P` from a serialized configuration. See [`run_machine`].
pub fn run_node<P: Protocol>(
    config: NodeConfig,
    control: Option<UnixStream>,
    clone: CloneFn<P>,
) -> Result<(), NodeError> {
    run_configured(config, control, P::target().name(), &move |config, id, generation| {
        Ok(Box::new(HostedMachine::<P>::new(P::Config::deserialize(config)?, id, generation, clone)))
    })
}

/// Builds a node's machine from its JSON configuration and its generation.
type Factory = dyn Fn(&serde_json::Value, NodeId, u32) -> serde_json::Result<Box<dyn DynMachine>>;

fn run_configured(
    config: NodeConfig,
    control: Option<UnixStream>,
    mode: &'static str,
    factory: &Factory,
) -> Result<(), NodeError> {
    let NodeConfig { id, cluster, peers, http, http_peers, data_dir, target, config, generation } = config;
    let machine = factory(&config, id, generation).map_err(|e| NodeError::Config(format!("{target}: {e}")))?;
    run_erased(NodeSettings { id, cluster, peers, http, http_peers, data_dir, mode }, machine, control)
}

/// The protocol-independent part of a node's configuration.
#[derive(Clone, Debug)]
pub struct NodeSettings {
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
    settings: NodeSettings,
    config: &M::Config,
    control: Option<UnixStream>,
) -> Result<(), NodeError> {
    let id = settings.id;
    run_erased(settings, Box::new(HostedMachine::<M>::new(config.clone(), id, 0, Some(M::clone))), control)
}

fn run_erased(
    settings: NodeSettings,
    mut machine: Box<dyn DynMachine>,
    control: Option<UnixStream>,
) -> Result<(), NodeError> {
    let me = usize::from(settings.id.0);
    if me >= settings.peers.len() || settings.peers.len() != settings.http_peers.len() {
        return Err(NodeError::Config(format!(
            "{} among {} nodes with {} HTTP addresses",
            settings.id,
            settings.peers.len(),
            settings.http_peers.len()
        )));
    }
    let mut records = 0;
    let log = Log::open_with(&settings.data_dir, &mut |bytes| {
        let (found, length, tail) = machine.recover(bytes)?;
        records = found;
        Ok((length, tail))
    })?;
    info!("{} recovered {records} records from {}", settings.id, settings.data_dir.display());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| NodeError::System { action: "start a runtime", source })?;
    runtime.block_on(run(settings, machine, control, log))
}

async fn run(
    settings: NodeSettings,
    machine: Box<dyn DynMachine>,
    control: Option<UnixStream>,
    log: Log,
) -> Result<(), NodeError> {
    let own = settings.peers[usize::from(settings.id.0)];
    let peers = listen("other nodes", own).await?;
    let clients = listen("HTTP", settings.http).await?;
    let (disk, progress) =
        DiskThread::start(log).map_err(|source| NodeError::System { action: "start the disk thread", source })?;
    let (received_in, received) = mpsc::channel(QUEUE_CAPACITY);
    let (calls_in, calls) = mpsc::channel(QUEUE_CAPACITY);
    let (commands_in, commands) = mpsc::channel(QUEUE_CAPACITY);
    let term = Arc::new(AtomicU64::new(0));
    let nodes = settings.peers.len();
    let cluster = transport::cluster_id(settings.cluster.as_deref(), &settings.peers);
    let peer_addresses = Arc::new(AddressTable::new(&settings.peers));
    let http_addresses = Arc::new(AddressTable::new(&settings.http_peers));
    let address_tables = (Arc::clone(&peer_addresses), Arc::clone(&http_addresses));
    let reports = control.map(|stream| start_control(stream, commands_in.clone(), address_tables)).transpose()?;
    tasks::spawn(transport::accept(settings.id, cluster, nodes, peers, received_in));
    let links = PeerLinks::start(settings.id, cluster, nodes, &peer_addresses);
    let api = Api::new(settings.id, settings.mode, http_addresses, calls_in, commands_in, Arc::clone(&term));
    tasks::spawn(http::serve(clients, http::router(api)));
    let driver = Driver::start(machine, EffectSinks::new(links, disk, reports, term));
    driver.run(DriverInputs { received, calls, commands, progress }).await
}

async fn listen(purpose: &'static str, address: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).await.map_err(|source| NodeError::Listen { purpose, address, source })
}

/// Spawns the control channel's reader and writer. The node keeps running if the channel closes.
fn start_control(
    stream: UnixStream,
    commands: mpsc::Sender<DriverCommand>,
    (peers, clients): (Arc<AddressTable>, Arc<AddressTable>),
) -> Result<mpsc::Sender<RuntimeMessage>, NodeError> {
    let channel_error = |source| NodeError::System { action: "use the control channel", source };
    stream.set_nonblocking(true).map_err(channel_error)?;
    let stream = tokio::net::UnixStream::from_std(stream).map_err(channel_error)?;
    let (reading, mut writing) = stream.into_split();
    let (sender, mut reports) = mpsc::channel::<RuntimeMessage>(REPORT_QUEUE_CAPACITY);
    tasks::spawn(async move {
        let mut frames = Vec::new();
        let mut batch = Vec::new();
        while reports.recv_many(&mut batch, 256).await > 0 {
            frames.clear();
            for report in batch.drain(..) {
                if let Err(error) = control::encode_into(&report, &mut frames) {
                    warn!("cannot send a report: {error}");
                }
            }
            if writing.write_all(&frames).await.is_err() {
                return;
            }
        }
    });
    tasks::spawn(async move {
        let mut orders = control::reader(reading);
        loop {
            let command = match orders.next::<NodeCommand>().await {
                Ok(Some(NodeCommand::Fenced { node })) => DriverCommand::Fenced(node),
                Ok(Some(NodeCommand::Moved { node, peer, http })) => {
                    info!("{node} moved to {peer}");
                    peers.set(node, peer);
                    clients.set(node, http);
                    continue;
                }
                Ok(Some(NodeCommand::GetStatus)) => DriverCommand::Report,
                Ok(Some(NodeCommand::Tamper { order, tamper, seed })) => {
                    DriverCommand::Tamper { order, tamper, seed: Seed(seed) }
                }
                Ok(Some(NodeCommand::Shutdown)) => DriverCommand::Shutdown,
                Ok(None) => return info!("the controller closed the control channel; the node keeps running"),
                Err(error) => return warn!("the control channel failed ({error}); the node keeps running"),
            };
            if commands.send(command).await.is_err() {
                return;
            }
        }
    });
    Ok(sender)
}

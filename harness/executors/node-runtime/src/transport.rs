//! The transport between nodes: one TCP connection to each peer.
//!
//! State machines tolerate message loss, but a link must recover quickly after a long partition heals. TCP's
//! exponential backoff could double the outage. A connection is therefore closed when its data stays unacknowledged for
//! [`ACK_TIMEOUT`], and the transport keeps reconnecting.

use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_target_api::wal::Encode;
use nix::sys::socket::{setsockopt, sockopt};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::addresses::AddressTable;
use crate::frame::{self, FrameError, FrameReader};
use crate::tasks;

/// The version of the peer protocol.
const VERSION: u32 = 1;

/// The longest frame between nodes, in bytes.
const MAX_FRAME: usize = 16 << 20;

/// Maximum bytes queued for a connected peer. Further messages are dropped, but an empty queue accepts one larger
/// message.
const MAX_QUEUED_BYTES: usize = 8 << 20;

/// Maximum bytes queued for a disconnected peer. The limit is small because stale messages have little value.
const MAX_QUEUED_BYTES_DISCONNECTED: usize = 64 << 10;

/// After this long without an acknowledgement a connection is dead.
const ACK_TIMEOUT: Duration = Duration::from_millis(1000);

/// The initial and maximum reconnect backoff.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(200));

/// The timeout of one connection attempt. Attempts overlap, so that high-latency links can connect and healed links
/// reconnect quickly.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of concurrent connection attempts per peer.
const MAX_CONNECT_ATTEMPTS: usize = 8;

/// The time limit for receiving the handshake on an incoming connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of incoming connections per peer, including dead ones.
const INCOMING_PER_PEER: usize = 16;

/// Maximum number of messages passed to the driver in one batch.
const MAX_BATCH: usize = 256;

/// The first frame of every connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Hello {
    version: u32,
    cluster: u64,
    from: NodeId,
    to: NodeId,
}

/// Messages from one peer, in the order in which they arrived.
#[derive(Debug)]
pub(crate) struct ReceivedBatch {
    pub(crate) from: NodeId,
    pub(crate) messages: EncodedMessages,
}

/// A batch of encoded messages in one buffer.
#[derive(Debug, Default)]
pub(crate) struct EncodedMessages {
    bytes: Vec<u8>,
    /// The end offset of each message.
    ends: Vec<usize>,
}

impl EncodedMessages {
    fn push(&mut self, message: &[u8]) {
        self.bytes.extend_from_slice(message);
        self.ends.push(self.bytes.len());
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let starts = [0].into_iter().chain(self.ends.iter().copied());
        starts.zip(&self.ends).map(|(start, end)| &self.bytes[start..*end])
    }
}

/// Hashes the cluster's name, or its node addresses if it has no name. The handshake rejects peers with another ID.
pub(crate) fn cluster_id(name: Option<&str>, peers: &[SocketAddr]) -> u64 {
    let members = || peers.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(" ");
    Seed(u64::from(VERSION)).derive(&name.map_or_else(members, String::from)).0
}

/// The outgoing message queues, one per peer.
#[derive(Debug)]
pub(crate) struct PeerLinks {
    peers: Vec<Option<Arc<Outbox>>>,
    /// The peers with messages queued since the last flush.
    dirty: Vec<usize>,
    /// The messages and bytes sent in this incarnation.
    pub(crate) sent: (u64, u64),
}

#[derive(Debug, Default)]
struct Outbox {
    queue: Mutex<SendQueue>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct SendQueue {
    frames: Vec<u8>,
    connected: bool,
    dropped: u64,
}

impl Outbox {
    /// Marks the peer connected or not; returns how many messages were dropped before.
    fn connected(&self, connected: bool) -> u64 {
        let mut queue = self.queue.lock();
        queue.connected = connected;
        mem::take(&mut queue.dropped)
    }
}

impl PeerLinks {
    /// Starts connecting to all peers. Must be called within a tokio runtime.
    pub(crate) fn start(me: NodeId, cluster: u64, nodes: usize, peers: &AddressTable) -> PeerLinks {
        let connect = |index: usize| {
            let to = NodeId(index as u16);
            let address = peers.subscribe(to).filter(|_| to != me)?;
            let outbox = Arc::new(Outbox::default());
            let hello = Hello { version: VERSION, cluster, from: me, to };
            tasks::spawn(keep_connected(hello, address, Arc::clone(&outbox)));
            Some(outbox)
        };
        PeerLinks { peers: (0..nodes).map(connect).collect(), dirty: Vec::new(), sent: (0, 0) }
    }

    /// Queues a message; it leaves with the next [`flush`](PeerLinks::flush).
    pub(crate) fn send(&mut self, to: NodeId, message: &dyn Encode) {
        let index = usize::from(to.0);
        let Some(Some(outbox)) = self.peers.get(index) else {
            debug!("dropped a message to unknown peer {to}");
            return;
        };
        let mut queue = outbox.queue.lock();
        if !queue.connected && queue.frames.len() > MAX_QUEUED_BYTES_DISCONNECTED {
            queue.frames.clear();
        }
        if queue.frames.len() > MAX_QUEUED_BYTES {
            queue.dropped += 1;
            return;
        }
        let before = queue.frames.len();
        if let Err(error) = frame::push_checksummed(message, MAX_FRAME, &mut queue.frames) {
            warn!("cannot send a message to {to}: {error}");
            return;
        }
        self.sent = (self.sent.0 + 1, self.sent.1 + (queue.frames.len() - before) as u64);
        if !self.dirty.contains(&index) {
            self.dirty.push(index);
        }
    }

    /// Wakes the sender tasks that have queued messages.
    pub(crate) fn flush(&mut self) {
        for index in self.dirty.drain(..) {
            if let Some(Some(outbox)) = self.peers.get(index) {
                outbox.filled.notify_one();
            }
        }
    }
}

/// Sends queued messages to a peer, and reconnects whenever the connection fails.
async fn keep_connected(hello: Hello, mut address: watch::Receiver<SocketAddr>, outbox: Arc<Outbox>) {
    loop {
        let stream = connect(&address).await;
        info!("connected to {}", hello.to);
        outbox.connected(true);
        let end = tokio::select! {
            end = deliver(stream, hello, &outbox) => end,
            () = address_changed(&mut address) => FrameError::Truncated,
        };
        let dropped = outbox.connected(false);
        info!("the connection to {} closed ({}); dropped {dropped} messages while its queue was full", hello.to, end);
        sleep(BACKOFF.0).await;
    }
}

/// Waits until the peer's address changes.
async fn address_changed(address: &mut watch::Receiver<SocketAddr>) {
    if address.changed().await.is_err() {
        std::future::pending().await
    }
}

async fn connect(address: &watch::Receiver<SocketAddr>) -> TcpStream {
    let mut attempts = JoinSet::new();
    let mut backoff = BACKOFF.0;
    loop {
        if attempts.len() < MAX_CONNECT_ATTEMPTS {
            let address = *address.borrow();
            attempts.spawn(timeout(CONNECT_TIMEOUT, TcpStream::connect(address)));
        }
        let retry = sleep(backoff);
        tokio::pin!(retry);
        loop {
            tokio::select! {
                Some(attempt) = attempts.join_next() => {
                    if let Ok(Ok(Ok(stream))) = attempt {
                        return stream;
                    }
                }
                () = &mut retry => break,
            }
        }
        backoff = (backoff * 2).min(BACKOFF.1);
    }
}

/// Sends messages until the connection fails, and returns the error.
async fn deliver(mut stream: TcpStream, hello: Hello, outbox: &Outbox) -> FrameError {
    if let Err(error) = set_options(&stream) {
        return error.into();
    }
    let mut frames = Vec::new();
    if let Err(error) = frame::push_checksummed(&hello, MAX_FRAME, &mut frames) {
        return error;
    }
    let (mut reading, mut writing) = stream.split();
    // The peer never writes, so any completed read means that the connection has ended.
    let broken = async {
        match reading.read(&mut [0; 1]).await {
            Ok(_) => FrameError::Truncated,
            Err(error) => error.into(),
        }
    };
    let sending = async {
        loop {
            if let Err(error) = writing.write_all(&frames).await {
                return error.into();
            }
            frames.clear();
            if frames.capacity() > MAX_QUEUED_BYTES_DISCONNECTED * 16 {
                frames = Vec::new();
            }
            loop {
                mem::swap(&mut outbox.queue.lock().frames, &mut frames);
                if !frames.is_empty() {
                    break;
                }
                outbox.filled.notified().await;
            }
        }
    };
    tokio::select! {
        end = broken => end,
        end = sending => end,
    }
}

/// Disables Nagle's algorithm and sets `TCP_USER_TIMEOUT` to detect dead connections early.
fn set_options(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let unacknowledged = u32::try_from(ACK_TIMEOUT.as_millis()).unwrap_or(u32::MAX);
    setsockopt(stream, sockopt::TcpUserTimeout, &unacknowledged)?;
    Ok(())
}

/// Accepts connections from peers and forwards their messages to `received`.
pub(crate) async fn accept(
    me: NodeId,
    cluster: u64,
    nodes: usize,
    listener: TcpListener,
    received: mpsc::Sender<ReceivedBatch>,
) {
    let permits = Arc::new(Semaphore::new(INCOMING_PER_PEER * nodes.max(1)));
    let current: Arc<Mutex<Vec<Option<AbortHandle>>>> = Arc::new(Mutex::new(vec![None; nodes]));
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                warn!("cannot accept a peer connection: {error}");
                sleep(BACKOFF.1).await;
                continue;
            }
        };
        let received = received.clone();
        let current = Arc::clone(&current);
        // The task learns its own abort handle only after it was spawned.
        let (handle_sender, handle_receiver) = tokio::sync::oneshot::channel();
        let task = tasks::spawn(async move {
            let _permit = permit;
            let mut reader = FrameReader::checksummed(stream, MAX_FRAME);
            let hello = match timeout(HANDSHAKE_TIMEOUT, reader.next::<Hello>()).await {
                Ok(Ok(Some(hello))) => hello,
                // The loser of two concurrent connection attempts closes without a handshake.
                Ok(Ok(None)) | Err(_) => return,
                Ok(Err(error)) => return warn!("peer handshake failed: {error}"),
            };
            let from = usize::from(hello.from.0);
            if hello.version != VERSION || hello.cluster != cluster || hello.to != me || from >= nodes {
                return warn!("rejected a handshake with an unexpected identity: {hello:?}");
            }
            if let Ok(handle) = handle_receiver.await {
                let mut current = current.lock();
                if let Some(old) = current[from].replace(handle) {
                    // The peer has reconnected, so the old connection is dead.
                    old.abort();
                }
            }
            match read(hello.from, &mut reader, &received).await {
                Ok(()) => debug!("{} closed its connection", hello.from),
                Err(error) => warn!("closed the connection from {}: {error}", hello.from),
            }
        });
        // The task may have ended already.
        let _ = handle_sender.send(task.abort_handle());
    }
}

async fn read(
    from: NodeId,
    reader: &mut FrameReader<TcpStream>,
    received: &mpsc::Sender<ReceivedBatch>,
) -> Result<(), FrameError> {
    while let Some(payload) = reader.next_payload().await? {
        let mut messages = EncodedMessages::default();
        messages.push(reader.bytes(payload));
        while messages.ends.len() < MAX_BATCH
            && let Some(payload) = reader.next_buffered()?
        {
            messages.push(reader.bytes(payload));
        }
        if received.send(ReceivedBatch { from, messages }).await.is_err() {
            break;
        }
    }
    Ok(())
}

//! Carries messages between two hosts over UDP.
//!
//! In Maelstrom a partition loses exactly the messages sent during it. TCP would retransmit them after the heal, and
//! its backoff would hold up later ones. So a link sends every message once, and uses flow control to lose nothing
//! on a healthy network. Each link has its own socket, so that senders do not compete for one receive buffer.

use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};

use duress_node_runtime::tasks::spawn;
use nix::sys::socket::{setsockopt, sockopt};
use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout_at};

use crate::datagram::{Datagram, MAX_PAYLOAD, Reassembly, Window};

/// A host's socket for the peer with index `i` has the port `FIRST_PORT + i`.
const FIRST_PORT: u16 = 7610;
/// At most 32 nodes and 16 client hosts.
const MAX_HOSTS: u16 = 48;
/// How many messages may wait to be sent.
const MAX_QUEUED: usize = 100_000;
/// The receive buffer that a socket asks for, in bytes. The kernel may grant less.
const RECEIVE_BUFFER: usize = 4 << 20;
const PING_INTERVAL: Duration = Duration::from_millis(50);
/// A full receive buffer holds more datagrams than this.
const MIN_BUFFERED: u64 = 32;

/// The datagrams that this host has received since [`overflows`] last counted.
static RECEIVED: AtomicU64 = AtomicU64::new(0);

/// The sending end of a link.
#[derive(Debug)]
pub(crate) struct Link {
    queue: mpsc::Sender<String>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    socket: UdpSocket,
    peer: SocketAddr,
    window: Mutex<Window>,
    acknowledged: Notify,
    /// Something has arrived from the peer.
    peer_is_up: AtomicBool,
}

impl Link {
    /// Opens the link from `hosts[local]` to `hosts[peer]`. `deliver` gets each incoming line, with its newline.
    pub(crate) fn open(
        hosts: &[Ipv4Addr],
        local: usize,
        peer: usize,
        deliver: impl Fn(&str) + Send + 'static,
    ) -> io::Result<Link> {
        let socket = std::net::UdpSocket::bind((hosts[local], FIRST_PORT + peer as u16))?;
        Link::over(socket, (hosts[peer], FIRST_PORT + local as u16).into(), deliver)
    }

    fn over(
        socket: std::net::UdpSocket,
        peer: SocketAddr,
        deliver: impl Fn(&str) + Send + 'static,
    ) -> io::Result<Link> {
        socket.set_nonblocking(true)?;
        setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BUFFER)?;
        let shared = Arc::new(Shared {
            socket: UdpSocket::from_std(socket)?,
            peer,
            window: Mutex::default(),
            acknowledged: Notify::new(),
            peer_is_up: AtomicBool::new(false),
        });
        let (queue, lines) = mpsc::channel(MAX_QUEUED);
        spawn(shared.clone().send_all(lines));
        spawn(shared.clone().receive_all(deliver));
        Ok(Link { queue, shared })
    }

    /// Queues a line that ends with a newline. Returns false if the queue is full.
    pub(crate) fn send(&self, line: String) -> bool {
        self.queue.try_send(line).is_ok()
    }

    /// Waits until the peer has opened its end. The caller sets the deadline.
    pub(crate) async fn wait_for_peer(&self) {
        while !self.shared.peer_is_up.load(Ordering::Relaxed) {
            self.shared.send(Datagram::Data { sequence: 0, index: 0, count: 1, wants_ack: true, payload: &[] }).await;
            sleep(PING_INTERVAL).await;
        }
    }
}

impl Shared {
    async fn send(&self, datagram: Datagram<'_>) {
        // A packet filter that implements a partition makes this fail, which is the same as a loss.
        let _ = self.socket.send_to(&datagram.encode(), self.peer).await;
    }

    async fn send_all(self: Arc<Self>, mut lines: mpsc::Receiver<String>) {
        // Starting from the clock keeps sequence numbers increasing across restarts.
        let mut sequence = SystemTime::UNIX_EPOCH.elapsed().map_or(1, |time| time.as_nanos() as u64);
        while let Some(mut batch) = lines.recv().await {
            while batch.len() < MAX_PAYLOAD / 2
                && let Ok(line) = lines.try_recv()
            {
                batch.push_str(&line);
            }
            let count = batch.len().div_ceil(MAX_PAYLOAD) as u32;
            for (index, payload) in (0..).zip(batch.as_bytes().chunks(MAX_PAYLOAD)) {
                let wants_ack = loop {
                    let admitted = self.window.lock().admit(sequence, Instant::now());
                    match admitted {
                        Ok(wants_ack) => break wants_ack,
                        Err(expiry) => drop(timeout_at(expiry, self.acknowledged.notified()).await),
                    }
                };
                self.send(Datagram::Data { sequence, index, count, wants_ack, payload }).await;
                sequence += 1;
            }
        }
    }

    async fn receive_all(self: Arc<Self>, deliver: impl Fn(&str)) {
        let mut buffer = vec![0; 2 * MAX_PAYLOAD];
        let mut reassembly = Reassembly::default();
        while let Ok(length) = self.socket.recv(&mut buffer).await {
            self.peer_is_up.store(true, Ordering::Relaxed);
            RECEIVED.fetch_add(1, Ordering::Relaxed);
            match Datagram::decode(&buffer[..length]) {
                Some(Datagram::Data { sequence, index, count, wants_ack, payload }) => {
                    if let Some(batch) = reassembly.add(sequence, index, count, payload) {
                        String::from_utf8_lossy(&batch).split_inclusive('\n').for_each(&deliver);
                    }
                    if wants_ack {
                        self.send(Datagram::Ack(sequence)).await;
                    }
                }
                Some(Datagram::Ack(sequence)) => {
                    self.window.lock().acknowledge(sequence);
                    self.acknowledged.notify_one();
                }
                None => {}
            }
        }
    }
}

/// How many datagrams the kernel has dropped because a link's receive buffer on this host was full. `None` if too
/// few have arrived since the last count to have filled a buffer: reading the kernel's table is slow.
pub(crate) fn overflows() -> Option<u64> {
    if RECEIVED.load(Ordering::Relaxed) < MIN_BUFFERED {
        return None;
    }
    RECEIVED.store(0, Ordering::Relaxed);
    // `procfs_core` does not expose the `drops` column.
    let drops = |socket: &str| {
        let (_, port) = socket.split_whitespace().nth(1)?.split_once(':')?;
        u16::from_str_radix(port, 16).ok().filter(|port| (FIRST_PORT..FIRST_PORT + MAX_HOSTS).contains(port))?;
        socket.split_whitespace().next_back()?.parse::<u64>().ok()
    };
    // The table stays open, because it is polled and system calls are expensive in the simulator.
    static SOCKETS: LazyLock<io::Result<File>> = LazyLock::new(|| File::open("/proc/self/net/udp"));
    let mut table = Vec::new();
    let mut page = [0; 4096];
    while let Ok(file) = &*SOCKETS
        && let Ok(length @ 1..) = file.read_at(&mut page, table.len() as u64)
    {
        table.extend_from_slice(&page[..length]);
    }
    Some(String::from_utf8_lossy(&table).lines().filter_map(drops).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_burst_larger_than_the_socket_buffer_arrives_whole_and_in_order() {
        let [a, b] = [(); 2].map(|()| std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
        let address_a = a.local_addr().unwrap();
        let address_b = b.local_addr().unwrap();
        let (arrivals, mut arrived) = mpsc::unbounded_channel();
        let sender = Link::over(a, address_b, |_| {}).unwrap();
        let _receiver = Link::over(b, address_a, move |line| arrivals.send(line.to_owned()).unwrap()).unwrap();
        let sizes = (0..2_000).map(|number| number % 900).chain([3 * RECEIVE_BUFFER, 1]);
        let lines: Vec<String> = sizes.map(|size| "x".repeat(size) + "\n").collect();
        assert!(lines.iter().all(|line| sender.send(line.clone())));
        let deadline = Instant::now() + Duration::from_secs(60);
        for line in lines {
            assert_eq!(timeout_at(deadline, arrived.recv()).await.unwrap().unwrap().len(), line.len());
        }
    }
}

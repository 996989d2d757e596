//! Publishes the services' ports on a client host, as `docker-proxy` does. The traffic crosses the links that faults hit.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Seek};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Host;
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinHandle;

use crate::layout::{ComposeLayout, Lifetime};
use crate::model::Protocol;

const MAX_DATAGRAM_BYTES: usize = 65_535;
/// The number of senders whose replies a UDP port relays. A new one replaces the oldest.
const MAX_SENDERS: usize = 128;
/// The pause after a failed `accept`, which may have run out of descriptors.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// One published port.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Forward {
    pub(crate) protocol: Protocol,
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    /// The node, unless its address is static.
    node: Option<Host>,
}

/// The published ports of a project. `hosts` has the advertised addresses.
pub(crate) fn plan(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)]) -> Vec<Forward> {
    let mut all: Vec<Forward> = Vec::new();
    for (index, (name, address)) in hosts.iter().enumerate() {
        if layout.nodes[index].lifetime == Lifetime::OnDemand {
            continue;
        }
        let network = &layout.service(index).network;
        let node = network.addresses().is_empty().then(|| name.clone());
        for port in &network.published {
            let Some(numbers) = &port.on_host else { continue };
            let listened: Vec<IpAddr> = match port.host_address {
                Some(given) if given.is_loopback() => vec![given],
                Some(IpAddr::V4(_)) => vec![Ipv4Addr::LOCALHOST.into()],
                _ => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
            };
            for ip in listened {
                let is_free =
                    |from: &SocketAddr| all.iter().all(|other| (other.protocol, other.from) != (port.protocol, *from));
                if let Some(from) = numbers.clone().map(|number| SocketAddr::new(ip, number)).find(is_free) {
                    all.push(Forward {
                        protocol: port.protocol,
                        from,
                        to: (*address, port.number).into(),
                        node: node.clone(),
                    });
                }
            }
        }
    }
    all
}

/// Opens the ports, and serves them on a thread until the process ends. `names` is the backend's own `/etc/hosts`.
pub(crate) fn start(forwards: Vec<Forward>, names: File) -> io::Result<()> {
    if forwards.is_empty() {
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let names = Arc::new(names);
    for forward in forwards {
        let from = forward.from;
        match runtime.block_on(Proxy { forward, names: names.clone() }.open()) {
            Ok(()) => {}
            // The kernel may lack IPv6.
            Err(_) if from.is_ipv6() => {}
            Err(error) => return Err(io::Error::other(format!("{from}: {error}"))),
        }
    }
    std::thread::Builder::new().spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(())
}

struct Proxy {
    forward: Forward,
    names: Arc<File>,
}

/// A program that has sent to a UDP port, with its own socket towards the container.
struct Sender {
    address: SocketAddr,
    socket: Arc<UdpSocket>,
    replies: JoinHandle<()>,
}

impl Proxy {
    async fn open(self) -> io::Result<()> {
        let from = self.forward.from;
        match self.forward.protocol {
            Protocol::Tcp => drop(tokio::spawn(self.serve_streams(TcpListener::bind(from).await?))),
            Protocol::Udp => drop(tokio::spawn(self.serve_datagrams(Arc::new(UdpSocket::bind(from).await?)))),
            Protocol::Sctp => {}
        }
        Ok(())
    }

    fn destination(&self) -> SocketAddr {
        SocketAddr::new(self.current_address().unwrap_or(self.forward.to.ip()), self.forward.to.port())
    }

    /// The backend rewrites its file when a fault gives a node a new address.
    fn current_address(&self) -> Option<IpAddr> {
        let node = self.forward.node.as_deref()?;
        let mut file = &*self.names;
        file.rewind().ok()?;
        let text = io::read_to_string(file).ok()?;
        let line = text.lines().find(|line| line.split(' ').nth(1) == Some(node))?;
        line.split(' ').next()?.parse().ok()
    }

    async fn serve_streams(self, listener: TcpListener) {
        loop {
            match listener.accept().await {
                // A failure closes the connection, which is how the client learns of it.
                Ok((client, _)) => drop(tokio::spawn(relay_stream(client, self.destination()))),
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// A datagram that cannot be relayed is lost, as on any network.
    async fn serve_datagrams(self, published: Arc<UdpSocket>) {
        let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
        let mut senders = VecDeque::<Sender>::new();
        loop {
            let Ok((length, address)) = published.recv_from(&mut buffer).await else { continue };
            let socket = match senders.iter().find(|sender| sender.address == address) {
                Some(known) => known.socket.clone(),
                None => {
                    let Ok(socket) = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await.map(Arc::new) else { continue };
                    let replies = tokio::spawn(relay_replies(socket.clone(), published.clone(), address));
                    senders.push_back(Sender { address, socket: socket.clone(), replies });
                    socket
                }
            };
            if senders.len() > MAX_SENDERS
                && let Some(oldest) = senders.pop_front()
            {
                oldest.replies.abort();
            }
            let _ = socket.send_to(&buffer[..length], self.destination()).await;
        }
    }
}

async fn relay_stream(mut client: TcpStream, destination: SocketAddr) -> io::Result<()> {
    let mut server = TcpStream::connect(destination).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}

async fn relay_replies(from: Arc<UdpSocket>, published: Arc<UdpSocket>, sender: SocketAddr) {
    let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
    while let Ok((length, _)) = from.recv_from(&mut buffer).await {
        let _ = published.send_to(&buffer[..length], sender).await;
    }
}

//! The addresses of nodes, and connections to them with or without TLS.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use duress_core::history::Host;
use nix::sys::socket::{setsockopt, sockopt};
use parking_lot::Mutex;
use tokio::io::BufReader;
use tokio::net::{TcpStream, lookup_host};

use crate::config::Sentinel;
use crate::net::Stream;
use crate::placeholders::group;
use crate::tls::Tls;

/// The silence before each keepalive probe.
const KEEPALIVE_SECONDS: u32 = 1;
/// The number of unanswered keepalive probes that end a connection.
const KEEPALIVE_PROBES: u32 = 3;

/// The names and current addresses of all nodes, in the order of their ids. Clones share the addresses.
#[derive(Clone, Debug)]
pub(crate) struct Nodes(Arc<[(Host, Mutex<IpAddr>)]>);

impl Nodes {
    pub(crate) fn new(nodes: impl IntoIterator<Item = (Host, Ipv4Addr)>) -> Nodes {
        Nodes(nodes.into_iter().map(|(name, address)| (name, Mutex::new(address.into()))).collect())
    }

    pub(crate) fn names(&self) -> Vec<Host> {
        self.0.iter().map(|(name, _)| name.clone()).collect()
    }

    pub(crate) fn address(&self, node: usize) -> Option<IpAddr> {
        self.0.get(node).map(|(_, address)| *address.lock())
    }

    pub(crate) fn set_address(&self, node: usize, new: IpAddr) {
        self.0.get(node).inspect(|(_, address)| *address.lock() = new);
    }

    pub(crate) fn index(&self, address: IpAddr) -> Option<usize> {
        self.0.iter().position(|(_, known)| *known.lock() == address)
    }

    /// The node that comes `steps` after `node` in its group, wrapping around.
    pub(crate) fn successor(&self, node: usize, steps: usize) -> Option<usize> {
        let own = group(&self.0.get(node)?.0);
        let peers: Vec<_> = (node..self.0.len()).chain(0..node).filter(|peer| group(&self.0[*peer].0) == own).collect();
        Some(peers[steps % peers.len()])
    }

    /// The address of a node's name, of an address in text form, or of another host name.
    pub(crate) async fn resolve(&self, host: &str) -> Option<IpAddr> {
        match self.0.iter().find(|(name, _)| name == host) {
            Some((_, address)) => Some(*address.lock()),
            None => lookup_host((host, 0)).await.ok()?.map(|found| found.ip()).find(IpAddr::is_ipv4),
        }
    }
}

/// Everything that is needed to open a connection to one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Endpoint<'a> {
    pub(crate) node: usize,
    pub(crate) address: SocketAddr,
    pub(crate) nodes: &'a Nodes,
    pub(crate) login: &'a str,
    pub(crate) tls: Option<&'a Tls>,
    pub(crate) sentinel: Option<&'a Sentinel>,
    /// Whether to use TCP keepalive. A connection that only receives cannot otherwise notice that its peer is gone.
    pub(crate) keepalive: bool,
}

impl Endpoint<'_> {
    /// Connects without TLS, for protocols that negotiate it themselves.
    pub(crate) async fn connect_plain(&self) -> io::Result<Stream> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        if self.keepalive {
            setsockopt(&stream, sockopt::TcpKeepIdle, &KEEPALIVE_SECONDS)?;
            setsockopt(&stream, sockopt::TcpKeepInterval, &KEEPALIVE_SECONDS)?;
            setsockopt(&stream, sockopt::TcpKeepCount, &KEEPALIVE_PROBES)?;
            setsockopt(&stream, sockopt::KeepAlive, &true)?;
        }
        Ok(BufReader::new(Box::new(stream)))
    }

    /// Connects, with TLS if the scenario asks for it.
    pub(crate) async fn connect(&self) -> io::Result<Stream> {
        self.secure(self.connect_plain().await?).await
    }

    /// Performs the TLS handshake on an open connection, if the scenario asks for TLS.
    pub(crate) async fn secure(&self, stream: Stream) -> io::Result<Stream> {
        match self.tls {
            Some(tls) => tls.handshake(self.nodes.index(self.address.ip()), stream.into_inner()).await,
            None => Ok(stream),
        }
    }
}

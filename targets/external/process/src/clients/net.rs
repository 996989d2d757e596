//! The addresses of nodes, and TCP connections to them with or without TLS.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use duress_core::history::Host;
use futures_util::FutureExt;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, lookup_host};

use super::redis::Sentinel;
use super::tls::Tls;

/// The maximum size of one reply, in bytes.
pub(crate) const MAX_REPLY: usize = 64 << 20;

/// The names and addresses of all nodes, in the order of their ids.
#[derive(Clone, Debug)]
pub(crate) struct Nodes(pub(crate) Vec<(Host, Ipv4Addr)>);

impl Nodes {
    pub(crate) fn address(&self, node: usize) -> Option<IpAddr> {
        self.0.get(node).map(|(_, address)| (*address).into())
    }

    pub(crate) fn index(&self, address: IpAddr) -> Option<usize> {
        self.0.iter().position(|(_, known)| *known == address)
    }

    /// The address of a node's name, of an address in text form, or of another host name.
    pub(crate) async fn resolve(&self, host: &str) -> Option<IpAddr> {
        match self.0.iter().find(|(name, _)| name == host) {
            Some((_, address)) => Some((*address).into()),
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
}

impl Endpoint<'_> {
    /// Connects without TLS, for protocols that negotiate it themselves.
    pub(crate) async fn connect_plain(&self) -> io::Result<Stream> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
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

/// A TCP or TLS connection.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// A connection with a read buffer.
pub(crate) type Stream = BufReader<Box<dyn Transport>>;

/// Writes a whole request. TLS buffers its output, so the flush is required.
pub(crate) async fn send(stream: &mut Stream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// Whether an idle connection has ended, or has received data that no request asked for.
pub(crate) fn is_closed(stream: &mut Stream) -> bool {
    stream.fill_buf().now_or_never().is_some()
}

/// The error for a reply that violates the protocol.
pub(crate) fn malformed(description: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, description)
}

//! Connects tokio-postgres to the clients' TLS configuration, and observes which host it chooses.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use duress_node_runtime::tasks::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::Socket;
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};

use crate::endpoint::Nodes;
use crate::net::Stream;
use crate::tls::Tls;

/// tokio-postgres calls this for every host that it tries, with or without TLS.
#[derive(Clone)]
pub(super) struct Connector {
    tls: Tls,
    nodes: Nodes,
    host: Arc<Mutex<String>>,
}

impl Connector {
    pub(super) fn new(tls: Tls, nodes: Nodes) -> Connector {
        Connector { tls, nodes, host: Arc::default() }
    }

    /// The host that was tried last. After a successful connect, this is the server.
    pub(super) fn last_host(&self) -> String {
        self.host.lock().clone()
    }
}

impl MakeTlsConnect<Socket> for Connector {
    type Stream = Encrypted;
    type TlsConnect = Connector;
    type Error = io::Error;

    fn make_tls_connect(&mut self, host: &str) -> io::Result<Connector> {
        *self.host.lock() = host.to_owned();
        Ok(self.clone())
    }
}

impl TlsConnect<Socket> for Connector {
    type Stream = Encrypted;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Encrypted>>;

    fn connect(self, socket: Socket) -> Self::Future {
        Box::pin(async move {
            let node = self.nodes.resolve(&self.last_host()).await.and_then(|address| self.nodes.index(address));
            self.tls.handshake(node, Box::new(socket)).await.map(Encrypted)
        })
    }
}

/// A TLS connection.
pub(super) struct Encrypted(Stream);

impl TlsStream for Encrypted {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

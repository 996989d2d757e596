//! Single connections for the requests of steps and probes, with the TLS settings of the scenario's client.

use std::io;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::TcpStream;

use crate::config::TlsOptions;
use crate::net::Stream;
use crate::placeholders::SyntaxError;
use crate::tls::Tls;

/// A port of a node, and how to connect to it. [`server`](crate::server()) derives it from a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Server {
    /// The node's address and the port.
    pub address: SocketAddr,
    pub(crate) node: usize,
    pub(crate) tls: Option<TlsOptions>,
}

impl Server {
    /// Whether the port speaks TLS.
    pub fn uses_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Opens a connection. The caller bounds the time.
    pub async fn connect(&self) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        self.stream().await
    }

    pub(crate) async fn stream(&self) -> io::Result<Stream> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        match &self.tls {
            Some(options) => Tls::load(options)?.handshake(Some(self.node), Box::new(stream)).await,
            None => Ok(BufReader::new(Box::new(stream))),
        }
    }
}

/// The reply of Redis to the command of a step, as text.
pub enum RedisReply {
    /// The command succeeded.
    Value(String),
    /// The server refused it.
    Error(String),
}

/// Splits the Redis command of a step into words, as `redis-cli` does.
pub fn redis_words(command: &str) -> Result<Vec<String>, SyntaxError> {
    match cfg!(feature = "redis") {
        true => crate::placeholders::words(command).map_err(SyntaxError),
        false => Err(SyntaxError("this build does not include the `redis` client".into())),
    }
}

/// Always fails, because this build does not include the Redis client.
#[cfg(not(feature = "redis"))]
pub async fn redis_command(_: &Server, _: &[String]) -> io::Result<RedisReply> {
    Err(io::ErrorKind::Unsupported.into())
}

//! Buffered byte streams over TCP or TLS.

use std::io;

use futures_util::FutureExt;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};

/// The maximum size of one reply, in bytes.
pub(crate) const MAX_REPLY: usize = 64 << 20;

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

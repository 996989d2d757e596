//! The out-of-band control channel between a controller and the processes that it started.
//!
//! The channel is an inherited Unix stream socket, so network faults never hide an observation. Each frame is a
//! little-endian `u32` length followed by a postcard payload. A node sends [`RuntimeMessage`] and receives [`NodeCommand`]. A client
//! host uses the types in [`client_host`](crate::client_host).

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use duress_target_api::wal::Encode;
use duress_target_api::{NodeId, Observation, Status, Tamper};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::unix::pipe;

pub use crate::frame::{FrameError, FrameReader};

/// Maximum frame size, in bytes. The largest message is the final read of a set after a long run.
pub const MAX_FRAME: usize = 16 << 20;

/// A message from a node to its controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuntimeMessage {
    /// The node has recovered and is listening for peers and HTTP clients.
    Ready,
    /// An observation emitted by the state machine.
    Observation(Observation),
    /// The node's status. Sent after each change, every 200 ms, and on request.
    Status {
        /// The state.
        status: Status,
        /// The wall clock reading: time since the Unix epoch.
        wall: Duration,
        /// The monotonic clock reading: time since boot.
        monotonic: Duration,
    },
    /// Periodic counters of the traffic sent to peers.
    Sent {
        /// Messages sent in this incarnation.
        messages: u64,
        /// Bytes sent in this incarnation.
        bytes: u64,
    },
    /// Acknowledges [`NodeCommand::Tamper`].
    Tampered {
        /// The ID of the acknowledged command.
        order: u64,
        /// Messages forged in this incarnation.
        forged: u64,
        /// Messages delayed in this incarnation.
        stalled: u64,
    },
    /// Requests that another node be fenced. The controller confirms with [`NodeCommand::Fenced`].
    Fence {
        /// The node to fence.
        node: NodeId,
    },
}

/// A command from the controller to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeCommand {
    /// A node has been fenced and is confirmed dead.
    Fenced {
        /// The fenced node.
        node: NodeId,
    },
    /// A node has restarted with new addresses.
    Moved {
        /// The node that moved.
        node: NodeId,
        /// The new peer address.
        peer: SocketAddr,
        /// The new HTTP address.
        http: SocketAddr,
    },
    /// Configures message tampering. Acknowledged by [`RuntimeMessage::Tampered`].
    Tamper {
        /// The ID of this command.
        order: u64,
        /// The tampering to apply.
        tamper: Tamper,
        /// The seed for forged messages.
        seed: u64,
    },
    /// Send a [`RuntimeMessage::Status`].
    GetStatus,
    /// Shut down gracefully.
    Shutdown,
}

/// One frame, header included, ready to be written to a stream.
pub fn encode(value: &dyn Encode) -> Result<Vec<u8>, FrameError> {
    let mut frame = Vec::new();
    encode_into(value, &mut frame)?;
    Ok(frame)
}

/// Appends one frame to `buffer`. On error, `buffer` is unchanged.
pub fn encode_into(value: &dyn Encode, buffer: &mut Vec<u8>) -> Result<(), FrameError> {
    crate::frame::push(value, MAX_FRAME, buffer)
}

/// Decodes a frame's payload, which excludes the length prefix.
pub fn decode<T: DeserializeOwned>(payload: &[u8]) -> Result<T, FrameError> {
    Ok(postcard::from_bytes(payload)?)
}

/// Splits a control channel into its directions, in a tokio runtime.
///
/// Tokio's own socket always asks for write readiness, which wakes the process each time that the controller reads a frame.
pub fn split(socket: UnixStream) -> io::Result<(pipe::Receiver, Writer)> {
    socket.set_nonblocking(true)?;
    Ok((pipe::Receiver::from_owned_fd_unchecked(socket.try_clone()?.into())?, Writer(socket)))
}

/// The sending direction of a control channel. It watches the socket only while that is full.
#[derive(Debug)]
pub struct Writer(UnixStream);

impl Writer {
    /// Writes encoded frames. Not cancel-safe.
    pub async fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.0.write(bytes) {
                Ok(written) => bytes = &bytes[written..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    pipe::Sender::from_owned_fd_unchecked(self.0.try_clone()?.into())?.writable().await?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Reads the frames of an asynchronous stream.
pub fn reader<S: AsyncRead + Unpin>(stream: S) -> FrameReader<S> {
    FrameReader::new(stream, MAX_FRAME)
}

/// Writes one frame to an asynchronous stream. Not cancel-safe.
pub async fn write<S: AsyncWrite + Unpin>(stream: &mut S, value: &dyn Encode) -> Result<(), FrameError> {
    stream.write_all(&encode(value)?).await?;
    Ok(())
}

/// Reads one frame from a blocking stream. Returns `None` at a clean EOF.
pub fn read_blocking<T: DeserializeOwned>(stream: &mut impl Read) -> Result<Option<T>, FrameError> {
    let mut header = [0; 4];
    let mut filled = 0;
    while filled < header.len() {
        match stream.read(&mut header[filled..]) {
            Ok(0) if filled == 0 => return Ok(None),
            Ok(0) => return Err(FrameError::Truncated),
            Ok(n) => filled += n,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error.into()),
        }
    }
    let length = u32::from_le_bytes(header) as usize;
    if length > MAX_FRAME {
        return Err(FrameError::TooLong { length, limit: MAX_FRAME });
    }
    let mut payload = Vec::new();
    if stream.take(length as u64).read_to_end(&mut payload)? < length {
        return Err(FrameError::Truncated);
    }
    decode(&payload).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;
    use duress_target_api::Role;

    #[tokio::test]
    async fn a_frame_larger_than_the_socket_buffer_arrives_whole() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let (_unused, mut writer) = split(ours).unwrap();
        let (reading, _writer) = split(theirs).unwrap();
        let text = "x".repeat(2 << 20);
        let mut frames = reader(reading);
        let frame = encode(&text).unwrap();
        let both = async { tokio::join!(writer.write_all(&frame), frames.next::<String>()) };
        let (written, read) = tokio::time::timeout(Duration::from_secs(60), both).await.unwrap();
        written.unwrap();
        assert!(read.unwrap() == Some(text));
    }

    #[test]
    fn blocking_and_buffered_readers_agree() {
        let reports = [
            RuntimeMessage::Ready,
            RuntimeMessage::Fence { node: NodeId(3) },
            RuntimeMessage::Observation(Observation::Committed { index: 64, digest: u64::MAX }),
            RuntimeMessage::Status {
                status: Status { role: Role::Leader, term: 7, leader: Some(NodeId(0)), commit_index: 9, digest: 1 },
                wall: Duration::new(1_700_000_000, 1),
                monotonic: Duration::from_millis(5),
            },
        ];
        let bytes: Vec<u8> = reports.iter().flat_map(|report| encode(report).unwrap()).collect();
        let mut blocking = &bytes[..];
        let mut buffered = reader(&bytes[..]);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        for report in &reports {
            assert_eq!(read_blocking::<RuntimeMessage>(&mut blocking).unwrap().as_ref(), Some(report));
            assert_eq!(runtime.block_on(buffered.next::<RuntimeMessage>()).unwrap().as_ref(), Some(report));
        }
        assert!(read_blocking::<RuntimeMessage>(&mut blocking).unwrap().is_none());
        assert!(matches!(read_blocking::<RuntimeMessage>(&mut &bytes[..3]), Err(FrameError::Truncated)));
        assert!(matches!(read_blocking::<NodeCommand>(&mut &bytes[..1]), Err(FrameError::Truncated)));
    }
}

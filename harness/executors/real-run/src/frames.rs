//! Frames on a control channel: a length (u32, little-endian) and that many bytes.

use std::io::{self, Write};
use std::os::unix::net::UnixStream;

use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::unix::pipe;
use tokio::sync::mpsc;

use crate::tasks;

/// The maximum frame length, in bytes.
const MAX_FRAME: usize = 16 << 20;

/// The sending side of a control channel; frames queue up while the other side is paused.
#[derive(Clone, Debug)]
pub(crate) struct Sender(mpsc::UnboundedSender<Vec<u8>>);

impl Sender {
    /// Queues a frame; if the other side is gone, it is dropped.
    pub(crate) fn send(&self, frame: Vec<u8>) {
        let _ = self.0.send(frame);
    }
}

/// The receiving side of a control channel.
#[derive(Debug)]
pub(crate) struct Receiver(BufReader<pipe::Receiver>);

impl Receiver {
    /// The next frame; `None` when the other side is gone.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let length = match self.0.read_u32_le().await {
            Ok(length) => length as usize,
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            Err(e) if e.kind() == io::ErrorKind::ConnectionReset => return Ok(None),
            Err(e) => return Err(e),
        };
        if length > MAX_FRAME {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("a control frame of {length} bytes exceeds the limit"),
            ));
        }
        let mut frame = vec![0; length];
        match self.0.read_exact(&mut frame).await {
            Ok(_) => Ok(Some(frame)),
            // Killed in the middle of a frame.
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(e) => Err(e),
        }
    }
}

/// Opens a control channel on a connected socket.
pub(crate) fn open(socket: UnixStream) -> io::Result<(Sender, Receiver)> {
    socket.set_nonblocking(true)?;
    // Unlike tokio's socket, its pipe does not ask for write readiness, which would wake the controller each time that
    // the other side reads a frame.
    let read = pipe::Receiver::from_owned_fd_unchecked(socket.try_clone()?.into())?;
    let (sender, queue) = mpsc::unbounded_channel();
    tasks::spawn(write_frames(queue, socket));
    Ok((Sender(sender), Receiver(BufReader::with_capacity(64 << 10, read))))
}

async fn write_frames(mut queue: mpsc::UnboundedReceiver<Vec<u8>>, to: UnixStream) {
    let mut buffer = Vec::new();
    while let Some(frame) = queue.recv().await {
        buffer.clear();
        push(&mut buffer, &frame);
        while buffer.len() < 64 << 10 {
            let Ok(frame) = queue.try_recv() else { break };
            push(&mut buffer, &frame);
        }
        if write_all(&to, &buffer).await.is_err() {
            // The process is gone; its death is noticed elsewhere.
            return;
        }
    }
}

/// Watches the socket only while it is full.
async fn write_all(mut to: &UnixStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match to.write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => {
                pipe::Sender::from_owned_fd_unchecked(to.try_clone()?.into())?.writable().await?;
            }
            Err(e) => return Err(e),
        }
    }
    Ok(())
}

fn push(buffer: &mut Vec<u8>, frame: &[u8]) {
    // Our own frames are operations of bounded size.
    buffer.extend_from_slice(&(frame.len() as u32).to_le_bytes());
    buffer.extend_from_slice(frame);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_larger_than_the_socket_buffer_arrive_in_order_before_the_end() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let (sender, unused) = open(ours).unwrap();
        let (_sender, mut receiver) = open(theirs).unwrap();
        let frames = [vec![1; 2 << 20], vec![], vec![2; 3], vec![3; 1 << 20]];
        frames.iter().for_each(|frame| sender.send(frame.clone()));
        drop((sender, unused));
        for expected in frames.into_iter().map(Some).chain([None]) {
            let received = tokio::time::timeout(std::time::Duration::from_secs(60), receiver.next()).await;
            assert!(received.unwrap().unwrap() == expected);
        }
    }
}

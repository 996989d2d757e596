//! Message framing over any byte stream.
//!
//! A message has a kind, the ID of a call or process, and a body. Output before the agent's [`HELLO`], such as a login
//! banner, is skipped.
//!
//! If the launcher can reconnect to a running agent, a session [resumes](resume) on a new stream. Heartbeats acknowledge
//! the number of messages received. Each side buffers its unacknowledged messages and retransmits them after
//! reconnecting. Ethernet frames are not retransmitted, because networks may lose them anyway.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

/// The agent's handshake line. Its version changes with the protocol.
pub(crate) const HELLO: &str = "duress-agent 4";
/// The prefix of the line with which the broker reports a failed launch.
pub(crate) const FAILED: &str = "duress-failed: ";
/// The interval between heartbeats.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// A peer that is silent for this long is dead: the agent tears everything down, and the controller declares the host
/// lost.
pub(crate) const LEASE: Duration = Duration::from_secs(10);
/// The size limit of a message, and of the retransmission buffer.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageKind {
    /// A tunnelled Ethernet frame.
    Frame,
    /// A request to the agent.
    Request,
    /// The agent's reply.
    Reply,
    /// Bytes of a process's control channel. An empty body means EOF.
    Control,
    /// New output in a process's log.
    Log,
    /// A heartbeat. Its number acknowledges that many messages.
    Heartbeat,
    /// Tells the agent to exit.
    Shutdown,
    /// A piece of the log of one of a node's sidecars: see [`sidecar_logs`](crate::protocol::sidecar_logs).
    SidecarLog,
}

const KINDS: [MessageKind; 8] = [
    MessageKind::Frame,
    MessageKind::Request,
    MessageKind::Reply,
    MessageKind::Control,
    MessageKind::Log,
    MessageKind::Heartbeat,
    MessageKind::Shutdown,
    MessageKind::SidecarLog,
];

impl MessageKind {
    /// Whether such messages are retransmitted after a reconnection.
    fn is_reliable(self) -> bool {
        !matches!(self, MessageKind::Frame | MessageKind::Heartbeat)
    }
}

/// The sending half of a session.
pub(crate) struct MessageWriter(Mutex<WriterState>);

struct WriterState {
    /// `None` while disconnected.
    stream: Option<BufWriter<Box<dyn Write + Send>>>,
    /// Whether the session can resume on a new stream.
    resumable: bool,
    /// The encoded messages that the peer has not acknowledged.
    unacked: VecDeque<Vec<u8>>,
    /// The total size of `unacked`.
    unacked_bytes: usize,
    /// The number of messages that the peer has acknowledged.
    acked: u64,
}

impl MessageWriter {
    /// Creates a writer. A `resumable` one buffers messages for retransmission.
    pub(crate) fn new(stream: impl Write + Send + 'static, resumable: bool) -> MessageWriter {
        let stream = Some(buffered(stream));
        MessageWriter(Mutex::new(WriterState {
            stream,
            resumable,
            unacked: VecDeque::new(),
            unacked_bytes: 0,
            acked: 0,
        }))
    }

    /// Sends a message, or buffers it until the session resumes.
    ///
    /// # Errors
    /// If the stream is broken and the session cannot resume.
    pub(crate) fn send(&self, kind: MessageKind, number: u64, body: &[u8]) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.resumable && kind.is_reliable() {
            let mut message = Vec::with_capacity(body.len() + HEADER_BYTES);
            write_message(&mut message, kind, number, body)?;
            state.unacked_bytes += message.len();
            state.unacked.push_back(message);
            // Give up on resuming once the buffer exceeds its limit.
            state.resumable = state.unacked_bytes <= MAX_MESSAGE_BYTES;
        }
        state.write(|stream| write_message(stream, kind, number, body))
    }

    /// Sends a batch of frames and flushes it.
    pub(crate) fn frames(&self, frames: &mut dyn Iterator<Item = &[u8]>) -> io::Result<()> {
        self.0.lock().write(|stream| {
            for frame in frames {
                write_message(stream, MessageKind::Frame, 0, frame)?;
            }
            Ok(())
        })
    }

    /// Records that the peer has received `messages` messages in total.
    pub(crate) fn acknowledge(&self, messages: u64) {
        let mut state = self.0.lock();
        while state.acked < messages
            && let Some(message) = state.unacked.pop_front()
        {
            state.unacked_bytes -= message.len();
            state.acked += 1;
        }
    }

    /// Starts a new session on `stream`, discarding unacknowledged messages.
    pub(crate) fn restart(&self, stream: impl Write + Send + 'static) {
        let mut state = self.0.lock();
        state.unacked.clear();
        (state.unacked_bytes, state.acked) = (0, 0);
        drop(state.stream.replace(buffered(stream)).map(BufWriter::into_parts));
    }

    /// Makes the next stream failure final.
    pub(crate) fn disable_resume(&self) {
        self.0.lock().resumable = false;
    }
}

impl WriterState {
    fn write(&mut self, write: impl FnOnce(&mut BufWriter<Box<dyn Write + Send>>) -> io::Result<()>) -> io::Result<()> {
        let written = match &mut self.stream {
            Some(stream) => write(stream).and_then(|()| stream.flush()),
            None => Err(io::ErrorKind::NotConnected.into()),
        };
        if written.is_err() && self.resumable {
            // The buffered bytes will be retransmitted, so they must not be flushed on drop.
            drop(self.stream.take().map(BufWriter::into_parts));
            return Ok(());
        }
        written
    }
}

fn buffered(stream: impl Write + Send + 'static) -> BufWriter<Box<dyn Write + Send>> {
    BufWriter::with_capacity(1 << 18, Box::new(stream))
}

/// Resumes a session on a new stream, to which the reader has already [switched](MessageReader::switch_to).
///
/// # Errors
/// If the new stream breaks too, or the peer does not start with an acknowledgement.
pub(crate) fn resume(
    writer: &MessageWriter,
    reader: &mut MessageReader,
    mut output: impl Write + Send + 'static,
) -> io::Result<()> {
    write_message(&mut output, MessageKind::Heartbeat, reader.received.load(Ordering::SeqCst), &[])?;
    output.flush()?;
    let (MessageKind::Heartbeat, received, _) = reader.next()? else { return Err(io::ErrorKind::InvalidData.into()) };
    writer.acknowledge(received);
    let mut state = writer.0.lock();
    let mut stream = buffered(output);
    state.unacked.iter().try_for_each(|message| stream.write_all(message))?;
    stream.flush()?;
    drop(state.stream.replace(stream).map(BufWriter::into_parts));
    Ok(())
}

/// The size of a message header, in bytes.
const HEADER_BYTES: usize = 13;

fn write_message(stream: &mut impl Write, kind: MessageKind, number: u64, body: &[u8]) -> io::Result<()> {
    stream.write_all(&(body.len() as u32).to_le_bytes())?;
    stream.write_all(&[kind as u8])?;
    stream.write_all(&number.to_le_bytes())?;
    stream.write_all(body)
}

/// The receiving half of a session.
pub(crate) struct MessageReader {
    stream: BufReader<Box<dyn Read + Send>>,
    body: Vec<u8>,
    /// The number of reliable messages received.
    received: Arc<AtomicU64>,
}

impl MessageReader {
    pub(crate) fn new(stream: impl Read + Send + 'static) -> MessageReader {
        let stream = BufReader::with_capacity(1 << 18, Box::new(stream) as Box<dyn Read + Send>);
        MessageReader { stream, body: Vec::new(), received: Arc::default() }
    }

    /// Switches to a new stream.
    pub(crate) fn switch_to(&mut self, stream: impl Read + Send + 'static) {
        self.stream = BufReader::with_capacity(1 << 18, Box::new(stream));
    }

    /// The shared count of received messages, which heartbeats acknowledge.
    pub(crate) fn received(&self) -> Arc<AtomicU64> {
        self.received.clone()
    }

    /// Reads the next message.
    ///
    /// # Errors
    /// At EOF, or if the header is malformed.
    pub(crate) fn next(&mut self) -> io::Result<(MessageKind, u64, &[u8])> {
        let mut header = [0; HEADER_BYTES];
        self.stream.read_exact(&mut header)?;
        let [a, b, c, d, kind, number @ ..] = header;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        let kind = KINDS.get(usize::from(kind)).filter(|_| length <= MAX_MESSAGE_BYTES);
        let kind = kind.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "malformed protocol message"))?;
        self.body.resize(length, 0);
        self.stream.read_exact(&mut self.body)?;
        self.received.fetch_add(kind.is_reliable().into(), Ordering::SeqCst);
        Ok((*kind, u64::from_le_bytes(number), &self.body))
    }

    /// Reads up to and including the agent's handshake line.
    ///
    /// # Errors
    /// The reason why there was no handshake, or `None` at EOF.
    pub(crate) fn read_handshake(&mut self) -> Result<(), Option<String>> {
        const MAX_BANNER_LINES: usize = 1_000;
        for _ in 0..MAX_BANNER_LINES {
            self.body.clear();
            let read = (&mut self.stream).take(MAX_MESSAGE_BYTES as u64).read_until(b'\n', &mut self.body);
            match read {
                Ok(0) => return Err(None),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Err(Some("the handshake timed out".into()));
                }
                Err(error) => return Err(Some(error.to_string())),
                Ok(_) => {}
            }
            let line = String::from_utf8_lossy(&self.body);
            let line = line.trim_end();
            if line.ends_with(HELLO) {
                return Ok(());
            }
            if let Some(reason) = line.strip_prefix(FAILED) {
                return Err(Some(reason.to_owned()));
            }
        }
        Err(Some("the remote program did not send an agent handshake".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_arrive_as_they_were_sent_after_any_greeting() {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair().unwrap();
        let mut raw = ours.try_clone().unwrap();
        write!(raw, "Welcome to Debian\n\n{HELLO}\n").unwrap();
        let writer = MessageWriter::new(ours, false);
        writer.send(MessageKind::Request, 7, b"what").unwrap();
        writer.frames(&mut [&b"one"[..], b""].into_iter()).unwrap();
        drop((writer, raw));
        let mut reader = MessageReader::new(theirs);
        reader.read_handshake().unwrap();
        assert_eq!(reader.next().unwrap(), (MessageKind::Request, 7, &b"what"[..]));
        assert_eq!(reader.next().unwrap(), (MessageKind::Frame, 0, &b"one"[..]));
        assert_eq!(reader.next().unwrap(), (MessageKind::Frame, 0, &b""[..]));
        assert_eq!(reader.next().unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn resuming_delivers_each_message_exactly_once() {
        let pair = || std::os::unix::net::UnixStream::pair().unwrap();
        let (ours, theirs) = pair();
        let writer = MessageWriter::new(ours.try_clone().unwrap(), true);
        let mut reader = MessageReader::new(theirs.try_clone().unwrap());
        writer.send(MessageKind::Request, 1, b"heard").unwrap();
        writer.send(MessageKind::Request, 2, b"on the way").unwrap();
        assert_eq!(reader.next().unwrap().1, 1);
        theirs.shutdown(std::net::Shutdown::Both).unwrap();
        drop(reader.next());
        // Sends succeed while disconnected, but frames are dropped.
        writer.send(MessageKind::Request, 3, b"meanwhile").unwrap();
        writer.frames(&mut [&b"frame"[..]].into_iter()).unwrap();
        let received = reader.received().load(Ordering::SeqCst);

        let (ours, theirs) = pair();
        let answering = std::thread::spawn(move || {
            let other = MessageWriter::new(io::sink(), true);
            reader.switch_to(theirs.try_clone().unwrap());
            resume(&other, &mut reader, theirs).unwrap();
            std::iter::repeat_with(|| reader.next().unwrap().1).take(4 - received as usize).collect::<Vec<_>>()
        });
        let mut back = MessageReader::new(ours.try_clone().unwrap());
        resume(&writer, &mut back, ours).unwrap();
        writer.send(MessageKind::Request, 4, b"after it").unwrap();
        assert_eq!(answering.join().unwrap(), (received + 1..=4).collect::<Vec<_>>());
        writer.disable_resume();
        writer.acknowledge(4);
        assert!(writer.0.lock().unacked.is_empty());
    }

    #[test]
    fn rejects_peers_that_are_not_agents() {
        let handshake = |text: &'static str| MessageReader::new(text.as_bytes()).read_handshake();
        assert_eq!(handshake("bash: duress: not found\n"), Err(None));
        assert_eq!(handshake("duress-failed: no such image\n"), Err(Some("no such image".into())));
        let mut rubbish = MessageReader::new(&[0xff; 64][..]);
        assert_eq!(rubbish.next().unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}

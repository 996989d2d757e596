//! Message framing over any byte stream.
//!
//! A message has a kind, the ID of a call or process, and a body. Output before the agent's [`HELLO`], such as a login
//! banner, is skipped.
//!
//! If the launcher can reconnect to a running agent, a session [resumes](go_on) on a new stream. Heartbeats acknowledge
//! the number of messages received. Each side buffers its unacknowledged messages and retransmits them after
//! reconnecting. Ethernet frames are not retransmitted, because networks may lose them anyway.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::sync::lock;

/// The agent's handshake line. Its version changes with the protocol.
pub(crate) const HELLO: &str = "duress-agent 4";
/// The prefix of the line with which the broker reports a failed launch.
pub(crate) const FAILED: &str = "duress-failed: ";
/// The interval between heartbeats.
pub(crate) const ALIVE: Duration = Duration::from_secs(1);
/// A peer that is silent for this long is dead: the agent tears everything down, and the controller declares the host
/// lost.
pub(crate) const LEASE: Duration = Duration::from_secs(10);
/// The size limit of a message, and of the retransmission buffer.
const LONGEST: usize = 64 << 20;

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A tunnelled Ethernet frame.
    Frame,
    /// A request to the agent.
    Ask,
    /// The agent's reply.
    Answer,
    /// Bytes of a process's control channel. An empty body means EOF.
    Control,
    /// New output in a process's log.
    Log,
    /// A heartbeat. Its number acknowledges that many messages.
    Alive,
    /// Tells the agent to exit.
    End,
    /// A piece of the log of one of a node's sidecars: see [`sidecar_logs`](crate::protocol::sidecar_logs).
    SidecarLog,
}

const KINDS: [Kind; 8] =
    [Kind::Frame, Kind::Ask, Kind::Answer, Kind::Control, Kind::Log, Kind::Alive, Kind::End, Kind::SidecarLog];

impl Kind {
    /// Whether such messages are retransmitted after a reconnection.
    fn is_kept(self) -> bool {
        !matches!(self, Kind::Frame | Kind::Alive)
    }
}

/// The sending half of a session.
pub(crate) struct Writer(Mutex<Out>);

struct Out {
    /// `None` while disconnected.
    stream: Option<BufWriter<Box<dyn Write + Send>>>,
    /// Whether the session can resume on a new stream.
    lasting: bool,
    /// The encoded messages that the peer has not acknowledged.
    kept: VecDeque<Vec<u8>>,
    /// The total size of `unacked`.
    size: usize,
    /// The number of messages that the peer has acknowledged.
    heard: u64,
}

impl Writer {
    /// Creates a writer. A `resumable` one buffers messages for retransmission.
    pub(crate) fn new(stream: impl Write + Send + 'static, lasting: bool) -> Writer {
        let stream = Some(buffered(stream));
        Writer(Mutex::new(Out { stream, lasting, kept: VecDeque::new(), size: 0, heard: 0 }))
    }

    /// Sends a message, or buffers it until the session resumes.
    ///
    /// # Errors
    /// If the stream is broken and the session cannot resume.
    pub(crate) fn send(&self, kind: Kind, number: u64, body: &[u8]) -> io::Result<()> {
        let mut out = lock(&self.0);
        if out.lasting && kind.is_kept() {
            let mut message = Vec::with_capacity(body.len() + HEAD);
            put(&mut message, kind, number, body)?;
            out.size += message.len();
            out.kept.push_back(message);
            // Give up on resuming once the buffer exceeds its limit.
            out.lasting = out.size <= LONGEST;
        }
        out.write(|stream| put(stream, kind, number, body))
    }

    /// Sends a batch of frames and flushes it.
    pub(crate) fn frames(&self, frames: &mut dyn Iterator<Item = &[u8]>) -> io::Result<()> {
        lock(&self.0).write(|stream| {
            for frame in frames {
                put(stream, Kind::Frame, 0, frame)?;
            }
            Ok(())
        })
    }

    /// Records that the peer has received `messages` messages in total.
    pub(crate) fn heard(&self, messages: u64) {
        let mut out = lock(&self.0);
        while out.heard < messages
            && let Some(message) = out.kept.pop_front()
        {
            out.size -= message.len();
            out.heard += 1;
        }
    }

    /// Starts a new session on `stream`, discarding unacknowledged messages.
    pub(crate) fn start_over(&self, stream: impl Write + Send + 'static) {
        let mut out = lock(&self.0);
        out.kept.clear();
        (out.size, out.heard) = (0, 0);
        drop(out.stream.replace(buffered(stream)).map(BufWriter::into_parts));
    }

    /// Makes the next stream failure final.
    pub(crate) fn end(&self) {
        lock(&self.0).lasting = false;
    }
}

impl Out {
    fn write(&mut self, write: impl FnOnce(&mut BufWriter<Box<dyn Write + Send>>) -> io::Result<()>) -> io::Result<()> {
        let written = match &mut self.stream {
            Some(stream) => write(stream).and_then(|()| stream.flush()),
            None => Err(io::ErrorKind::NotConnected.into()),
        };
        if written.is_err() && self.lasting {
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

/// Resumes a session on a new stream, to which the reader has already [switched](Reader::turn_to).
///
/// # Errors
/// If the new stream breaks too, or the peer does not start with an acknowledgement.
pub(crate) fn go_on(writer: &Writer, reader: &mut Reader, mut output: impl Write + Send + 'static) -> io::Result<()> {
    put(&mut output, Kind::Alive, reader.heard.load(Ordering::SeqCst), &[])?;
    output.flush()?;
    let (Kind::Alive, heard, _) = reader.next()? else { return Err(io::ErrorKind::InvalidData.into()) };
    writer.heard(heard);
    let mut out = lock(&writer.0);
    let mut stream = buffered(output);
    out.kept.iter().try_for_each(|message| stream.write_all(message))?;
    stream.flush()?;
    drop(out.stream.replace(stream).map(BufWriter::into_parts));
    Ok(())
}

/// The size of a message header, in bytes.
const HEAD: usize = 13;

fn put(stream: &mut impl Write, kind: Kind, number: u64, body: &[u8]) -> io::Result<()> {
    stream.write_all(&(body.len() as u32).to_le_bytes())?;
    stream.write_all(&[kind as u8])?;
    stream.write_all(&number.to_le_bytes())?;
    stream.write_all(body)
}

/// The receiving half of a session.
pub(crate) struct Reader {
    stream: BufReader<Box<dyn Read + Send>>,
    body: Vec<u8>,
    /// The number of reliable messages received.
    heard: Arc<AtomicU64>,
}

impl Reader {
    pub(crate) fn new(stream: impl Read + Send + 'static) -> Reader {
        let stream = BufReader::with_capacity(1 << 18, Box::new(stream) as Box<dyn Read + Send>);
        Reader { stream, body: Vec::new(), heard: Arc::default() }
    }

    /// Switches to a new stream.
    pub(crate) fn turn_to(&mut self, stream: impl Read + Send + 'static) {
        self.stream = BufReader::with_capacity(1 << 18, Box::new(stream));
    }

    /// The shared count of received messages, which heartbeats acknowledge.
    pub(crate) fn heard(&self) -> Arc<AtomicU64> {
        self.heard.clone()
    }

    /// Reads the next message.
    ///
    /// # Errors
    /// At EOF, or if the header is malformed.
    pub(crate) fn next(&mut self) -> io::Result<(Kind, u64, &[u8])> {
        let mut head = [0; HEAD];
        self.stream.read_exact(&mut head)?;
        let [a, b, c, d, kind, number @ ..] = head;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        let kind = KINDS.get(usize::from(kind)).filter(|_| length <= LONGEST);
        let kind = kind.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "what it says is no message"))?;
        self.body.resize(length, 0);
        self.stream.read_exact(&mut self.body)?;
        self.heard.fetch_add(kind.is_kept().into(), Ordering::SeqCst);
        Ok((*kind, u64::from_le_bytes(number), &self.body))
    }

    /// Reads up to and including the agent's handshake line.
    ///
    /// # Errors
    /// The reason why there was no handshake, or `None` at EOF.
    pub(crate) fn greeted(&mut self) -> Result<(), Option<String>> {
        const MOST: usize = 1_000;
        for _ in 0..MOST {
            self.body.clear();
            let read = (&mut self.stream).take(LONGEST as u64).read_until(b'\n', &mut self.body);
            match read {
                Ok(0) => return Err(None),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Err(Some("it has not said anything in time".into()));
                }
                Err(error) => return Err(Some(error.to_string())),
                Ok(_) => {}
            }
            let line = String::from_utf8_lossy(&self.body);
            let line = line.trim_end();
            if line.ends_with(HELLO) {
                return Ok(());
            }
            if let Some(why) = line.strip_prefix(FAILED) {
                return Err(Some(why.to_owned()));
            }
        }
        Err(Some("it speaks, but is no agent".into()))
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
        let writer = Writer::new(ours, false);
        writer.send(Kind::Ask, 7, b"what").unwrap();
        writer.frames(&mut [&b"one"[..], b""].into_iter()).unwrap();
        drop((writer, raw));
        let mut reader = Reader::new(theirs);
        reader.greeted().unwrap();
        assert_eq!(reader.next().unwrap(), (Kind::Ask, 7, &b"what"[..]));
        assert_eq!(reader.next().unwrap(), (Kind::Frame, 0, &b"one"[..]));
        assert_eq!(reader.next().unwrap(), (Kind::Frame, 0, &b""[..]));
        assert_eq!(reader.next().unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn nothing_is_lost_or_said_twice_when_a_stream_breaks() {
        let pair = || std::os::unix::net::UnixStream::pair().unwrap();
        let (ours, theirs) = pair();
        let writer = Writer::new(ours.try_clone().unwrap(), true);
        let mut reader = Reader::new(theirs.try_clone().unwrap());
        writer.send(Kind::Ask, 1, b"heard").unwrap();
        writer.send(Kind::Ask, 2, b"on the way").unwrap();
        assert_eq!(reader.next().unwrap().1, 1);
        theirs.shutdown(std::net::Shutdown::Both).unwrap();
        drop(reader.next());
        // Sends succeed while disconnected, but frames are dropped.
        writer.send(Kind::Ask, 3, b"meanwhile").unwrap();
        writer.frames(&mut [&b"frame"[..]].into_iter()).unwrap();
        let heard = reader.heard().load(Ordering::SeqCst);

        let (ours, theirs) = pair();
        let answering = std::thread::spawn(move || {
            let other = Writer::new(io::sink(), true);
            reader.turn_to(theirs.try_clone().unwrap());
            go_on(&other, &mut reader, theirs).unwrap();
            std::iter::repeat_with(|| reader.next().unwrap().1).take(4 - heard as usize).collect::<Vec<_>>()
        });
        let mut back = Reader::new(ours.try_clone().unwrap());
        go_on(&writer, &mut back, ours).unwrap();
        writer.send(Kind::Ask, 4, b"after it").unwrap();
        assert_eq!(answering.join().unwrap(), (heard + 1..=4).collect::<Vec<_>>());
        writer.end();
        writer.heard(4);
        assert!(lock(&writer.0).kept.is_empty());
    }

    #[test]
    fn what_is_no_agent_is_found_out() {
        let said = |text: &'static str| Reader::new(text.as_bytes()).greeted();
        assert_eq!(said("bash: duress: not found\n"), Err(None));
        assert_eq!(said("duress-failed: no such image\n"), Err(Some("no such image".into())));
        let mut rubbish = Reader::new(&[0xff; 64][..]);
        assert_eq!(rubbish.next().unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}

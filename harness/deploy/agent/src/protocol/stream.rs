//! Messages over a stream of bytes, whatever carries it.
//!
//! Each has a kind, a number (of a call, or of a process) and a body. What comes before the agent's [`HELLO`] is somebody
//! else's: shells like to greet.
//!
//! A stream may break and another one take its place ([`go_on`]), where there is a way to an agent that is running
//! already. Each side says now and then how many messages it has heard, keeps its own until then, and says them again.
//! Frames are not kept: networks lose some.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::sync::lock;

/// The agent's first line. It changes with the messages.
pub(crate) const HELLO: &str = "duress-agent 4";
/// What begins the broker's line if nobody could be started.
pub(crate) const FAILED: &str = "duress-failed: ";
/// Whoever has nothing to say says so this often.
pub(crate) const ALIVE: Duration = Duration::from_secs(1);
/// Who is silent for so long is gone: the agent ends everything, and the controller gives the host up.
pub(crate) const LEASE: Duration = Duration::from_secs(10);
/// Nothing that is said is longer.
const LONGEST: usize = 64 << 20;

/// What a message is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A frame that crosses the cable.
    Frame,
    /// The agent is asked for something.
    Ask,
    /// Its answer.
    Answer,
    /// Bytes of a process's control channel; none at its end.
    Control,
    /// What a process has written to its log.
    Log,
    /// Somebody is there, and has heard as many messages as its number says.
    Alive,
    /// Nobody needs the agent any more.
    End,
    /// A piece of the log of one of a node's sidecars: see [`sidecar_logs`](crate::protocol::sidecar_logs).
    SidecarLog,
}

const KINDS: [Kind; 8] =
    [Kind::Frame, Kind::Ask, Kind::Answer, Kind::Control, Kind::Log, Kind::Alive, Kind::End, Kind::SidecarLog];

impl Kind {
    /// Whether it is said again over another stream.
    fn is_kept(self) -> bool {
        !matches!(self, Kind::Frame | Kind::Alive)
    }
}

/// The end that messages are written to.
pub(crate) struct Writer(Mutex<Out>);

struct Out {
    /// None while there is no stream.
    stream: Option<BufWriter<Box<dyn Write + Send>>>,
    /// Whether another one may take its place.
    lasting: bool,
    /// What the other side may not have heard yet, as it is written.
    kept: VecDeque<Vec<u8>>,
    /// So many bytes.
    size: usize,
    /// How many messages before those it has heard.
    heard: u64,
}

impl Writer {
    /// Writes to a stream, and to another one if that breaks and it is `lasting`.
    pub(crate) fn new(stream: impl Write + Send + 'static, lasting: bool) -> Writer {
        let stream = Some(buffered(stream));
        Writer(Mutex::new(Out { stream, lasting, kept: VecDeque::new(), size: 0, heard: 0 }))
    }

    /// Says something, now or as soon as there is a stream again.
    ///
    /// # Errors
    /// If there will never be one.
    pub(crate) fn send(&self, kind: Kind, number: u64, body: &[u8]) -> io::Result<()> {
        let mut out = lock(&self.0);
        if out.lasting && kind.is_kept() {
            let mut message = Vec::with_capacity(body.len() + HEAD);
            put(&mut message, kind, number, body)?;
            out.size += message.len();
            out.kept.push_back(message);
            // Nobody listens for so long.
            out.lasting = out.size <= LONGEST;
        }
        out.write(|stream| put(stream, kind, number, body))
    }

    /// Sends frames, at once.
    pub(crate) fn frames(&self, frames: &mut dyn Iterator<Item = &[u8]>) -> io::Result<()> {
        lock(&self.0).write(|stream| {
            for frame in frames {
                put(stream, Kind::Frame, 0, frame)?;
            }
            Ok(())
        })
    }

    /// The other side has heard so many messages.
    pub(crate) fn heard(&self, messages: u64) {
        let mut out = lock(&self.0);
        while out.heard < messages
            && let Some(message) = out.kept.pop_front()
        {
            out.size -= message.len();
            out.heard += 1;
        }
    }

    /// Writes to another stream, whose other side knows of nothing that was said before.
    pub(crate) fn start_over(&self, stream: impl Write + Send + 'static) {
        let mut out = lock(&self.0);
        out.kept.clear();
        (out.size, out.heard) = (0, 0);
        drop(out.stream.replace(buffered(stream)).map(BufWriter::into_parts));
    }

    /// There will be no other stream.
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
            // What it still holds is kept, too, and must not be written when it is dropped.
            drop(self.stream.take().map(BufWriter::into_parts));
            return Ok(());
        }
        written
    }
}

fn buffered(stream: impl Write + Send + 'static) -> BufWriter<Box<dyn Write + Send>> {
    BufWriter::with_capacity(1 << 18, Box::new(stream))
}

/// Goes on over another stream, to which the reader has [turned](Reader::turn_to), where the last one broke off.
///
/// # Errors
/// If that breaks as well, or nobody there knows how to.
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

/// How many bytes are before a message's body.
const HEAD: usize = 13;

fn put(stream: &mut impl Write, kind: Kind, number: u64, body: &[u8]) -> io::Result<()> {
    stream.write_all(&(body.len() as u32).to_le_bytes())?;
    stream.write_all(&[kind as u8])?;
    stream.write_all(&number.to_le_bytes())?;
    stream.write_all(body)
}

/// The end that messages are read from.
pub(crate) struct Reader {
    stream: BufReader<Box<dyn Read + Send>>,
    body: Vec<u8>,
    /// How many messages it has heard that are said again.
    heard: Arc<AtomicU64>,
}

impl Reader {
    pub(crate) fn new(stream: impl Read + Send + 'static) -> Reader {
        let stream = BufReader::with_capacity(1 << 18, Box::new(stream) as Box<dyn Read + Send>);
        Reader { stream, body: Vec::new(), heard: Arc::default() }
    }

    /// Reads another stream from now on.
    pub(crate) fn turn_to(&mut self, stream: impl Read + Send + 'static) {
        self.stream = BufReader::with_capacity(1 << 18, Box::new(stream));
    }

    /// How many messages it has heard, to be told to the other side.
    pub(crate) fn heard(&self) -> Arc<AtomicU64> {
        self.heard.clone()
    }

    /// The next message.
    ///
    /// # Errors
    /// At the end of the stream, or if this is no message.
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

    /// Passes over what comes before the agent's first line.
    ///
    /// # Errors
    /// What is said instead of it; nothing at the end of the stream.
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
        // Nobody notices while there is no stream; frames are gone.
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

//! Requests to the supervisor and its replies: one packet each on a `SOCK_SEQPACKET` socket pair.

use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Change, Clock, ClockState};

const MAX_PACKET: usize = 16 * 1024;
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Trace this process, which is about to call `exec`. The reply is `Yes` or `No`.
    Attach(i32),
    Change {
        restart: bool,
        changes: Vec<(Clock, Change)>,
    },
    /// The reply is `State`, or `No` if the process is not traced.
    Read(i32),
    Verify,
    IsStopped(i32),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    Yes,
    No,
    State(ClockState),
    Verified { processes: usize, unpatched: Vec<i32> },
    Error(String),
}

/// The controller's end. Requests are numbered, so that a late reply is not taken for the next one.
#[derive(Debug)]
pub(super) struct Channel {
    socket: UnixStream,
    sequence: u64,
}

impl Channel {
    /// Returns both ends.
    pub(super) fn pair() -> io::Result<(Channel, OwnedFd)> {
        let (ours, theirs) = socketpair(AddressFamily::Unix, SockType::SeqPacket, None, SockFlag::SOCK_CLOEXEC)?;
        let socket = UnixStream::from(ours);
        socket.set_read_timeout(Some(REPLY_TIMEOUT))?;
        Ok((Channel { socket, sequence: 0 }, theirs))
    }

    /// A copy for one request by a forked child. This channel must stay unused until the child has called `exec`.
    pub(super) fn lend(&mut self) -> io::Result<Channel> {
        let lent = Channel { socket: self.socket.try_clone()?, sequence: self.sequence };
        self.sequence += 1;
        Ok(lent)
    }

    /// Asks the supervisor to trace a process. Does not allocate.
    pub(super) fn attach(&mut self, pid: i32) -> io::Result<bool> {
        Ok(matches!(self.call(&Request::Attach(pid))?, Reply::Yes))
    }

    pub(super) fn call(&mut self, request: &Request) -> io::Result<Reply> {
        self.sequence += 1;
        send(&self.socket, self.sequence, request)?;
        let mut buffer = [0; MAX_PACKET];
        // There is at most one stale reply for each earlier request.
        loop {
            let (sequence, body) = receive(&self.socket, &mut buffer)?;
            if sequence == self.sequence {
                return decode(body);
            }
        }
    }
}

/// Receives the next request on the supervisor's end, and sends the reply that `answer` returns.
pub(super) fn serve_one(socket: &UnixStream, answer: impl FnOnce(Request) -> Reply) -> io::Result<()> {
    let mut buffer = [0; MAX_PACKET];
    let (sequence, body) = receive(socket, &mut buffer)?;
    send(socket, sequence, &answer(decode(body)?))
}

fn send(mut socket: &UnixStream, sequence: u64, message: &impl Serialize) -> io::Result<()> {
    let mut buffer = [0; MAX_PACKET];
    socket.write_all(postcard::to_slice(&(sequence, message), &mut buffer).map_err(malformed)?)
}

fn receive<'b>(mut socket: &UnixStream, buffer: &'b mut [u8]) -> io::Result<(u64, &'b [u8])> {
    let length = loop {
        match socket.read(buffer) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            other => break other?,
        }
    };
    postcard::take_from_bytes(&buffer[..length]).map_err(malformed)
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> io::Result<T> {
    postcard::from_bytes(body).map_err(malformed)
}

fn malformed(_: postcard::Error) -> io::Error {
    io::ErrorKind::InvalidData.into()
}

//! The state of one socket.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddrV4};

use nix::errno::Errno;

use super::options::Options;
use super::packet::{Endpoint, Protocol, SocketId};
use super::tcp::{Connection, State};

pub(crate) const UNBOUND: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);
/// The buffer space that a datagram takes beyond its payload, in bytes.
const DATAGRAM_OVERHEAD: usize = 256;

/// The stage of a socket's life. UDP sockets are always idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Phase {
    Idle,
    Listening,
    Connecting,
    Connected,
    Failed,
}

pub(crate) struct Socket {
    pub(crate) host: usize,
    pub(crate) protocol: Protocol,
    pub(crate) local: SocketAddrV4,
    pub(crate) options: Options,
    /// The pending error, which the program sees once.
    pub(crate) error: Option<Errno>,
    pub(crate) phase: Phase,
    /// The number of datagrams, errors and connections that have been queued so far.
    pub(crate) arrivals: u64,
    pub(super) remote: Option<Endpoint>,
    pub(super) connection: Option<Box<Connection>>,
    /// The time of this socket's entry among the model's timers.
    pub(super) timer: Option<u64>,
    /// The listener that gets this connection when its handshake completes.
    pub(super) listener: Option<SocketId>,
    pub(super) backlog: usize,
    pub(crate) accept_queue: VecDeque<SocketId>,
    datagrams: VecDeque<(SocketAddrV4, Vec<u8>)>,
    datagram_bytes: usize,
}

impl Socket {
    pub(super) fn new(host: usize, protocol: Protocol) -> Socket {
        Socket {
            host,
            protocol,
            local: UNBOUND,
            options: Options::default(),
            error: None,
            phase: Phase::Idle,
            arrivals: 0,
            remote: None,
            connection: None,
            timer: None,
            listener: None,
            backlog: 0,
            accept_queue: VecDeque::new(),
            datagrams: VecDeque::new(),
            datagram_bytes: 0,
        }
    }

    /// A copy of the addresses, options and error, without the connection and queues.
    pub(crate) fn snapshot(&self) -> Socket {
        let Socket { host, protocol, local, error, phase, remote, .. } = *self;
        Socket { local, error, phase, remote, options: self.options.clone(), ..Socket::new(host, protocol) }
    }

    pub(crate) fn peer(&self) -> Option<SocketAddrV4> {
        self.remote.map(|remote| remote.address)
    }

    pub(crate) fn forget_peer(&mut self) -> Option<SocketAddrV4> {
        self.remote.take().map(|remote| remote.address)
    }

    /// Whether a datagram, a connection or an error is waiting.
    pub(crate) fn has_arrivals(&self) -> bool {
        !self.datagrams.is_empty() || !self.accept_queue.is_empty() || self.error.is_some()
    }

    /// The free space in the stream's send buffer.
    pub(crate) fn room(&self) -> usize {
        self.connection.as_ref().map_or(0, |connection| connection.room())
    }

    /// The start of the stream's unread bytes; empty only if there are none.
    pub(crate) fn unread(&self) -> &[u8] {
        self.connection.as_ref().map_or(&[], |connection| connection.received.as_slices().0)
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.unread().is_empty() && self.connection.as_ref().is_some_and(|connection| connection.peer_finished())
    }

    /// Derives the phase and the pending error from the connection's state.
    pub(super) fn update_phase(&mut self, state: State) {
        self.phase = match state {
            State::SynSent | State::SynReceived => Phase::Connecting,
            State::Established => Phase::Connected,
            State::Failed(error) => {
                if self.phase != Phase::Failed {
                    self.error = Some(error);
                }
                Phase::Failed
            }
        };
    }

    /// Queues a datagram, unless the receive buffer is full.
    pub(super) fn push_datagram(&mut self, from: SocketAddrV4, payload: Vec<u8>) {
        if self.datagram_bytes < self.options.number(libc::SOL_SOCKET, libc::SO_RCVBUF) as usize {
            self.datagram_bytes += payload.len() + DATAGRAM_OVERHEAD;
            self.datagrams.push_back((from, payload));
            self.arrivals += 1;
        }
    }

    pub(crate) fn peek_datagram(&self) -> Option<&(SocketAddrV4, Vec<u8>)> {
        self.datagrams.front()
    }

    pub(crate) fn pop_datagram(&mut self) -> Option<(SocketAddrV4, Vec<u8>)> {
        self.datagrams.pop_front().inspect(|(_, payload)| self.datagram_bytes -= payload.len() + DATAGRAM_OVERHEAD)
    }
}

//! The state of one socket.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use libc::{POLLERR, POLLHUP, POLLIN, POLLOUT, POLLRDHUP, POLLRDNORM, POLLWRBAND, POLLWRNORM};
use nix::errno::Errno;

use super::options::Options;
use super::packet::{Endpoint, Frame, IpHeader, Protocol, SocketId};
use super::tcp::{Connection, State};

/// The buffer space that a datagram takes beyond its payload, in bytes.
const DATAGRAM_OVERHEAD: usize = 256;

/// The stage of a socket's life. UDP sockets are always idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Phase {
    Idle,
    Listening,
    Connecting,
    Connected,
    /// The connection has failed, or both ends have finished it.
    Closed,
}

/// A datagram that has arrived, or one that has caused an error.
#[derive(Clone)]
pub(crate) struct Datagram {
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    /// Whether it came through the loopback interface.
    pub(crate) is_local: bool,
    pub(crate) header: IpHeader,
    pub(crate) arrived_at: u64,
    /// The number of datagrams that the socket had dropped before.
    pub(crate) drops: u32,
    pub(crate) payload: Vec<u8>,
}

/// A socket's membership in a multicast group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Membership {
    pub(crate) group: Ipv4Addr,
    /// Whether it is on `lo`, and not on `eth0`.
    pub(crate) is_loopback: bool,
    /// The only sender that it accepts, if any.
    pub(crate) source: Option<Ipv4Addr>,
}

pub(crate) struct Socket {
    pub(crate) host: usize,
    pub(crate) protocol: Protocol,
    pub(crate) is_ipv6: bool,
    pub(crate) local: SocketAddr,
    /// The address that `bind` was given. Its unspecified parts are released when the socket disconnects.
    pub(super) requested: Option<SocketAddr>,
    pub(crate) options: Options,
    pub(super) memberships: Vec<Membership>,
    /// The pending error, which the program sees once.
    pub(crate) error: Option<Errno>,
    pub(crate) phase: Phase,
    /// Whether `connect` has yet to report the result of the handshake.
    pub(crate) is_connect_pending: bool,
    pub(super) shut_read: bool,
    pub(super) shut_write: bool,
    /// The number of times that data, an error or a connection has been queued so far.
    pub(crate) arrivals: u64,
    pub(super) remote: Option<Endpoint>,
    pub(super) connection: Option<Box<Connection>>,
    /// The time of this socket's entry among the model's timers.
    pub(super) timer: Option<u64>,
    /// The listener that gets this connection, and the time until which `TCP_DEFER_ACCEPT` holds it back without data.
    pub(super) listener: Option<(SocketId, u64)>,
    pub(crate) backlog: usize,
    pub(crate) accept_queue: VecDeque<SocketId>,
    datagrams: VecDeque<Datagram>,
    datagram_bytes: usize,
    pub(super) drops: u32,
    /// The datagrams that were refused, if `IP_RECVERR` is on.
    pub(crate) error_queue: VecDeque<Datagram>,
    /// The destination and the start of a datagram that is sent with `MSG_MORE` or `UDP_CORK`.
    pub(crate) corked: Option<(SocketAddr, Vec<u8>)>,
}

impl Socket {
    pub(super) fn new(host: usize, protocol: Protocol, is_ipv6: bool) -> Socket {
        Socket {
            host,
            protocol,
            is_ipv6,
            local: SocketAddr::new(
                if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() },
                0,
            ),
            requested: None,
            options: Options::default(),
            memberships: Vec::new(),
            error: None,
            phase: Phase::Idle,
            is_connect_pending: false,
            shut_read: false,
            shut_write: false,
            arrivals: 0,
            remote: None,
            connection: None,
            timer: None,
            listener: None,
            backlog: 0,
            accept_queue: VecDeque::new(),
            datagrams: VecDeque::new(),
            datagram_bytes: 0,
            drops: 0,
            error_queue: VecDeque::new(),
            corked: None,
        }
    }

    /// A new socket with the same addresses and options.
    pub(super) fn offspring(&self) -> Socket {
        let Socket { host, protocol, is_ipv6, local, requested, .. } = *self;
        let options = self.options.clone();
        let memberships = self.memberships.clone();
        Socket { local, requested, options, memberships, ..Socket::new(host, protocol, is_ipv6) }
    }

    /// The wildcard address of the socket's family.
    pub(crate) fn unbound(&self) -> SocketAddr {
        Socket::new(self.host, self.protocol, self.is_ipv6).local
    }

    pub(crate) fn peer(&self) -> Option<SocketAddr> {
        self.remote.map(|remote| remote.address)
    }

    /// Whether the peer is on the same host.
    pub(crate) fn is_local(&self) -> bool {
        self.remote.is_some_and(|remote| remote.host == self.host)
    }

    pub(super) fn is_ipv6_only(&self) -> bool {
        self.options.is_on(libc::IPPROTO_IPV6, libc::IPV6_V6ONLY)
    }

    /// Whether the socket, if it were bound to `bound`, would get the packets for `ip`.
    pub(super) fn covers(&self, bound: IpAddr, ip: IpAddr) -> bool {
        bound == ip
            || bound.is_unspecified() && (bound.is_ipv4() == ip.is_ipv4() || bound.is_ipv6() && !self.is_ipv6_only())
    }

    /// Whether `SO_BINDTODEVICE` lets the socket exchange packets with a host, when one end has the address `ip`.
    pub(super) fn may_use(&self, host: usize, ip: IpAddr) -> bool {
        match self.options.get(libc::SOL_SOCKET, libc::SO_BINDTODEVICE) {
            Some(b"lo\0") => host == self.host,
            Some([_, ..]) => !ip.is_loopback(),
            _ => true,
        }
    }

    /// Whether the socket's addresses and interface fit a frame for its port.
    pub(super) fn matches(&self, frame: &Frame) -> bool {
        self.covers(self.local.ip(), frame.to.address.ip())
            && self.may_use(frame.from.host, frame.to.address.ip())
            && self.remote.is_none_or(|remote| remote == frame.from)
    }

    /// The bytes that the program has yet to read.
    pub(crate) fn unread(&self) -> usize {
        self.connection.as_ref().map_or(self.datagram_bytes, |connection| connection.unread())
    }

    /// The bytes of the stream that the peer has yet to acknowledge.
    pub(crate) fn unacknowledged(&self) -> usize {
        self.connection.as_ref().map_or(0, |connection| connection.unacknowledged())
    }

    /// The free space in the stream's send buffer.
    pub(crate) fn room(&self) -> usize {
        (self.options.buffer(libc::SO_SNDBUF) as usize).saturating_sub(self.unacknowledged())
    }

    /// Takes the bytes of the stream that have arrived since the last call. They count as unread until
    /// [`Model::set_unread`](super::Model::set_unread) says otherwise.
    pub(crate) fn take_received(&mut self) -> Vec<u8> {
        let bytes = self.connection.as_mut().map(|connection| connection.take_received()).unwrap_or_default();
        self.arrivals += u64::from(!bytes.is_empty());
        bytes
    }

    /// Whether the peer has ended its stream, and all of it has arrived.
    pub(crate) fn peer_finished(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.peer_finished())
    }

    /// Whether a read does not wait for more data.
    pub(crate) fn is_shut_for_reading(&self) -> bool {
        self.shut_read || self.phase == Phase::Closed || self.peer_finished()
    }

    pub(crate) fn is_shut_for_writing(&self) -> bool {
        self.shut_write || self.phase == Phase::Closed
    }

    /// The mean round-trip time and its variation, in nanoseconds.
    pub(crate) fn round_trip(&self) -> (u64, u64) {
        self.connection.as_ref().and_then(|connection| connection.round_trip).unwrap_or_default()
    }

    /// Linux's number for the TCP state, which it also uses for UDP.
    pub(crate) fn linux_state(&self) -> u8 {
        match (self.phase, &self.connection) {
            (Phase::Listening, _) => 10,
            (_, Some(connection)) => connection.linux_state(),
            _ if self.remote.is_some() => 1,
            _ => 7,
        }
    }

    /// The events that Linux's `tcp_poll` and `datagram_poll` report.
    fn events(&self) -> i16 {
        let when = |condition: bool, events: i16| if condition { events } else { 0 };
        let readable = POLLIN | POLLRDNORM;
        let writable = POLLOUT | POLLWRNORM;
        let shut_read = self.is_shut_for_reading();
        let shut_write = self.is_shut_for_writing();
        let common = when(self.error.is_some() || !self.error_queue.is_empty(), POLLERR)
            | when(shut_read, readable | POLLRDHUP)
            | when(shut_read && shut_write, POLLHUP);
        match (self.protocol, self.phase) {
            (Protocol::Udp, _) => common | when(!self.datagrams.is_empty(), readable) | writable | POLLWRBAND,
            (_, Phase::Listening) => when(!self.accept_queue.is_empty(), readable),
            (_, Phase::Connecting) => common,
            (_, phase) => {
                let has_room = self.room() * 3 >= self.options.buffer(libc::SO_SNDBUF) as usize;
                common
                    | when(phase == Phase::Idle, POLLHUP)
                    | when(self.unread() >= self.options.low_water(), readable)
                    | when(shut_write || has_room, writable)
            }
        }
    }

    /// Whether this is an established stream that the kernel can read and write.
    pub(super) fn is_open(&self) -> bool {
        let is_shut = self.is_shut_for_reading() || self.shut_write;
        self.phase == Phase::Connected && !is_shut && self.options.low_water() == 1
    }

    /// The state that the kernel needs for reads, writes and polls.
    pub(crate) fn summary(&self, route: Option<duress_kernel::Route>) -> duress_kernel::Socket {
        duress_kernel::Socket {
            events: self.events() as u32,
            is_open: self.is_open(),
            has_ended: self.peer_finished(),
            is_listening: self.phase == Phase::Listening,
            is_datagram: self.protocol == Protocol::Udp,
            is_local: self.is_local(),
            is_congested: self.unread() >= self.options.buffer(libc::SO_RCVBUF) as usize / 4,
            send_buffer: self.options.buffer(libc::SO_SNDBUF),
            unacknowledged: self.unacknowledged() as u32,
            route: route.into(),
        }
    }

    /// Derives the phase and the pending error from the connection's state.
    pub(super) fn update_phase(&mut self, state: State, is_finished: bool) {
        self.phase = match state {
            State::SynSent | State::SynReceived => Phase::Connecting,
            State::Established if is_finished => Phase::Closed,
            State::Established => Phase::Connected,
            State::Failed(error) => {
                if self.phase != Phase::Closed {
                    self.error = Some(error);
                }
                Phase::Closed
            }
        };
    }

    /// Queues a datagram, unless the receive buffer is full.
    pub(super) fn push_datagram(&mut self, datagram: Datagram) {
        if self.datagram_bytes < self.options.buffer(libc::SO_RCVBUF) as usize {
            self.datagram_bytes += datagram.payload.len() + DATAGRAM_OVERHEAD;
            self.datagrams.push_back(datagram);
            self.arrivals += 1;
        } else {
            self.drops = self.drops.wrapping_add(1);
        }
    }

    pub(crate) fn peek_datagram(&self) -> Option<&Datagram> {
        self.datagrams.front()
    }

    pub(crate) fn pop_datagram(&mut self) -> Option<Datagram> {
        self.datagrams.pop_front().inspect(|datagram| self.datagram_bytes -= datagram.payload.len() + DATAGRAM_OVERHEAD)
    }
}

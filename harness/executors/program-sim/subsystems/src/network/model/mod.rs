//! The network as a pure state machine: links, UDP and TCP. Times are virtual nanoseconds.

mod burst;
mod operations;
mod options;
mod packet;
mod socket;
mod tcp;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::{BTreeMap, BTreeSet};

use duress_core::seed::Seed;
use nix::errno::Errno;

pub(crate) use operations::MAX_DATAGRAM;
pub(crate) use options::DEFAULT_BUFFER;
use packet::{Frame, Header, Segment, SegmentKind};
pub(crate) use packet::{MTU, SocketId};
pub use packet::{Packet, PacketKind, Protocol};
pub(crate) use socket::{Phase, Socket, UNBOUND};
use tcp::{Connection, State};
use wire::Wire;
pub(crate) use wire::nanos;

pub(crate) struct Model {
    pub(crate) wire: Wire,
    /// The sockets that a frame or a timer has affected, until the caller takes them.
    pub(crate) changed: BTreeSet<SocketId>,
    pub(crate) now: u64,
    last_id: u64,
    sockets: BTreeMap<SocketId, Socket>,
    /// The bound sockets, by host, protocol and port.
    ports: BTreeSet<(usize, Protocol, u16, SocketId)>,
    /// The latest ephemeral port of each host.
    last_ports: BTreeMap<usize, u16>,
    /// The next timeout of each connection.
    timers: BTreeSet<(u64, SocketId)>,
}

impl Model {
    pub(crate) fn new(seed: Seed) -> Model {
        Model {
            wire: Wire::new(seed),
            changed: BTreeSet::new(),
            now: 0,
            last_id: 0,
            sockets: BTreeMap::new(),
            ports: BTreeSet::new(),
            last_ports: BTreeMap::new(),
            timers: BTreeSet::new(),
        }
    }

    fn new_id(&mut self) -> u64 {
        self.last_id += 2;
        self.last_id
    }

    /// The time of the next arrival or timer.
    pub(crate) fn next_event(&self) -> Option<u64> {
        self.wire.next_arrival().into_iter().chain(self.timers.first().map(|(at, _)| *at)).min()
    }

    /// Processes all events up to the time `until`.
    pub(crate) fn advance(&mut self, until: u64) {
        while let Some(at) = self.next_event().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            if self.wire.next_arrival() == Some(at) {
                if let Some(frame) = self.wire.arrive() {
                    self.receive(frame);
                }
            } else if let Some((_, id)) = self.timers.pop_first() {
                self.changed.insert(id);
                self.drive(id, Connection::expire);
            }
        }
        self.now = self.now.max(until);
    }

    fn receive(&mut self, frame: Frame) {
        match frame.header {
            Header::Tcp(id, segment) => self.receive_segment(id, segment, frame),
            Header::Udp => match self.receiver(&frame, Protocol::Udp) {
                Some((id, socket)) => {
                    socket.push_datagram(frame.from.address, frame.payload);
                    self.changed.insert(id);
                }
                None => self.wire.send(self.now, frame.reply(Header::PortUnreachable)),
            },
            Header::PortUnreachable => {
                if let Some((id, socket)) =
                    self.receiver(&frame, Protocol::Udp).filter(|(_, socket)| socket.remote.is_some())
                {
                    socket.error = Some(Errno::ECONNREFUSED);
                    socket.arrivals += 1;
                    self.changed.insert(id);
                }
            }
            // Probes travel on a copy of the wire.
            Header::Probe { .. } => {}
        }
    }

    fn receive_segment(&mut self, id: SocketId, segment: Segment, frame: Frame) {
        let now = self.now;
        if self.sockets.get(&id).is_some_and(|socket| socket.remote == Some(frame.from)) {
            self.changed.insert(id);
            self.drive(id, |connection, now| connection.receive(now, segment, frame.payload));
        } else if segment.kind == SegmentKind::Syn
            && let Some((listener_id, listener)) = self.receiver(&frame, Protocol::Tcp)
        {
            // A listener with a full queue ignores the request, and the client retries.
            if listener.accept_queue.len() <= listener.backlog {
                let mut socket = listener.snapshot();
                (socket.local, socket.remote, socket.listener) =
                    (frame.to.address, Some(frame.from), Some(listener_id));
                socket.connection =
                    Some(Box::new(Connection::open(now, State::SynReceived, socket.options.timeouts())));
                self.sockets.insert(id, socket);
                self.drive(id, |_, _| {});
            }
        } else if segment.kind != SegmentKind::Reset {
            self.wire.send(now, frame.reply(Header::Tcp(id.peer(), Segment::default())));
        }
    }

    fn bound_to(&self, host: usize, protocol: Protocol, port: u16) -> impl Iterator<Item = (SocketId, &Socket)> {
        let key = |id| (host, protocol, port, SocketId(id));
        self.ports.range(key(0)..=key(u64::MAX)).map(|(.., id)| (*id, &self.sockets[id]))
    }

    /// The listener or UDP socket for a frame. The most specific address wins, and the source port breaks ties.
    fn receiver(&mut self, frame: &Frame, protocol: Protocol) -> Option<(SocketId, &mut Socket)> {
        let rank = |socket: &Socket| {
            let exact = socket.local == frame.to.address;
            let matches = (exact || socket.local.ip().is_unspecified())
                && socket.remote.is_none_or(|remote| remote == frame.from)
                && (protocol == Protocol::Udp || socket.phase == Phase::Listening);
            matches.then_some((socket.remote.is_some(), exact))
        };
        let bound = || self.bound_to(frame.to.host, protocol, frame.to.address.port());
        let best = bound().filter_map(|(_, socket)| rank(socket)).max()?;
        let tied: Vec<_> = bound().filter(|(_, socket)| rank(socket) == Some(best)).map(|(id, _)| id).collect();
        let id = tied[usize::from(frame.from.address.port()) % tied.len()];
        Some((id, self.sockets.get_mut(&id)?))
    }

    /// Applies one step to a socket's connection, then sends its segments and updates its timer.
    fn drive(&mut self, id: SocketId, step: impl FnOnce(&mut Connection, u64)) {
        if let Some(connection) = self.sockets.get_mut(&id).and_then(|socket| socket.connection.as_mut()) {
            step(connection, self.now);
            self.flush(id);
        }
    }

    fn flush(&mut self, id: SocketId) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        let (Some(connection), Some(to)) = (&mut socket.connection, socket.remote) else { return };
        let from = packet::Endpoint { host: socket.host, address: socket.local };
        for (segment, payload) in connection.output.drain(..) {
            self.wire.send(self.now, Frame { from, to, header: Header::Tcp(id.peer(), segment), payload });
        }
        if let Some(at) = socket.timer {
            self.timers.remove(&(at, id));
        }
        if connection.is_done() {
            self.sockets.remove(&id);
            return;
        }
        socket.timer = connection.deadline();
        self.timers.extend(socket.timer.map(|at| (at, id)));
        let state = connection.state;
        socket.update_phase(state);
        if let Some(listener_id) = socket.listener.take_if(|_| state != State::SynReceived) {
            match self.sockets.get_mut(&listener_id).filter(|_| state == State::Established) {
                Some(listener) => {
                    listener.accept_queue.push_back(id);
                    listener.arrivals += 1;
                    self.changed.insert(listener_id);
                }
                None => self.close(id, true),
            }
        }
    }

    /// Removes a host's closed sockets that still have a connection, and returns their number.
    pub(crate) fn forget_connections(&mut self, host: usize) -> usize {
        let before = self.sockets.len();
        self.sockets.retain(|id, socket| {
            let is_stale = socket.host == host && socket.connection.as_ref().is_some_and(|tcp| tcp.orphaned);
            if let Some(at) = socket.timer.filter(|_| is_stale) {
                self.timers.remove(&(at, *id));
            }
            !is_stale
        });
        before - self.sockets.len()
    }
}

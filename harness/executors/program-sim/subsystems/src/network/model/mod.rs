//! The network as a pure state machine: links, UDP and TCP. Times are virtual nanoseconds.

mod burst;
mod direct;
mod groups;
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

pub(crate) use operations::MAX_PACKET;
use packet::{Frame, Header, Segment, SegmentKind};
pub(crate) use packet::{IpHeader, LOOPBACK_MTU, MTU, SocketId};
pub use packet::{Packet, PacketKind, Protocol};
pub(crate) use socket::{Datagram, Membership, Phase, Socket};
pub(crate) use tcp::MSS;
use tcp::{Connection, SECOND, State};
use wire::Wire;
pub(crate) use wire::is_group;

/// The bytes of a refused datagram that ICMP returns.
const ICMP_PAYLOAD: usize = 520;
const MAX_QUEUED_ERRORS: usize = 256;

pub(crate) struct Model {
    pub(crate) wire: Wire,
    /// The sockets that may have changed, until the caller takes them.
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
    fn next_event(&self) -> Option<u64> {
        self.wire.next_arrival().into_iter().chain(self.timers.first().map(|(at, _)| *at)).min()
    }

    /// The time of the next event that a program could notice. Most acknowledgements can be processed later, because
    /// every event takes effect at its own time.
    pub(crate) fn next_noticeable_event(&self) -> Option<u64> {
        let can_wait = |frame: &Frame| {
            let Header::Tcp(id, segment) = &frame.header else { return None };
            let socket = self.sockets.get(id).filter(|socket| socket.remote == Some(frame.from))?;
            Some(socket.connection.as_ref()?.barely_notices(segment, socket.options.buffer(libc::SO_SNDBUF) as usize))
        };
        let arrival = self.wire.arrivals().find(|(_, frame)| can_wait(frame) != Some(true)).map(|(at, _)| at);
        arrival.into_iter().chain(self.timers.first().map(|(at, _)| *at)).min()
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
                // The timer may also be that of a deferred accept.
                self.drive(id, |connection, now| {
                    if connection.deadline().is_some_and(|at| at <= now) {
                        connection.expire(now);
                    }
                });
            }
        }
        self.now = self.now.max(until);
    }

    fn receive(&mut self, frame: Frame) {
        let from = frame.from.address;
        let to = frame.to.address;
        let arrived_at = self.now;
        let is_local = frame.from.host == frame.to.host;
        match frame.header {
            Header::Tcp(id, segment) => self.receive_segment(id, segment, frame),
            Header::Udp(header) if is_group(to.ip()) => {
                self.group_receivers(&frame)
                    .into_iter()
                    .for_each(|id| self.deliver_datagram(id, header, frame.clone()));
            }
            Header::Udp(header) => match self.receiver(&frame, Protocol::Udp) {
                Some((id, _)) => self.deliver_datagram(id, header, frame),
                None => {
                    let payload = frame.payload[..frame.payload.len().min(ICMP_PAYLOAD)].to_vec();
                    self.wire.send(self.now, Frame { payload, ..frame.reply(Header::PortUnreachable) });
                }
            },
            Header::PortUnreachable => {
                let Some((id, socket)) = self.receiver(&frame, Protocol::Udp) else { return };
                let option = if from.is_ipv4() {
                    (libc::IPPROTO_IP, libc::IP_RECVERR)
                } else {
                    (libc::IPPROTO_IPV6, libc::IPV6_RECVERR)
                };
                let is_queued = socket.options.is_on(option.0, option.1);
                if is_queued && socket.error_queue.len() < MAX_QUEUED_ERRORS {
                    let header = IpHeader::DEFAULT;
                    let payload = frame.payload;
                    socket.error_queue.push_back(Datagram {
                        from,
                        to,
                        is_local,
                        header,
                        arrived_at,
                        drops: 0,
                        payload,
                    });
                }
                if is_queued || socket.remote.is_some() {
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
            self.drive(id, |connection, now| connection.receive(now, segment, frame.payload));
        } else if segment.kind == SegmentKind::Syn
            && let Some((listener_id, listener)) = self.receiver(&frame, Protocol::Tcp)
        {
            // A listener with a full queue ignores the request, and the client retries.
            if listener.accept_queue.len() <= listener.backlog {
                let mut socket = listener.offspring();
                let deferral = socket.options.number(libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT).unwrap_or(0);
                (socket.local, socket.remote) = (frame.to.address, Some(frame.from));
                socket.listener = Some((listener_id, now + u64::from(deferral) * SECOND));
                socket.connection =
                    Some(Box::new(Connection::open(now, State::SynReceived, socket.options.settings())));
                self.ports.insert((socket.host, Protocol::Tcp, socket.local.port(), id));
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
            let matches = socket.matches(frame) && (protocol == Protocol::Udp || socket.phase == Phase::Listening);
            matches.then_some((socket.remote.is_some(), exact, !socket.is_ipv6))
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
        let state = connection.state;
        let is_finished = connection.is_finished();
        let is_idle = state == State::Established && connection.unread() == 0 && !connection.peer_finished();
        let deferred_until = socket.listener.map(|(_, until)| until).filter(|until| is_idle && *until > self.now);
        socket.timer = connection.deadline().into_iter().chain(deferred_until).min();
        self.timers.extend(socket.timer.map(|at| (at, id)));
        socket.update_phase(state, is_finished);
        self.changed.insert(id);
        if let Some((listener_id, _)) =
            socket.listener.take_if(|_| state != State::SynReceived && deferred_until.is_none())
        {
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

    /// Resets the open connections that the rules select. One on a cut link waits for the next change of the rules.
    pub(crate) fn reset_open_connections(&mut self) {
        for (id, socket) in self.sockets.iter().filter(|(_, socket)| socket.phase == Phase::Connected) {
            let Some(to) = socket.remote else { continue };
            let from = packet::Endpoint { host: socket.host, address: socket.local };
            let header = Header::Tcp(id.peer(), Segment::default());
            self.wire.reset_if_selected(self.now, &Frame { from, to, header, payload: Vec::new() });
        }
    }

    fn deliver_datagram(&mut self, id: SocketId, header: IpHeader, frame: Frame) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        let from = frame.from.address;
        let to = frame.to.address;
        let is_local = frame.from.host == frame.to.host;
        let arrived_at = self.now;
        let drops = socket.drops;
        let payload = frame.payload;
        socket.push_datagram(Datagram { from, to, is_local, header, arrived_at, drops, payload });
        self.changed.insert(id);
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

//! The socket interface of the model. Nothing blocks.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;

use nix::errno::Errno;

use super::Model;
use super::packet::{Endpoint, Frame, Header, Protocol, SocketId};
use super::socket::{Phase, Socket, UNBOUND};
use super::tcp::{Connection, State};

const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;
const MAX_BACKLOG: usize = 4096;
pub(crate) const MAX_DATAGRAM: usize = 65_507;

impl Model {
    pub(crate) fn create(&mut self, host: usize, protocol: Protocol) -> SocketId {
        let id = SocketId(self.new_id());
        self.sockets.insert(id, Socket::new(host, protocol));
        id
    }

    pub(crate) fn socket(&mut self, id: SocketId) -> Result<&mut Socket, Errno> {
        self.sockets.get_mut(&id).ok_or(Errno::EINVAL)
    }

    pub(crate) fn set_option(&mut self, id: SocketId, level: i32, name: i32, value: &[u8]) -> Result<(), Errno> {
        let options = &mut self.socket(id)?.options;
        options.set(level, name, value)?;
        let timeouts = options.timeouts();
        self.drive(id, |connection, _| connection.timeouts = timeouts);
        Ok(())
    }

    pub(crate) fn bind(&mut self, id: SocketId, mut address: SocketAddrV4) -> Result<(), Errno> {
        let Socket { host, protocol, local, .. } = *self.socket(id)?;
        if local.port() != 0 {
            return Err(Errno::EINVAL);
        }
        if !address.ip().is_unspecified() && !self.wire.owns(host, *address.ip()) {
            return Err(Errno::EADDRNOTAVAIL);
        }
        if address.port() == 0 {
            address.set_port(self.free_port(host, protocol)?);
        }
        self.check_conflicts(id, address)?;
        self.socket(id)?.local = address;
        self.ports.insert((host, protocol, address.port(), id));
        Ok(())
    }

    fn free_port(&mut self, host: usize, protocol: Protocol) -> Result<u16, Errno> {
        let after = self.last_ports.get(&host).map_or(*EPHEMERAL_PORTS.start(), |last| last + 1);
        let mut candidates = (after..=*EPHEMERAL_PORTS.end()).chain(EPHEMERAL_PORTS);
        let port =
            candidates.find(|port| self.bound_to(host, protocol, *port).next().is_none()).ok_or(Errno::EADDRINUSE)?;
        self.last_ports.insert(host, port);
        Ok(port)
    }

    fn check_conflicts(&self, id: SocketId, address: SocketAddrV4) -> Result<(), Errno> {
        let socket = &self.sockets[&id];
        let conflicts = |(other_id, other): (SocketId, &Socket)| {
            let both = |option| socket.options.is_on(option) && other.options.is_on(option);
            let shared = both(libc::SO_REUSEPORT) || (both(libc::SO_REUSEADDR) && other.phase != Phase::Listening);
            let (ours, theirs) = (address.ip(), other.local.ip());
            other_id != id && !shared && (ours == theirs || ours.is_unspecified() || theirs.is_unspecified())
        };
        match self.bound_to(socket.host, socket.protocol, address.port()).any(conflicts) {
            true => Err(Errno::EADDRINUSE),
            false => Ok(()),
        }
    }

    /// The socket's address, after binding it to a free port if it has none.
    fn ensure_bound(&mut self, id: SocketId) -> Result<SocketAddrV4, Errno> {
        if self.socket(id)?.local.port() == 0 {
            self.bind(id, UNBOUND)?;
        }
        Ok(self.socket(id)?.local)
    }

    pub(crate) fn listen(&mut self, id: SocketId, backlog: usize) -> Result<(), Errno> {
        match self.socket(id)? {
            Socket { protocol: Protocol::Udp, .. } => return Err(Errno::EOPNOTSUPP),
            Socket { phase: Phase::Idle | Phase::Listening, .. } => {}
            _ => return Err(Errno::EINVAL),
        }
        let local = self.ensure_bound(id)?;
        self.check_conflicts(id, local)?;
        let socket = self.socket(id)?;
        (socket.phase, socket.backlog) = (Phase::Listening, backlog.min(MAX_BACKLOG));
        Ok(())
    }

    /// The addresses of a host's listeners.
    pub(crate) fn listening(&self, host: usize) -> impl Iterator<Item = SocketAddrV4> {
        self.sockets
            .values()
            .filter(move |socket| socket.host == host && socket.phase == Phase::Listening)
            .map(|socket| socket.local)
    }

    /// The source and destination of a socket's packets to an address.
    fn route(&mut self, id: SocketId, mut address: SocketAddrV4) -> Result<(Endpoint, Endpoint), Errno> {
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST);
        }
        let host = self.socket(id)?.host;
        let to = Endpoint { host: self.wire.route(host, *address.ip()).ok_or(Errno::ENETUNREACH)?, address };
        let mut local = self.ensure_bound(id)?;
        if local.ip().is_unspecified() {
            local.set_ip(if address.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { self.wire.address(host) });
        } else if local.ip().is_loopback() && to.host != host {
            return Err(Errno::EINVAL);
        }
        Ok((Endpoint { host, address: local }, to))
    }

    /// Starts the handshake of an idle TCP socket, or sets the peer of a UDP socket.
    pub(crate) fn connect(&mut self, id: SocketId, address: SocketAddrV4) -> Result<(), Errno> {
        let ((from, to), now) = (self.route(id, address)?, self.now);
        let socket = self.socket(id)?;
        (socket.local, socket.remote) = (from.address, Some(to));
        if socket.protocol == Protocol::Tcp {
            socket.connection = Some(Box::new(Connection::open(now, State::SynSent, socket.options.timeouts())));
            self.drive(id, |_, _| {});
        }
        Ok(())
    }

    /// Makes a UDP socket, or a TCP socket whose handshake failed, ready for another peer.
    pub(crate) fn disconnect(&mut self, id: SocketId) -> Result<(), Errno> {
        let socket = self.socket(id)?;
        (socket.remote, socket.connection, socket.phase) = (None, None, Phase::Idle);
        if EPHEMERAL_PORTS.contains(&socket.local.port()) {
            socket.local.set_ip(Ipv4Addr::UNSPECIFIED);
        }
        Ok(())
    }

    pub(crate) fn send_datagram(
        &mut self,
        id: SocketId,
        to: Option<SocketAddrV4>,
        payload: Vec<u8>,
    ) -> Result<(), Errno> {
        let socket = self.socket(id)?;
        if let Some(error) = socket.error.take() {
            return Err(error);
        }
        let address = to.or(socket.peer()).ok_or(Errno::EDESTADDRREQ)?;
        let (from, to) = self.route(id, address)?;
        self.wire.send(self.now, Frame { from, to, header: Header::Udp, payload });
        Ok(())
    }

    /// Queues a datagram that the socket's own kernel has produced.
    pub(crate) fn queue_reply(&mut self, id: SocketId, payload: Vec<u8>) -> Result<(), Errno> {
        self.socket(id)?.push_datagram(UNBOUND, payload);
        self.changed.insert(id);
        Ok(())
    }

    pub(crate) fn write(&mut self, id: SocketId, bytes: &[u8]) {
        self.drive(id, |connection, now| connection.write(now, bytes));
    }

    /// Removes the first `count` of a stream's unread bytes.
    pub(crate) fn consume(&mut self, id: SocketId, count: usize) {
        self.drive(id, |connection, now| connection.consume(now, count));
    }

    /// Ends the outgoing stream.
    pub(crate) fn finish(&mut self, id: SocketId) {
        self.drive(id, Connection::finish);
    }

    /// Releases a socket. Its connection still delivers the buffered data, unless `abort` resets it.
    pub(crate) fn close(&mut self, id: SocketId, abort: bool) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        self.ports.remove(&(socket.host, socket.protocol, socket.local.port(), id));
        if socket.connection.is_some() {
            let abort = abort || socket.options.resets_on_close();
            return self.drive(id, |connection, now| connection.close(now, abort));
        }
        for queued in std::mem::take(&mut socket.accept_queue) {
            self.close(queued, true);
        }
        self.sockets.remove(&id);
    }
}

//! The socket interface of the model. Nothing blocks.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;

use libc::{IPPROTO_IP, IPPROTO_IPV6, SOL_SOCKET};
use nix::errno::Errno;

use super::packet::{Endpoint, Frame, Header, IpHeader, MTU, Protocol, SocketId};
use super::socket::{Datagram, Phase, Socket};
use super::tcp::{Connection, State};
use super::{Model, is_group};

const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;
const MAX_BACKLOG: usize = 4096;
/// The sizes of the UDP and IPv4 headers, and of the largest IP packet.
const UDP_HEADER: usize = 8;
const IP_HEADER: usize = 20;
pub(crate) const MAX_PACKET: usize = 65_535;

impl Model {
    pub(crate) fn create(&mut self, host: usize, protocol: Protocol, is_ipv6: bool) -> SocketId {
        let id = SocketId(self.new_id());
        self.sockets.insert(id, Socket::new(host, protocol, is_ipv6));
        id
    }

    pub(crate) fn socket(&mut self, id: SocketId) -> Result<&mut Socket, Errno> {
        self.sockets.get_mut(&id).ok_or(Errno::EINVAL)
    }

    /// The host's name and the port to which a socket has connected. `None` for an accepted socket.
    pub(crate) fn server_of(&self, id: SocketId) -> Option<(duress_deploy_api::Host, u16)> {
        if id.is_accepted() {
            return None;
        }
        let remote = self.sockets.get(&id)?.remote?;
        Some((self.wire.name(remote.host)?.clone(), remote.address.port()))
    }

    /// The sockets of a host that `/proc/net` lists.
    pub(crate) fn visible(&self, host: usize) -> impl Iterator<Item = (SocketId, &Socket)> {
        let is_visible = move |socket: &Socket| match socket.protocol {
            Protocol::Tcp => socket.host == host && !matches!(socket.phase, Phase::Idle | Phase::Closed),
            Protocol::Udp => socket.host == host && socket.local.port() != 0,
        };
        self.sockets.iter().filter(move |(_, socket)| is_visible(socket)).map(|(id, socket)| (*id, socket))
    }

    /// Sets an option to a value that the caller has checked.
    pub(crate) fn set_option(&mut self, id: SocketId, level: i32, name: i32, value: Vec<u8>) -> Result<(), Errno> {
        let options = &mut self.socket(id)?.options;
        options.set(level, name, value);
        let settings = options.settings();
        self.drive(id, |connection, _| connection.settings = settings);
        Ok(())
    }

    pub(crate) fn bind(&mut self, id: SocketId, address: SocketAddr) -> Result<(), Errno> {
        let socket = self.sockets.get(&id).ok_or(Errno::EINVAL)?;
        let ip = address.ip();
        let is_free = socket.options.is_on(IPPROTO_IP, libc::IP_FREEBIND)
            || socket.options.is_on(IPPROTO_IPV6, libc::IPV6_FREEBIND);
        if ip.is_ipv4() && socket.is_ipv6_only() {
            return Err(Errno::EINVAL);
        }
        if !ip.is_unspecified() && !ip.is_multicast() && !is_group(ip) && !is_free && !self.wire.owns(socket.host, ip) {
            return Err(Errno::EADDRNOTAVAIL);
        }
        if socket.local.port() != 0 || socket.phase != Phase::Idle {
            return Err(Errno::EINVAL);
        }
        if address.port() != 0 || !socket.options.is_on(IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT) {
            self.occupy(id, address)?;
        }
        let socket = self.socket(id)?;
        socket.local.set_ip(ip);
        socket.requested = Some(address);
        Ok(())
    }

    /// Gives a socket an address, with a free port if it has none.
    fn occupy(&mut self, id: SocketId, mut address: SocketAddr) -> Result<(), Errno> {
        let Socket { host, protocol, .. } = *self.socket(id)?;
        if address.port() == 0 {
            let after = self.last_ports.get(&host).map_or(*EPHEMERAL_PORTS.start(), |last| last + 1);
            let mut candidates = (after..=*EPHEMERAL_PORTS.end()).chain(EPHEMERAL_PORTS);
            let port = candidates.find(|port| self.bound_to(host, protocol, *port).next().is_none());
            address.set_port(port.ok_or(Errno::EADDRINUSE)?);
            self.last_ports.insert(host, address.port());
        }
        self.check_conflicts(id, address)?;
        self.socket(id)?.local = address;
        self.ports.insert((host, protocol, address.port(), id));
        Ok(())
    }

    fn check_conflicts(&self, id: SocketId, address: SocketAddr) -> Result<(), Errno> {
        let socket = &self.sockets[&id];
        let conflicts = |(other_id, other): (SocketId, &Socket)| {
            let both = |option| socket.options.is_on(SOL_SOCKET, option) && other.options.is_on(SOL_SOCKET, option);
            let shared = both(libc::SO_REUSEPORT) || (both(libc::SO_REUSEADDR) && other.phase != Phase::Listening);
            let ours = address.ip();
            let theirs = other.local.ip();
            other_id != id && !shared && (socket.covers(ours, theirs) || other.covers(theirs, ours))
        };
        match self.bound_to(socket.host, socket.protocol, address.port()).any(conflicts) {
            true => Err(Errno::EADDRINUSE),
            false => Ok(()),
        }
    }

    /// The socket's address, after binding it to a free port if it has none.
    fn ensure_bound(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        let local = self.socket(id)?.local;
        if local.port() == 0 {
            self.occupy(id, local)?;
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
        (socket.shut_read, socket.shut_write) = (false, false);
        Ok(())
    }

    /// The source and destination of a socket's packets to an address. `source` overrides the socket's own address.
    fn route(
        &mut self,
        id: SocketId,
        source: Option<IpAddr>,
        mut address: SocketAddr,
    ) -> Result<(Endpoint, Endpoint), Errno> {
        let loopback: IpAddr = if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
        let socket = self.sockets.get(&id).ok_or(Errno::EINVAL)?;
        let host = socket.host;
        let bound = source.or(Some(socket.local.ip())).filter(|ip| !ip.is_unspecified() && !is_group(*ip));
        if address.ip().is_unspecified() {
            address.set_ip(bound.filter(|ip| ip.is_ipv4() == address.is_ipv4()).unwrap_or(loopback));
        }
        let is_allowed =
            |to: &usize| socket.may_use(*to, address.ip()) && !(address.is_ipv4() && socket.is_ipv6_only());
        let (next_host, is_loopback) = match address.ip() {
            // Each datagram is copied to the other hosts.
            group if is_group(group) => socket.check_group(group).map(|()| (host, socket.selects_loopback(group)))?,
            ip => (self.wire.route(host, ip).filter(is_allowed).ok_or(Errno::ENETUNREACH)?, ip.is_loopback()),
        };
        let to = Endpoint { host: next_host, address };
        let ip = bound.unwrap_or(if is_loopback { loopback } else { self.wire.source(host, address.ip()).into() });
        if ip.is_ipv4() != address.is_ipv4() || source.is_some_and(|ip| !self.wire.owns(host, ip)) {
            return Err(Errno::ENETUNREACH);
        }
        if ip.is_loopback() && to.host != host {
            return Err(Errno::EINVAL);
        }
        Ok((Endpoint { host, address: SocketAddr::new(ip, self.ensure_bound(id)?.port()) }, to))
    }

    /// Starts the handshake of an idle TCP socket, or sets the peer of a UDP socket.
    pub(crate) fn connect(&mut self, id: SocketId, address: SocketAddr) -> Result<(), Errno> {
        let (from, to) = self.route(id, None, address)?;
        let now = self.now;
        let socket = self.socket(id)?;
        socket.remote = Some(to);
        if !is_group(socket.local.ip()) {
            socket.local = from.address;
        }
        if socket.protocol == Protocol::Tcp {
            (socket.shut_read, socket.shut_write, socket.error) = (false, false, None);
            socket.connection = Some(Box::new(Connection::open(now, State::SynSent, socket.options.settings())));
            self.drive(id, |_, _| {});
        }
        Ok(())
    }

    /// Resets a socket's connections, and replaces it by an idle one with the address that `bind` asked for. Returns
    /// the new socket. Late segments of the old connection cannot reach it.
    pub(crate) fn disconnect(&mut self, id: SocketId) -> Result<SocketId, Errno> {
        let new_id = SocketId(self.new_id());
        let old = self.socket(id)?;
        let mut new = old.offspring();
        let port = new.local.port();
        new.local = new.requested.unwrap_or(new.unbound());
        new.error =
            old.error.or(matches!(old.phase, Phase::Connected | Phase::Connecting).then_some(Errno::ECONNRESET));
        if new.protocol == Protocol::Udp {
            std::iter::from_fn(|| old.pop_datagram()).for_each(|datagram| new.push_datagram(datagram));
        }
        self.close(id, true);
        if new.local.port() != 0 {
            self.ports.insert((new.host, new.protocol, port, new_id));
        }
        self.sockets.insert(new_id, new);
        self.changed.insert(new_id);
        Ok(new_id)
    }

    /// Shuts down either direction of a socket that is neither listening nor connecting. As in Linux, this takes
    /// effect even if it fails.
    pub(crate) fn shut_down(&mut self, id: SocketId, reads: bool, writes: bool) -> Result<(), Errno> {
        let socket = self.socket(id)?;
        socket.shut_read |= reads;
        socket.shut_write |= writes;
        let is_connected = socket.remote.is_some() && socket.phase != Phase::Closed;
        let shut_read = socket.shut_read;
        if socket.shut_write {
            self.drive(id, |connection, now| connection.finish(now, shut_read));
        }
        if is_connected { Ok(()) } else { Err(Errno::ENOTCONN) }
    }

    /// Sends a datagram. `source` overrides the socket's own address.
    pub(crate) fn send_datagram(
        &mut self,
        id: SocketId,
        (source, to): (Option<IpAddr>, SocketAddr),
        header: IpHeader,
        payload: Vec<u8>,
    ) -> Result<(), Errno> {
        let (from, to) = self.route(id, source, to)?;
        let discovery = self.socket(id)?.options.number(IPPROTO_IP, libc::IP_MTU_DISCOVER).map(|mode| mode as i32);
        let is_whole =
            from.host != to.host && matches!(discovery, Some(libc::IP_PMTUDISC_DO | libc::IP_PMTUDISC_PROBE));
        let size = payload.len() + UDP_HEADER + if to.address.is_ipv4() { IP_HEADER } else { 0 };
        if size > if is_whole { MTU } else { MAX_PACKET } {
            return Err(Errno::EMSGSIZE);
        }
        let frame = Frame { from, to, header: Header::Udp(header), payload };
        if is_group(to.address.ip()) {
            return self.flood(id, frame, header);
        }
        self.wire.send(self.now, frame);
        Ok(())
    }

    /// Queues a datagram that the socket's own kernel has produced.
    pub(crate) fn queue_reply(&mut self, id: SocketId, payload: Vec<u8>) -> Result<(), Errno> {
        let arrived_at = self.now;
        let socket = self.socket(id)?;
        let from = socket.local;
        let to = socket.local;
        let header = IpHeader::DEFAULT;
        socket.push_datagram(Datagram { from, to, is_local: true, header, arrived_at, drops: 0, payload });
        Ok(())
    }

    pub(crate) fn write(&mut self, id: SocketId, bytes: &[u8]) {
        self.drive(id, |connection, now| connection.write(now, bytes));
    }

    /// Sets how many of the bytes that were [taken](Socket::take_received) from a stream are still unread.
    pub(crate) fn set_unread(&mut self, id: SocketId, count: usize) {
        self.drive(id, |connection, now| connection.set_unread(now, count));
    }

    /// Releases a socket. Its connection still delivers the buffered data, unless `abort` resets it.
    pub(crate) fn close(&mut self, id: SocketId, abort: bool) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        self.ports.remove(&(socket.host, socket.protocol, socket.local.port(), id));
        if socket.connection.is_some() {
            let abort = abort || socket.options.resets_on_close();
            return self.drive(id, |connection, now| connection.close(now, abort));
        }
        let is_pending = |socket: &Socket| socket.listener.is_some_and(|(listener, _)| listener == id);
        let mut children = std::mem::take(&mut socket.accept_queue);
        if socket.phase == Phase::Listening {
            children.extend(self.sockets.iter().filter(|(_, socket)| is_pending(socket)).map(|(id, _)| *id));
        }
        self.sockets.remove(&id);
        children.into_iter().for_each(|child| self.close(child, true));
    }
}

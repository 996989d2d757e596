//! IPv4 multicast and broadcast; see ip(7). Like the fabric, the network floods them over every link of the sender.

use std::net::IpAddr;

use libc::{IPPROTO_IP, SOL_SOCKET};
use nix::errno::Errno;

use super::Model;
use super::packet::{Endpoint, Frame, Header, IpHeader, Protocol, SocketId};
use super::socket::{Membership, Socket};

/// The default of `net.ipv4.igmp_max_memberships`.
const MAX_MEMBERSHIPS: usize = 20;

impl Socket {
    /// Fails unless the socket may send to a group.
    pub(super) fn check_group(&self, group: IpAddr) -> Result<(), Errno> {
        match self.protocol {
            _ if self.is_ipv6_only() => Err(Errno::ENETUNREACH),
            Protocol::Tcp => Err(Errno::ENETUNREACH),
            Protocol::Udp if group.is_multicast() || self.options.is_on(SOL_SOCKET, libc::SO_BROADCAST) => Ok(()),
            Protocol::Udp => Err(Errno::EACCES),
        }
    }

    /// Whether the socket's options select `lo` for a group.
    pub(super) fn selects_loopback(&self, group: IpAddr) -> bool {
        group.is_multicast() && matches!(self.options.get(IPPROTO_IP, libc::IP_MULTICAST_IF), Some([127, ..]))
            || self.options.get(SOL_SOCKET, libc::SO_BINDTODEVICE) == Some(b"lo\0")
    }

    /// Whether the socket's memberships accept a frame. `None` if it has not joined the frame's group.
    fn accepts_sender(&self, frame: &Frame) -> Option<bool> {
        let sender = frame.from.address.ip();
        let group = frame.to.address.ip();
        let joined =
            self.memberships.iter().filter(|one| one.group == group && one.is_loopback == sender.is_loopback());
        joined.map(|one| one.source.is_none_or(|source| source == sender)).max()
    }
}

impl Model {
    pub(crate) fn join(&mut self, id: SocketId, new: Membership) -> Result<(), Errno> {
        let memberships = &mut self.socket(id)?.memberships;
        match memberships.iter().filter(|old| new.includes(old)).count() {
            _ if !new.group.is_multicast() => return Err(Errno::EINVAL),
            1.. => return Err(if new.source.is_some() { Errno::EADDRNOTAVAIL } else { Errno::EADDRINUSE }),
            _ if memberships.len() >= MAX_MEMBERSHIPS => return Err(Errno::ENOBUFS),
            _ => memberships.push(new),
        }
        Ok(())
    }

    pub(crate) fn leave(&mut self, id: SocketId, membership: Membership) -> Result<(), Errno> {
        let left = self.socket(id)?.memberships.extract_if(.., |old| membership.includes(old)).count();
        if left > 0 { Ok(()) } else { Err(Errno::EADDRNOTAVAIL) }
    }

    /// Sends a copy of a datagram to each host, so that each meets the faults of its own link.
    pub(super) fn flood(&mut self, id: SocketId, mut frame: Frame, mut header: IpHeader) -> Result<(), Errno> {
        let options = &self.socket(id)?.options;
        let is_multicast = frame.to.address.ip().is_multicast();
        if is_multicast {
            header.hop_limit = options.number(IPPROTO_IP, libc::IP_MULTICAST_TTL).unwrap_or(1) as u8;
        }
        let is_loopback = frame.from.address.ip().is_loopback();
        let returns = is_loopback || !is_multicast || options.number(IPPROTO_IP, libc::IP_MULTICAST_LOOP) != Some(0);
        let leaves = !is_loopback && header.hop_limit > 0;
        frame.header = Header::Udp(header);
        for host in self.wire.hosts().filter(|host| if *host == frame.from.host { returns } else { leaves }) {
            self.wire.send(self.now, Frame { to: Endpoint { host, ..frame.to }, ..frame.clone() });
        }
        Ok(())
    }

    /// The sockets that get a datagram for a group. By default, one member is enough for all sockets of its host.
    pub(super) fn group_receivers(&self, frame: &Frame) -> Vec<SocketId> {
        let Endpoint { host, address } = frame.to;
        let has_member =
            || self.sockets.values().any(|one| one.host == host && one.accepts_sender(frame) == Some(true));
        let is_subscribed = |socket: &Socket| {
            let takes_all = socket.options.number(IPPROTO_IP, libc::IP_MULTICAST_ALL) != Some(0);
            !address.ip().is_multicast() || socket.accepts_sender(frame).unwrap_or_else(|| takes_all && has_member())
        };
        let bound = self.bound_to(host, Protocol::Udp, address.port());
        bound.filter(|(_, socket)| socket.matches(frame) && is_subscribed(socket)).map(|(id, _)| id).collect()
    }
}

impl Membership {
    fn includes(&self, other: &Membership) -> bool {
        *self == Membership { source: self.source.and(other.source), ..*other }
    }
}

//! The socket options that name multicast groups and their interfaces.

use std::net::Ipv4Addr;
use std::ops::Range;

use duress_supervisor::Errno;
use libc::*;

use super::{CallResult, SUCCESS, SocketCall};
use crate::network::interfaces::Interface;
use crate::network::model::{Membership, Protocol};

/// The options of level `IPPROTO_IP` for [`SocketCall::change_membership`].
pub(super) const JOINS: [i32; 4] =
    [IP_ADD_MEMBERSHIP, IP_ADD_SOURCE_MEMBERSHIP, MCAST_JOIN_GROUP, MCAST_JOIN_SOURCE_GROUP];
pub(super) const LEAVES: [i32; 4] =
    [IP_DROP_MEMBERSHIP, IP_DROP_SOURCE_MEMBERSHIP, MCAST_LEAVE_GROUP, MCAST_LEAVE_SOURCE_GROUP];

/// The size of a `group_source_req`, which is the longest request.
const MAX_REQUEST: usize = 264;

fn field(request: &[u8], at: usize) -> CallResult<[u8; 4]> {
    request.get(at..).and_then(<[u8]>::first_chunk).copied().ok_or(Errno(EINVAL))
}

impl SocketCall<'_> {
    /// The interface with an index, or else with an address. Without either, the routes select `eth0`.
    fn interface(&self, index: [u8; 4], address: [u8; 4]) -> Option<Interface> {
        let all @ [loopback, ethernet] = Interface::all(self.bridge.model.wire.address(self.call.host as usize));
        match (u32::from_ne_bytes(index), Ipv4Addr::from(address)) {
            (0, address) if address.is_loopback() => Some(loopback),
            (0, address) => (address.is_unspecified() || address == ethernet.ip).then_some(ethernet),
            (index, _) => all.into_iter().find(|interface| interface.index == index),
        }
    }

    pub(super) fn change_membership(&mut self, name: i32, length: usize) -> CallResult {
        let request = self.cx.read_vec(self.call.tid, self.call.args[3], length.min(MAX_REQUEST))?;
        let at = |offset| field(&request, offset);
        // The layouts of `ip_mreqn`, `ip_mreq_source`, `group_req` and `group_source_req`.
        let (group, index, address, source) = match name {
            _ if self.socket()?.protocol == Protocol::Tcp => return Err(Errno(EPROTO)),
            IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP => (at(0)?, at(8).unwrap_or_default(), at(4)?, None),
            IP_ADD_SOURCE_MEMBERSHIP | IP_DROP_SOURCE_MEMBERSHIP => (at(0)?, [0; 4], at(4)?, Some(at(8)?)),
            MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP => (at(12)?, at(0)?, [0; 4], None),
            _ => (at(12)?, at(0)?, [0; 4], Some(at(140)?)),
        };
        let is_loopback = self.interface(index, address).ok_or(Errno(ENODEV))?.is_loopback();
        let membership = Membership { group: group.into(), is_loopback, source: source.map(Ipv4Addr::from) };
        match JOINS.contains(&name) {
            true => self.bridge.model.join(self.id, membership)?,
            false => self.bridge.model.leave(self.id, membership)?,
        }
        SUCCESS
    }

    /// The value of `IP_MULTICAST_IF` for an `in_addr`, an `ip_mreq` or an `ip_mreqn`.
    pub(super) fn multicast_interface(&self, given: &[u8]) -> CallResult<Vec<u8>> {
        let address = field(given, 4).or(field(given, 0))?;
        let index = field(given, 8).unwrap_or_default();
        let interface = self.interface(index, address).ok_or(Errno(EADDRNOTAVAIL))?;
        Ok(if interface.is_loopback() { interface.ip.octets() } else { address }.into())
    }

    /// Handles a request to join an IPv6 group, which names an interface in the given bytes. Without one, it fails as on
    /// any host without IPv6 routes. Otherwise the run ends: after a failure, a node could form its own cluster.
    pub(super) fn join_ipv6_group(&mut self, interface: Range<usize>) -> CallResult {
        let request = self.cx.read_vec(self.call.tid, self.call.args[3], interface.end)?;
        match request[interface].iter().all(|byte| *byte == 0) {
            true => Err(self.cx.refuse(self.call, "IPv6 multicast", ENODEV)),
            false => Ok(self.cx.unsupported(self.call, "IPv6 multicast")),
        }
    }
}

//! Gives a host its static addresses (`ipv4_address`) and routes to those of the others.
//!
//! Each static address is reached through the address that the harness gave its node, so the traffic crosses the same
//! links, and suffers the same faults, as any other.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;

use netlink_packet_core::{
    Emitable, ErrorBuffer, NLM_F_ACK, NLM_F_CREATE, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkBuffer, NetlinkMessage,
};
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteType};
use netlink_packet_route::{AddressFamily as Family, RouteNetlinkMessage};
use nix::net::if_::if_nametoindex;
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};
use serde::{Deserialize, Serialize};

/// The static addresses of a project, as one host sees them.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Routes {
    /// The host's own. The first is the source of its connections to the others.
    pub(crate) own: Vec<Ipv4Addr>,
    /// The others', each with its gateway.
    pub(crate) via: Vec<(Ipv4Addr, Ipv4Addr)>,
}

impl Routes {
    /// Configures the network namespace of this process. May be repeated.
    pub(crate) fn apply(&self) -> io::Result<()> {
        for &address in &self.own {
            let mut message = AddressMessage::default();
            message.header.family = Family::Inet;
            message.header.prefix_len = 32;
            message.header.index = if_nametoindex("eth0")?;
            message.attributes =
                vec![AddressAttribute::Local(address.into()), AddressAttribute::Address(address.into())];
            create_or_replace(RouteNetlinkMessage::NewAddress(message))?;
        }
        for &(destination, gateway) in &self.via {
            let mut route = RouteMessage::default();
            route.header.address_family = Family::Inet;
            route.header.destination_prefix_length = 32;
            route.header.table = RouteHeader::RT_TABLE_MAIN;
            route.header.protocol = RouteProtocol::Static;
            route.header.kind = RouteType::Unicast;
            route.attributes = vec![
                RouteAttribute::Destination(RouteAddress::Inet(destination)),
                RouteAttribute::Gateway(RouteAddress::Inet(gateway)),
            ];
            if let Some(&source) = self.own.first() {
                route.attributes.push(RouteAttribute::PrefSource(RouteAddress::Inet(source)));
            }
            create_or_replace(RouteNetlinkMessage::NewRoute(route))?;
        }
        Ok(())
    }
}

/// Sends one request and reads the kernel's acknowledgement.
fn create_or_replace(request: RouteNetlinkMessage) -> io::Result<()> {
    let mut message = NetlinkMessage::from(request);
    message.header.flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE;
    let mut bytes = Vec::new();
    message.emit(&mut bytes).map_err(io::Error::other)?;
    let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkRoute)?;
    send(socket.as_raw_fd(), &bytes, MsgFlags::empty())?;

    let mut buffer = [0; 8192];
    let length = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT)?;
    let reply = NetlinkBuffer::new(&buffer[..length]).map_err(io::Error::other)?;
    match ErrorBuffer::new(reply.payload(), reply.flags()).map_err(io::Error::other)?.code() {
        0 => Ok(()),
        negative => Err(io::Error::from_raw_os_error(-negative)),
    }
}

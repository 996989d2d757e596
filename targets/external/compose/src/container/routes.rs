//! Gives a host its static addresses (`ipv4_address`) and routes to those of the others.
//!
//! Each static address is reached through the address that the harness gave its node, so the traffic crosses the same
//! links, and suffers the same faults, as any other. The messages are those of rtnetlink(7).

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;

use nix::libc;
use nix::net::if_::if_nametoindex;
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};
use serde::{Deserialize, Serialize};

/// The length of `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;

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
        for address in &self.own {
            // struct ifaddrmsg: family, prefix length, flags, scope, interface.
            let body = [[libc::AF_INET as u8, 32, 0, libc::RT_SCOPE_UNIVERSE], if_nametoindex("eth0")?.to_ne_bytes()];
            request(
                libc::RTM_NEWADDR,
                body.as_flattened(),
                &[(libc::IFA_LOCAL, *address), (libc::IFA_ADDRESS, *address)],
            )?;
        }
        for (destination, gateway) in &self.via {
            // struct rtmsg: family, destination and source lengths, TOS; table, protocol, scope, type; flags.
            let kind = [libc::RT_TABLE_MAIN, libc::RTPROT_STATIC, libc::RT_SCOPE_UNIVERSE, libc::RTN_UNICAST];
            let body = [[libc::AF_INET as u8, 32, 0, 0], kind, [0; 4]];
            let mut attributes = vec![(libc::RTA_DST, *destination), (libc::RTA_GATEWAY, *gateway)];
            attributes.extend(self.own.first().map(|source| (libc::RTA_PREFSRC, *source)));
            request(libc::RTM_NEWROUTE, body.as_flattened(), &attributes)?;
        }
        Ok(())
    }
}

/// Sends one create-or-replace request and reads the kernel's acknowledgement.
fn request(kind: u16, body: &[u8], attributes: &[(u16, Ipv4Addr)]) -> io::Result<()> {
    let flags = libc::NLM_F_REQUEST | libc::NLM_F_ACK | libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
    let length = (HEADER_BYTES + body.len() + 8 * attributes.len()) as u32;
    let mut message =
        [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &(flags as u16).to_ne_bytes(), &[0; 8], body].concat();
    for (kind, address) in attributes {
        message.extend([&8u16.to_ne_bytes()[..], &kind.to_ne_bytes(), &address.octets()].concat());
    }
    let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkRoute)?;
    send(socket.as_raw_fd(), &message, MsgFlags::empty())?;
    let mut reply = [0; HEADER_BYTES + 4];
    recv(socket.as_raw_fd(), &mut reply, MsgFlags::MSG_DONTWAIT)?;
    let [.., a, b, c, d] = reply;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        negative => Err(io::Error::from_raw_os_error(-negative)),
    }
}

//! Answers the rtnetlink(7) queries behind `getifaddrs`. Every host has the interfaces `lo` and `eth0`.

use std::net::Ipv4Addr;

use crate::network::model::MTU;

/// The port ID of every netlink socket.
pub(crate) const PORT: u32 = 1;
const HEADER: usize = 16;

/// A `sockaddr_nl`. The kernel's port is 0.
pub(crate) fn address(port: u32) -> Vec<u8> {
    [libc::AF_NETLINK as u32, port, 0].map(u32::to_le_bytes).concat()
}

/// The datagrams that answer a request on the host with the address `own`.
pub(crate) fn answer(request: &[u8], own: Ipv4Addr) -> Vec<Vec<u8>> {
    let Some((header, body)) = request.split_first_chunk::<HEADER>() else { return Vec::new() };
    let message = |kind: u16, body: Vec<u8>| {
        let flags = if kind == libc::NLMSG_ERROR as u16 { 0 } else { libc::NLM_F_MULTI as u16 };
        let (length, sequence) = ((HEADER + body.len()) as u32, &header[8..12]);
        [&length.to_le_bytes()[..], &kind.to_le_bytes(), &flags.to_le_bytes(), sequence, &PORT.to_le_bytes(), &body]
            .concat()
    };
    if u16::from_le_bytes([header[6], header[7]]) & libc::NLM_F_DUMP as u16 == 0 {
        return vec![message(libc::NLMSG_ERROR as u16, [&(-libc::EOPNOTSUPP).to_le_bytes()[..], header].concat())];
    }
    let interfaces = [
        Interface { index: 1, name: b"lo\0", ip: Ipv4Addr::LOCALHOST },
        Interface { index: 2, name: b"eth0\0", ip: own },
    ];
    let entries = match u16::from_le_bytes([header[4], header[5]]) {
        libc::RTM_GETLINK => Some(interfaces.map(|interface| message(libc::RTM_NEWLINK, interface.link()))),
        libc::RTM_GETADDR if body.first() != Some(&(libc::AF_INET6 as u8)) => {
            Some(interfaces.map(|interface| message(libc::RTM_NEWADDR, interface.address())))
        }
        _ => None,
    };
    entries.map(|entries| entries.concat()).into_iter().chain([message(libc::NLMSG_DONE as u16, vec![0; 4])]).collect()
}

struct Interface {
    index: u32,
    name: &'static [u8],
    ip: Ipv4Addr,
}

impl Interface {
    /// An `ifinfomsg` with its attributes.
    fn link(&self) -> Vec<u8> {
        let [a, b, c, d] = self.ip.octets();
        let (hardware, flag, mac) = match self.ip.is_loopback() {
            true => (libc::ARPHRD_LOOPBACK, libc::IFF_LOOPBACK, [0; 6]),
            false => (libc::ARPHRD_ETHER, 0, [2, 0, a, b, c, d]),
        };
        let flags = (libc::IFF_UP | libc::IFF_RUNNING | flag) as u32;
        [
            [u32::from(hardware) << 16, self.index, flags, 0].map(u32::to_le_bytes).concat(),
            attribute(libc::IFLA_IFNAME, self.name),
            attribute(libc::IFLA_MTU, &(MTU as u32).to_le_bytes()),
            attribute(libc::IFLA_ADDRESS, &mac),
        ]
        .concat()
    }

    /// An `ifaddrmsg` with its attributes.
    fn address(&self) -> Vec<u8> {
        let (prefix, scope) =
            if self.ip.is_loopback() { (8, libc::RT_SCOPE_HOST) } else { (16, libc::RT_SCOPE_UNIVERSE) };
        [
            [[libc::AF_INET as u8, prefix, libc::IFA_F_PERMANENT as u8, scope], self.index.to_le_bytes()].concat(),
            attribute(libc::IFA_ADDRESS, &self.ip.octets()),
            attribute(libc::IFA_LOCAL, &self.ip.octets()),
            attribute(libc::IFA_LABEL, self.name),
        ]
        .concat()
    }
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_le_bytes(), &kind.to_le_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

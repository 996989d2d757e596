//! Answers the queries of rtnetlink(7) and sock_diag(7). A host can add single addresses, and routes to them, as
//! Compose's `ipv4_address` needs. Subscribers get no notifications.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::address::octets;
use super::interfaces::{Interface, QUEUE_LENGTH, mask};
use super::model::{Model, Protocol};
use super::tables::Row;

const HEADER: usize = 16;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// Linux knows no routing message with a higher type.
const MAX_ROUTE_TYPE: u16 = 123;

/// The type and the body of each reply, or an error number.
type Replies = Result<Vec<(u16, Vec<u8>)>, i32>;

/// A `sockaddr_nl`. The kernel's port is 0.
pub(super) fn address(port: u32) -> Vec<u8> {
    [libc::AF_NETLINK as u32, port, 0].map(u32::to_ne_bytes).concat()
}

/// The datagrams that answer the requests of the socket with `port`. `answer` gets the type and the body of each
/// request, and whether it asks for all objects.
pub(super) fn serve(
    mut requests: &[u8],
    port: u32,
    mut answer: impl FnMut(u16, &[u8], bool) -> Replies,
) -> Vec<Vec<u8>> {
    let mut datagrams = Vec::new();
    while let Some(header) = requests.first_chunk::<HEADER>() {
        let length = u32::from_ne_bytes([header[0], header[1], header[2], header[3]]) as usize;
        let Some(body) = requests.get(HEADER..length) else { break };
        let [kind, flags] = [4, 6].map(|at| u16::from_ne_bytes([header[at], header[at + 1]]));
        // The same bits mean `NLM_F_REPLACE` and `NLM_F_EXCL` in a request that creates something.
        let is_dump = i32::from(flags) & libc::NLM_F_DUMP != 0 && i32::from(flags) & libc::NLM_F_CREATE == 0;
        let message = |flags: i32, (kind, body): (u16, Vec<u8>)| {
            let length = ((HEADER + body.len()) as u32).to_ne_bytes();
            [
                &length[..],
                &kind.to_ne_bytes(),
                &(flags as u16).to_ne_bytes(),
                &header[8..12],
                &port.to_ne_bytes(),
                &body,
            ]
            .concat()
        };
        let status =
            |errno: i32| message(0, (libc::NLMSG_ERROR as u16, [&(-errno).to_ne_bytes()[..], header].concat()));
        match answer(kind, body, is_dump) {
            Err(errno) => datagrams.push(status(errno)),
            Ok(replies) if is_dump => {
                let parts: Vec<_> = replies.into_iter().map(|reply| message(libc::NLM_F_MULTI, reply)).collect();
                // A datagram fits the smallest usual buffer.
                datagrams.extend(parts.chunks(16).map(<[_]>::concat));
                datagrams.push(message(libc::NLM_F_MULTI, (libc::NLMSG_DONE as u16, vec![0; 4])));
            }
            Ok(replies) => {
                datagrams.extend(replies.into_iter().map(|reply| message(0, reply)));
                datagrams.extend((i32::from(flags) & libc::NLM_F_ACK != 0).then(|| status(0)));
            }
        }
        requests = requests.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    datagrams
}

/// Answers a routing request on a host.
pub(super) fn route(model: &mut Model, host: usize, kind: u16, body: &[u8], is_dump: bool) -> Replies {
    let own = model.wire.address(host);
    let wire = &mut model.wire;
    let is_single = body.starts_with(&[libc::AF_INET as u8, 32]);
    let ip = |header: usize, name| {
        Some(Ipv4Addr::from(<[u8; 4]>::try_from(find_attribute(body.get(header..)?, name)?).ok()?))
    };
    let interfaces @ [loopback, ethernet] = Interface::all(own);
    let has_family = |family: i32| body.first().is_none_or(|wanted| [0, family].contains(&(*wanted).into()));
    let all = |kind: u16, bodies: Vec<Vec<u8>>| Ok(bodies.into_iter().map(|body| (kind, body)).collect());
    match (kind, is_dump) {
        (libc::RTM_NEWADDR, _) if is_single => {
            let added = (host, ip(8, libc::IFA_LOCAL).ok_or(libc::EINVAL)?);
            wire.added_addresses.retain(|known| *known != added);
            wire.added_addresses.push(added);
            Ok(Vec::new())
        }
        (libc::RTM_NEWROUTE, _) if is_single => {
            let (destination, gateway) = ip(12, libc::RTA_DST).zip(ip(12, libc::RTA_GATEWAY)).ok_or(libc::EPERM)?;
            wire.added_routes.insert((host, destination.into()), (gateway, ip(12, libc::RTA_PREFSRC)));
            Ok(Vec::new())
        }
        (libc::RTM_GETLINK, true) => all(libc::RTM_NEWLINK, interfaces.map(link).into()),
        (libc::RTM_GETLINK, false) => {
            let by_index = interfaces.into_iter().find(|one| body.get(4..8) == Some(&one.index.to_ne_bytes()));
            let found = by_index.or_else(|| Interface::named(own, find_attribute(body.get(16..)?, libc::IFLA_IFNAME)?));
            all(libc::RTM_NEWLINK, vec![link(found.ok_or(libc::ENODEV)?)])
        }
        (libc::RTM_GETADDR, true) => {
            let added = wire.added(host).map(|ip| ipv4_address(Interface { ip, ..ethernet }, 32));
            let ipv4 = interfaces
                .map(|one| ipv4_address(one, one.prefix()))
                .into_iter()
                .chain(added)
                .filter(|_| has_family(libc::AF_INET));
            all(libc::RTM_NEWADDR, ipv4.chain(has_family(libc::AF_INET6).then(|| ipv6_address(loopback))).collect())
        }
        (libc::RTM_GETROUTE, true) => {
            let routes = ethernet.routes().filter(|_| has_family(libc::AF_INET));
            all(libc::RTM_NEWROUTE, routes.map(|(subnet, prefix)| route_entry(ethernet, subnet, prefix)).collect())
        }
        (libc::RTM_GETROUTE, false) => {
            let to = ip(12, libc::RTA_DST).ok_or(libc::ENETUNREACH)?;
            let next = wire.added_routes.get(&(host, to.into())).map_or(to, |route| route.0);
            let interface =
                interfaces.into_iter().find(|one| one.routes().any(|(subnet, prefix)| next & mask(prefix) == subnet));
            all(libc::RTM_NEWROUTE, vec![route_entry(interface.ok_or(libc::ENETUNREACH)?, to, 32)])
        }
        _ if kind > MAX_ROUTE_TYPE => Err(libc::EOPNOTSUPP),
        // The types come in groups of four: new, delete, get and set. There are no neighbours, rules or queues to get.
        (_, true) if kind % 4 == 2 => Ok(Vec::new()),
        _ => Err(if kind % 4 == 2 { libc::EOPNOTSUPP } else { libc::EPERM }),
    }
}

/// Answers a request for the IP sockets among `rows`. Callers apply their filters themselves too.
pub(super) fn diagnose(rows: &[Row], kind: u16, body: &[u8], is_dump: bool) -> Replies {
    let (SOCK_DIAG_BY_FAMILY, &[family, protocol, _, _, a, b, c, d, ..], true) = (kind, body, is_dump) else {
        return Err(libc::EINVAL);
    };
    let protocol = match (family.into(), protocol.into()) {
        (libc::AF_INET | libc::AF_INET6, libc::IPPROTO_TCP) => Protocol::Tcp,
        (libc::AF_INET | libc::AF_INET6, libc::IPPROTO_UDP) => Protocol::Udp,
        // As on a kernel without the module.
        _ => return Err(libc::ENOENT),
    };
    let is_ipv6 = i32::from(family) == libc::AF_INET6;
    let states = u32::from_ne_bytes([a, b, c, d]);
    let describe = |row: &Row| {
        let ip = |ip| [octets(ip, is_ipv6), vec![0; 12]].concat()[..16].to_vec();
        let ports = [row.local.port(), row.remote.port()].map(u16::to_be_bytes).concat();
        // The interface, the cookie, the timer, the queues, the owner and the inode.
        let numbers =
            [0, row.inode as u32, 0, 0, row.unread, row.unsent, 0, row.inode as u32].map(u32::to_ne_bytes).concat();
        (kind, [vec![family, row.state, 0, 0], ports, ip(row.local.ip()), ip(row.remote.ip()), numbers].concat())
    };
    let is_wanted = |row: &&Row| (row.protocol, row.is_ipv6) == (protocol, is_ipv6) && states >> row.state & 1 != 0;
    Ok(rows.iter().filter(is_wanted).map(describe).collect())
}

/// An `ifinfomsg` with its attributes.
fn link(interface: Interface) -> Vec<u8> {
    const OPERATION_UNKNOWN: u8 = 0;
    const OPERATION_UP: u8 = 6;
    let (kind, hardware) = interface.hardware();
    let is_loopback = interface.is_loopback();
    [
        [u32::from(kind) << 16, interface.index, interface.flags(), 0].map(u32::to_ne_bytes).concat(),
        attribute(libc::IFLA_IFNAME, &[interface.name.as_bytes(), &[0]].concat()),
        attribute(libc::IFLA_TXQLEN, &QUEUE_LENGTH.to_ne_bytes()),
        attribute(libc::IFLA_OPERSTATE, &[if is_loopback { OPERATION_UNKNOWN } else { OPERATION_UP }]),
        attribute(libc::IFLA_MTU, &interface.mtu().to_ne_bytes()),
        attribute(libc::IFLA_ADDRESS, &hardware),
        attribute(libc::IFLA_BROADCAST, &[if is_loopback { 0 } else { 0xff }; 6]),
    ]
    .concat()
}

/// An `ifaddrmsg` with its attributes.
fn ipv4_address(interface: Interface, prefix: u8) -> Vec<u8> {
    let scope = if interface.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
    [
        [[libc::AF_INET as u8, prefix, libc::IFA_F_PERMANENT as u8, scope], interface.index.to_ne_bytes()].concat(),
        attribute(libc::IFA_ADDRESS, &interface.ip.octets()),
        attribute(libc::IFA_LOCAL, &interface.ip.octets()),
        interface
            .broadcast()
            .filter(|_| prefix < 32)
            .map(|ip| attribute(libc::IFA_BROADCAST, &ip.octets()))
            .unwrap_or_default(),
        attribute(libc::IFA_LABEL, &[interface.name.as_bytes(), &[0]].concat()),
    ]
    .concat()
}

fn ipv6_address(loopback: Interface) -> Vec<u8> {
    let header =
        [[libc::AF_INET6 as u8, 128, libc::IFA_F_PERMANENT as u8, libc::RT_SCOPE_HOST], loopback.index.to_ne_bytes()];
    [header.concat(), attribute(libc::IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets())].concat()
}

/// An `rtmsg` with its attributes.
fn route_entry(interface: Interface, destination: Ipv4Addr, prefix: u8) -> Vec<u8> {
    let table = libc::RT_TABLE_MAIN;
    let origin = libc::RTPROT_KERNEL;
    let scope = libc::RT_SCOPE_LINK;
    [
        vec![libc::AF_INET as u8, prefix, 0, 0, table, origin, scope, libc::RTN_UNICAST, 0, 0, 0, 0],
        attribute(libc::RTA_TABLE, &u32::from(table).to_ne_bytes()),
        attribute(libc::RTA_DST, &destination.octets()),
        attribute(libc::RTA_PREFSRC, &interface.ip.octets()),
        attribute(libc::RTA_OIF, &interface.index.to_ne_bytes()),
    ]
    .concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn find_attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let [a, b, c, d] = *attributes.first_chunk()?;
        let length = usize::from(u16::from_ne_bytes([a, b]));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes([c, d]) == wanted {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

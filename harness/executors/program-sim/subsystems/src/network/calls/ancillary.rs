//! The control messages of datagrams; see cmsg(3), ip(7), ipv6(7) and udp(7).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use duress_supervisor::{Errno, control_messages};
use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_UDP, SOL_SOCKET};

use super::memory::Message;
use super::{CallResult, SocketCall};
use crate::network::address;
use crate::network::model::{Datagram, IpHeader, is_group};

/// The size of a `cmsghdr`.
const HEADER: usize = 16;
/// The default of `net.core.optmem_max`.
const MAX_CONTROL: u64 = 128 << 10;
const SECOND: u64 = 1_000_000_000;

/// The level, the type and the data of a control message.
type Control = (i32, i32, Vec<u8>);

/// The settings for one datagram.
pub(super) struct Sending {
    pub(super) source: Option<IpAddr>,
    pub(super) header: IpHeader,
    /// The size of the datagrams into which the payload is split, or 0.
    pub(super) segment: usize,
}

/// Lays out control messages for a buffer, given as address and length. Also returns whether they were cut short.
pub(super) fn encode(messages: Vec<Control>, [address, room]: [u64; 2]) -> (Vec<u8>, bool) {
    let room = if address == 0 { 0 } else { room as usize };
    let mut bytes = Vec::new();
    let mut is_cut = false;
    for (level, kind, data) in messages {
        let length = (HEADER + data.len()).min(room - bytes.len());
        is_cut |= length < HEADER + data.len();
        if let Some(data) = length.checked_sub(HEADER).map(|length| &data[..length]) {
            bytes.extend([&length.to_ne_bytes()[..], &level.to_ne_bytes(), &kind.to_ne_bytes(), data].concat());
            bytes.resize(bytes.len().next_multiple_of(8).min(room), 0);
        }
    }
    (bytes, is_cut)
}

impl SocketCall<'_> {
    /// The settings that the socket's options and a message's control data select.
    pub(super) fn sending(&mut self, message: &Message) -> CallResult<Sending> {
        let options = &self.socket()?.options;
        let either = |ipv4, ipv6| {
            options.number(IPPROTO_IP, ipv4).or(options.number(IPPROTO_IPV6, ipv6)).map(|value| value as u8)
        };
        let header = IpHeader {
            traffic_class: either(libc::IP_TOS, libc::IPV6_TCLASS).unwrap_or(IpHeader::DEFAULT.traffic_class),
            hop_limit: either(libc::IP_TTL, libc::IPV6_UNICAST_HOPS).unwrap_or(IpHeader::DEFAULT.hop_limit),
        };
        let segment = options.number(IPPROTO_UDP, libc::UDP_SEGMENT).unwrap_or(0) as usize;
        let mut sending = Sending { source: None, header, segment };
        let [address, length] = message.control;
        if length > MAX_CONTROL {
            return Err(Errno(libc::ENOBUFS));
        }
        let specified = |ip: IpAddr| Some(ip.to_canonical()).filter(|ip| !ip.is_unspecified());
        for control in control_messages(&self.cx.read_vec(self.call.tid, address, length as usize)?) {
            match control? {
                ((IPPROTO_IP, libc::IP_PKTINFO), &[_, _, _, _, a, b, c, d, _, _, _, _]) => {
                    sending.source = specified(Ipv4Addr::new(a, b, c, d).into());
                }
                ((IPPROTO_IPV6, libc::IPV6_PKTINFO), data) if data.len() >= size_of::<libc::in6_pktinfo>() => {
                    sending.source = specified(Ipv6Addr::from(std::array::from_fn::<u8, 16, _>(|at| data[at])).into());
                }
                ((IPPROTO_IP, libc::IP_TOS) | (IPPROTO_IPV6, libc::IPV6_TCLASS), &([value] | [value, 0, 0, 0])) => {
                    sending.header.traffic_class = value;
                }
                ((IPPROTO_IP, libc::IP_TTL) | (IPPROTO_IPV6, libc::IPV6_HOPLIMIT), &[value, 0, 0, 0]) => {
                    sending.header.hop_limit = value;
                }
                ((IPPROTO_UDP, libc::UDP_SEGMENT), &[low, high]) => {
                    sending.segment = u16::from_ne_bytes([low, high]).into()
                }
                // Linux skips these on an IP socket.
                ((SOL_SOCKET, libc::SCM_RIGHTS | libc::SCM_CREDENTIALS), _) => {}
                ((level, kind), _) => {
                    return Err(self.cx.refuse(
                        self.call,
                        &format!("control message {kind} of level {level}"),
                        libc::EINVAL,
                    ));
                }
            }
        }
        Ok(sending)
    }

    /// The control messages that the socket's options ask for, in Linux's order.
    pub(super) fn received(&mut self, datagram: &Datagram, is_error: bool) -> CallResult<Vec<Control>> {
        let &Datagram { from, to, header, drops, .. } = datagram;
        let arrived_at = self.cx.wall_clock(self.call.host).saturating_sub(self.cx.now() - datagram.arrived_at);
        let time = |unit: u64| [arrived_at / SECOND, arrived_at % SECOND / unit].map(u64::to_ne_bytes).concat();
        let int = |value: u32| value.to_ne_bytes().to_vec();
        let own = match is_group(to.ip()) {
            true if datagram.is_local => from.ip(),
            true => self.bridge.model.wire.address(self.call.host as usize).into(),
            false => to.ip(),
        };
        let interface = int(if datagram.is_local && own.is_loopback() { 1 } else { 2 });
        let socket = self.socket()?;
        let ip = address::octets(to.ip(), false);
        let is_ipv4 = to.is_ipv4();
        let candidates = [
            (true, SOL_SOCKET, libc::SO_TIMESTAMP, libc::SCM_TIMESTAMP, time(1000)),
            (true, SOL_SOCKET, libc::SO_TIMESTAMPNS, libc::SCM_TIMESTAMPNS, time(1)),
            (drops > 0, SOL_SOCKET, libc::SO_RXQ_OVFL, libc::SO_RXQ_OVFL, int(drops)),
            (
                true,
                IPPROTO_IPV6,
                libc::IPV6_RECVPKTINFO,
                libc::IPV6_PKTINFO,
                [address::octets(to.ip(), true), interface.clone()].concat(),
            ),
            (
                is_ipv4,
                IPPROTO_IP,
                libc::IP_PKTINFO,
                libc::IP_PKTINFO,
                [interface, address::octets(own, false), ip].concat(),
            ),
            (is_ipv4, IPPROTO_IP, libc::IP_RECVTTL, libc::IP_TTL, int(header.hop_limit.into())),
            (is_ipv4, IPPROTO_IP, libc::IP_RECVTOS, libc::IP_TOS, vec![header.traffic_class]),
            (is_ipv4, IPPROTO_IP, libc::IP_RECVORIGDSTADDR, libc::IP_ORIGDSTADDR, address::encode(to, false)),
            (!is_ipv4, IPPROTO_IPV6, libc::IPV6_RECVHOPLIMIT, libc::IPV6_HOPLIMIT, int(header.hop_limit.into())),
            (!is_ipv4, IPPROTO_IPV6, libc::IPV6_RECVTCLASS, libc::IPV6_TCLASS, int(header.traffic_class.into())),
        ];
        let wanted = candidates
            .into_iter()
            .filter(|(applies, level, option, ..)| *applies && socket.options.is_on(*level, *option));
        let mut messages: Vec<Control> = wanted.map(|(_, level, _, kind, data)| (level, kind, data)).collect();
        if is_error {
            // A `sock_extended_err` with the origin, type and code of ICMP's "port unreachable", and the offender.
            let icmp = if is_ipv4 { [libc::SO_EE_ORIGIN_ICMP, 3, 3, 0] } else { [libc::SO_EE_ORIGIN_ICMP6, 1, 4, 0] };
            let offender = address::encode(SocketAddr::new(from.ip(), 0), socket.is_ipv6);
            let data = [int(libc::ECONNREFUSED as u32), icmp.into(), vec![0; 8], offender].concat();
            messages.push(if socket.is_ipv6 {
                (IPPROTO_IPV6, libc::IPV6_RECVERR, data)
            } else {
                (IPPROTO_IP, libc::IP_RECVERR, data)
            });
        }
        Ok(messages)
    }
}

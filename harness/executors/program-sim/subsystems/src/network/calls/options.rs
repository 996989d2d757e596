//! `getsockopt`, `setsockopt` and the lengths of queues.
//!
//! Linux checks and rounds each value on the socket's placeholder, and supplies the defaults. An option that the model
//! lacks is refused.

use std::os::fd::AsRawFd;

use duress_supervisor::{Errno, Outcome};
use libc::*;

use super::memory::Message;
use super::multicast::{JOINS, LEAVES};
use super::{CallResult, SUCCESS, SocketCall};
use crate::network::interfaces::Interface;
use crate::network::model::{LOOPBACK_MTU, MSS, MTU, Phase, Protocol, Socket};
use crate::syscalls::results::checked;

/// The longest value of a supported option, in bytes.
const MAX_VALUE: usize = 16;
/// The limit on `SO_SNDBUF` and `SO_RCVBUF`, before Linux doubles them.
const MAX_BUFFER: i32 = 4 << 20;

/// Whether the model obeys an option, or no program could tell the difference. The latter holds for hints about
/// batching and priorities, and for the settings of IPv6 multicast, whose use ends a run.
fn is_supported(protocol: Protocol, level: i32, name: i32) -> bool {
    match level {
        SOL_SOCKET if matches!(name, SO_TIMESTAMP | SO_TIMESTAMPNS | SO_RXQ_OVFL) => protocol == Protocol::Udp,
        SOL_SOCKET => matches!(
            name,
            SO_REUSEADDR
                | SO_REUSEPORT
                | SO_KEEPALIVE
                | SO_LINGER
                | SO_RCVTIMEO
                | SO_SNDTIMEO
                | SO_RCVLOWAT
                | SO_SNDLOWAT
                | SO_TYPE
                | SO_DOMAIN
                | SO_PROTOCOL
                | SO_BROADCAST
                | SO_OOBINLINE
                | SO_PRIORITY
                | SO_DONTROUTE
                | SO_MARK
                | SO_DEBUG
                | SO_NO_CHECK
                | SO_BUSY_POLL
        ),
        IPPROTO_IP => matches!(
            name,
            IP_TOS
                | IP_TTL
                | IP_PKTINFO
                | IP_RECVERR
                | IP_RECVTTL
                | IP_RECVTOS
                | IP_RECVORIGDSTADDR
                | IP_MTU_DISCOVER
                | IP_FREEBIND
                | IP_BIND_ADDRESS_NO_PORT
                | IP_MULTICAST_IF
                | IP_MULTICAST_TTL
                | IP_MULTICAST_LOOP
                | IP_MULTICAST_ALL
        ),
        IPPROTO_IPV6 => matches!(
            name,
            IPV6_V6ONLY
                | IPV6_TCLASS
                | IPV6_UNICAST_HOPS
                | IPV6_RECVPKTINFO
                | IPV6_RECVERR
                | IPV6_RECVHOPLIMIT
                | IPV6_RECVTCLASS
                | IPV6_MTU_DISCOVER
                | IPV6_DONTFRAG
                | IPV6_FREEBIND
                | IPV6_MULTICAST_IF
                | IPV6_MULTICAST_HOPS
                | IPV6_MULTICAST_LOOP
                | IPV6_MULTICAST_ALL
        ),
        IPPROTO_TCP => matches!(
            name,
            TCP_KEEPIDLE
                | TCP_KEEPINTVL
                | TCP_KEEPCNT
                | TCP_USER_TIMEOUT
                | TCP_SYNCNT
                | TCP_DEFER_ACCEPT
                | TCP_NODELAY
                | TCP_CORK
                | TCP_QUICKACK
                | TCP_MAXSEG
                | TCP_WINDOW_CLAMP
                | TCP_LINGER2
                | TCP_NOTSENT_LOWAT
                | TCP_CONGESTION
                | TCP_FASTOPEN
                | TCP_FASTOPEN_CONNECT
        ),
        // Linux may merge datagrams for `UDP_GRO`, but need not.
        IPPROTO_UDP => matches!(name, UDP_CORK | UDP_SEGMENT | UDP_GRO),
        SOL_NETLINK => matches!(name, NETLINK_ADD_MEMBERSHIP | NETLINK_NO_ENOBUFS | NETLINK_CAP_ACK | NETLINK_EXT_ACK),
        _ => false,
    }
}

fn number(value: i32) -> Vec<u8> {
    value.to_ne_bytes().into()
}

impl SocketCall<'_> {
    pub(super) fn get_option(&mut self) -> CallResult {
        let [_, level, name, address, length, _] = self.call.args;
        let level = level as i32;
        let name = name as i32;
        let socket = self.socket()?;
        let protocol = socket.protocol;
        let is_local = socket.is_local();
        let value = match (level, name) {
            (SOL_SOCKET, SO_ERROR) => number(socket.error.take().map_or(0, |error| error as i32)),
            (SOL_SOCKET, SO_ACCEPTCONN) => number((socket.phase == Phase::Listening).into()),
            (SOL_SOCKET, SO_SNDBUF | SO_RCVBUF) => number(socket.options.buffer(name) as i32),
            (IPPROTO_IP, IP_MTU) | (IPPROTO_IPV6, IPV6_MTU) if socket.peer().is_none() => return Err(Errno(ENOTCONN)),
            (IPPROTO_IP, IP_MTU) | (IPPROTO_IPV6, IPV6_MTU) => {
                number(if is_local { LOOPBACK_MTU - 1 } else { MTU } as i32)
            }
            (IPPROTO_TCP, TCP_INFO) if protocol == Protocol::Tcp => tcp_info(socket),
            _ if let Some(value) = socket.options.get(level, name) => value.into(),
            // The defaults of these depend on the connection or the machine.
            (IPPROTO_TCP, TCP_MAXSEG) if socket.phase == Phase::Connected => number(MSS as i32),
            (IPPROTO_TCP, TCP_CONGESTION) if protocol == Protocol::Tcp => b"reno\0\0\0\0\0\0\0\0\0\0\0\0".into(),
            (SOL_SOCKET, SO_BINDTODEVICE) | (IPPROTO_IP, IP_OPTIONS) => Vec::new(),
            _ if is_supported(protocol, level, name) => return Ok(Outcome::Native),
            _ => return Err(self.refuse_option(level, name)),
        };
        let written = self.write_truncated(address, length, &value)?;
        self.cx.put(self.call.tid, length, &(written as u32)).and(SUCCESS)
    }

    fn refuse_option(&mut self, level: i32, name: i32) -> Errno {
        self.cx.refuse(self.call, &format!("option {name} of level {level}"), ENOPROTOOPT)
    }

    pub(super) fn set_option(&mut self) -> CallResult {
        let [_, level, name, _, length, _] = self.call.args.map(|argument| argument as i32);
        let length = usize::try_from(length).map_err(|_| Errno(EINVAL))?;
        let given = self.cx.read_vec(self.call.tid, self.call.args[3], length.min(MAX_VALUE))?;
        let Socket { protocol, local, is_ipv6, .. } = *self.socket()?;
        let (name, value) = match (level, name) {
            (IPPROTO_IP, _) if JOINS.contains(&name) || LEAVES.contains(&name) => {
                return self.change_membership(name, length);
            }
            (IPPROTO_IPV6, IPV6_ADD_MEMBERSHIP) => return self.join_ipv6_group(16..20),
            (IPPROTO_IPV6, MCAST_JOIN_GROUP | MCAST_JOIN_SOURCE_GROUP) => return self.join_ipv6_group(0..4),
            (IPPROTO_IPV6, IPV6_V6ONLY) if local.port() != 0 => return Err(Errno(EINVAL)),
            (SOL_SOCKET, SO_SNDBUF | SO_SNDBUFFORCE) => (SO_SNDBUF, buffer_size(&given, 4608)?),
            (SOL_SOCKET, SO_RCVBUF | SO_RCVBUFFORCE) => (SO_RCVBUF, buffer_size(&given, 2304)?),
            (SOL_SOCKET, SO_BINDTODEVICE) if given.first().is_none_or(|byte| *byte == 0) => (name, Vec::new()),
            (SOL_SOCKET, SO_BINDTODEVICE) => {
                let interface = Interface::named(self.bridge.model.wire.address(self.call.host as usize), &given);
                (name, [interface.ok_or(Errno(ENODEV))?.name.as_bytes(), &[0]].concat())
            }
            // The placeholder's namespace has no such interface.
            (IPPROTO_IP, IP_MULTICAST_IF) => (name, self.multicast_interface(&given)?),
            (IPPROTO_IPV6, IPV6_MULTICAST_IF) => (name, given),
            // Linux would round these to its own clock tick.
            (SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO) => (name, checked(self.cx.execute_call(self.call)).and(Ok(given))?),
            _ if is_supported(protocol, level, name) => {
                // Servers set the same options on every connection.
                let key = (self.call.host, protocol, is_ipv6, level, name, given);
                if !self.bridge.rounded_options.contains_key(&key) {
                    checked(self.cx.execute_call(self.call))?;
                    self.bridge.rounded_options.insert(key.clone(), self.placeholder_option(level, name)?);
                }
                (name, self.bridge.rounded_options[&key].clone())
            }
            _ => return Err(self.refuse_option(level, name)),
        };
        let is_uncorked = (level, name) == (IPPROTO_UDP, UDP_CORK) && value == number(0);
        self.bridge.model.set_option(self.id, level, name, value)?;
        if is_uncorked {
            let sending = self.sending(&Message::default())?;
            self.uncork(&sending)?;
        }
        SUCCESS
    }

    #[expect(unsafe_code, reason = "nix has no getsockopt for any option")]
    fn placeholder_option(&self, level: i32, name: i32) -> CallResult<Vec<u8>> {
        let placeholder = self.cx.borrow_argument(self.call, 0)?;
        let mut value = vec![0; MAX_VALUE];
        let mut length = MAX_VALUE as u32;
        // SAFETY: Linux writes at most `length` bytes.
        let result =
            unsafe { getsockopt(placeholder.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut length) };
        // Some options of netlink cannot be read.
        value.truncate(if result == 0 { length as usize } else { 0 });
        Ok(value)
    }

    pub(super) fn queue_length(&mut self) -> CallResult {
        let is_input = self.call.args[1] as u32 == FIONREAD as u32;
        let length = match self.socket()? {
            Socket { phase: Phase::Listening, .. } => return Err(Errno(EINVAL)),
            socket if !is_input => socket.unacknowledged(),
            socket @ Socket { protocol: Protocol::Tcp, .. } => socket.unread(),
            socket => socket.peek_datagram().map_or(0, |datagram| datagram.payload.len()),
        };
        self.cx.put(self.call.tid, self.call.args[2], &(length as u32)).and(SUCCESS)
    }
}

/// The size that Linux gives a buffer. Its own limit depends on the machine.
fn buffer_size(given: &[u8], minimum: i32) -> CallResult<Vec<u8>> {
    let requested = u32::from_ne_bytes(*given.first_chunk().ok_or(Errno(EINVAL))?);
    Ok(number((2 * requested.min(MAX_BUFFER as u32) as i32).max(minimum)))
}

/// A `tcp_info` with the state, the segment size, the queues and the round-trip time.
fn tcp_info(socket: &Socket) -> Vec<u8> {
    let mut words = [0; 26];
    let (mean, variation) = socket.round_trip();
    words[0] = socket.linux_state().into();
    (words[4], words[5], words[15], words[20]) = (MSS as u32, MSS as u32, MTU as u32, 10);
    (words[6], words[7]) = match socket.phase {
        Phase::Listening => (socket.accept_queue.len() as u32, socket.backlog as u32),
        _ => (socket.unacknowledged().div_ceil(MSS as usize) as u32, 0),
    };
    (words[17], words[18]) = ((mean / 1000) as u32, (variation / 1000) as u32);
    words.map(u32::to_ne_bytes).concat()
}

//! `getsockopt`, `setsockopt` and `FIONREAD`.

use duress_supervisor::Outcome;
use libc::SOL_SOCKET;
use nix::errno::Errno;

use super::{CallResult, SUCCESS, SocketCall};
use crate::network::model::{Phase, Protocol, Socket};

/// The longest value of a supported option, in bytes.
const MAX_VALUE: usize = 16;
/// The size of glibc's `tcp_info`.
const TCP_INFO_SIZE: usize = 104;

impl SocketCall<'_> {
    pub(super) fn get_option(&mut self) -> CallResult {
        let [_, level, name, address, length, _] = self.call.args;
        let Socket { protocol, phase, .. } = *self.socket()?;
        let is_tcp = protocol == Protocol::Tcp;
        let number = |value: i32| value.to_ne_bytes().to_vec();
        let value = match (level as i32, name as i32) {
            (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => return Ok(Outcome::Next),
            (SOL_SOCKET, libc::SO_ERROR) => {
                let error = self.take_error()?;
                if !is_tcp {
                    self.bridge.clear_tokens(self.id, &self.descriptor);
                }
                number(error.map_or(0, |error| error as i32))
            }
            (SOL_SOCKET, libc::SO_DOMAIN) => number(if self.is_netlink() { libc::AF_NETLINK } else { libc::AF_INET }),
            (SOL_SOCKET, libc::SO_TYPE) => number(if is_tcp { libc::SOCK_STREAM } else { libc::SOCK_DGRAM }),
            (SOL_SOCKET, libc::SO_PROTOCOL) => number(if is_tcp { libc::IPPROTO_TCP } else { libc::IPPROTO_UDP }),
            (SOL_SOCKET, libc::SO_ACCEPTCONN) => number((phase == Phase::Listening).into()),
            (libc::IPPROTO_TCP, libc::TCP_INFO) => tcp_info(phase),
            (level, name) => self.socket()?.options.get(level, name)?,
        };
        let written = self.write_truncated(address, length, &value)?;
        self.cx.put(self.call.tid, length, &(written as u32))?;
        SUCCESS
    }

    pub(super) fn set_option(&mut self) -> CallResult {
        let [_, level, name, _, length, _] = self.call.args.map(|argument| argument as i32);
        match (level, name) {
            // The Unix socket stores these, for every subsystem that makes a call wait.
            (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => return Ok(Outcome::Next),
            (libc::IPPROTO_IP, libc::IP_ADD_MEMBERSHIP | libc::MCAST_JOIN_GROUP) => {
                return Ok(self.cx.unsupported(self.call, "IP multicast"));
            }
            _ => {}
        }
        let length = usize::try_from(length).map_err(|_| Errno::EINVAL)?;
        let value = self.cx.read_vec(self.call.tid, self.call.args[3], length.min(MAX_VALUE))?;
        match self.has_ended() {
            true => self.socket()?.options.set(level, name, &value)?,
            false => self.bridge.model.set_option(self.id, level, name, &value)?,
        }
        SUCCESS
    }

    pub(super) fn readable_bytes(&mut self) -> CallResult {
        let length = match self.socket()? {
            Socket { phase: Phase::Listening, .. } => return Err(Errno::EINVAL.into()),
            Socket { protocol: Protocol::Tcp, .. } => return Ok(Outcome::Native),
            socket => socket.peek_datagram().map_or(0, |(_, payload)| payload.len()),
        };
        self.cx.put(self.call.tid, self.call.args[2], &(length as u32))?;
        SUCCESS
    }
}

/// A `tcp_info` with the kernel's number for the state, and no statistics.
fn tcp_info(phase: Phase) -> Vec<u8> {
    let mut info = vec![0; TCP_INFO_SIZE];
    info[0] = match phase {
        Phase::Connected => 1,
        Phase::Connecting => 2,
        Phase::Idle | Phase::Failed => 7,
        Phase::Listening => 10,
    };
    info
}

//! Addresses and connections: `bind`, `listen`, `accept`, `connect` and `shutdown`.

use duress_supervisor::Outcome;
use nix::errno::Errno;

use super::create::{SOCKET_FLAGS, install};
use super::memory::encode_address;
use super::{CallResult, SUCCESS, SocketCall};
use crate::network::model::{Phase, Protocol, Socket, UNBOUND};
use crate::network::netlink;

impl SocketCall<'_> {
    pub(super) fn bind(&mut self) -> CallResult {
        if !self.is_netlink() {
            let address = self.read_address(self.call.args[1], self.call.args[2])?;
            self.bridge.model.bind(self.id, address)?;
        }
        SUCCESS
    }

    pub(super) fn listen(&mut self) -> CallResult {
        self.bridge.model.listen(self.id, self.call.args[1] as u32 as usize)?;
        SUCCESS
    }

    pub(super) fn accept(&mut self) -> CallResult {
        let [_, address, length, flags, ..] = self.call.args;
        let flags = if self.call.number == libc::SYS_accept4 { flags as i32 } else { 0 };
        if flags & !SOCKET_FLAGS != 0 || self.has_ended() || self.socket()?.phase != Phase::Listening {
            return Err(Errno::EINVAL.into());
        }
        let Some(&accepted) = self.socket()?.accept_queue.front() else {
            return self.wait(libc::POLLIN, Errno::EAGAIN);
        };
        if address != 0 {
            let peer = self.bridge.socket(accepted)?.peer().unwrap_or(UNBOUND);
            self.write_address(address, length, &encode_address(peer))?;
        }
        let outcome = install(self.bridge, self.cx, self.call, accepted, flags)?;
        self.socket()?.accept_queue.pop_front();
        self.bridge.clear_tokens(self.id, &self.descriptor);
        Ok(outcome)
    }

    pub(super) fn connect(&mut self) -> CallResult {
        let [_, address, length, ..] = self.call.args;
        let disconnects = self.cx.get::<u16>(self.call.tid, address)? == libc::AF_UNSPEC as u16;
        let Socket { protocol, phase, .. } = *self.socket()?;
        match (protocol, phase) {
            _ if self.is_netlink() => {}
            (_, Phase::Idle) if disconnects => self.bridge.model.disconnect(self.id)?,
            _ if disconnects => return Ok(self.cx.unsupported(self.call, "AF_UNSPEC on a TCP socket")),
            (Protocol::Udp, _) => self.bridge.model.connect(self.id, self.read_address(address, length)?)?,
            (_, Phase::Idle) => return self.start_handshake(),
            (_, Phase::Connecting) if self.has_ended() => return Err(Errno::ECONNRESET.into()),
            (_, Phase::Connecting) if self.call.woken.is_some() => return self.wait(libc::POLLOUT, Errno::EINPROGRESS),
            (_, Phase::Connecting) => return self.wait(libc::POLLOUT, Errno::EALREADY),
            (_, Phase::Failed) => return self.report_failure(),
            // As in Linux, the first call after the handshake succeeds.
            (_, Phase::Connected | Phase::Listening) => {
                if !self.bridge.flags(self.id).is_some_and(|flags| std::mem::take(&mut flags.connect_pending)) {
                    return Err(Errno::EISCONN.into());
                }
            }
        }
        SUCCESS
    }

    fn start_handshake(&mut self) -> CallResult {
        let (address, is_blocking) = (self.read_address(self.call.args[1], self.call.args[2])?, self.is_blocking()?);
        self.bridge.model.connect(self.id, address)?;
        self.bridge.fill(self.id, &self.descriptor)?;
        if let Some(flags) = self.bridge.flags(self.id) {
            (flags.connect_pending, flags.reusable) = (true, is_blocking);
        }
        self.wait(libc::POLLOUT, Errno::EINPROGRESS)
    }

    fn report_failure(&mut self) -> CallResult {
        let error = self.take_error()?.unwrap_or(Errno::ECONNABORTED);
        if !self.has_ended() {
            self.bridge.model.disconnect(self.id)?;
        } else if self.socket()?.forget_peer().is_none() {
            return Ok(self.cx.unsupported(self.call, "reusing a socket after a failed non-blocking connect"));
        }
        Err(error.into())
    }

    pub(super) fn shutdown(&mut self) -> CallResult {
        let only_writes = self.call.args[1] as i32 == libc::SHUT_WR;
        match (self.socket()?.phase, self.socket()?.peer()) {
            (Phase::Connected, _) => return Ok(Outcome::Native),
            (Phase::Listening | Phase::Idle, _) if only_writes => {}
            (Phase::Failed, _) => {}
            (Phase::Idle, None) if self.socket()?.protocol == Protocol::Tcp => {}
            // This ends the socket, and wakes the threads that wait for it.
            _ => {
                self.cx.execute(
                    self.call.tid,
                    libc::SYS_shutdown,
                    [self.call.args[0], libc::SHUT_RDWR as u64, 0, 0, 0, 0],
                );
                self.bridge.synchronize(self.cx.now())?;
            }
        }
        match (self.socket()?.phase, self.socket()?.peer()) {
            (Phase::Failed, _) | (Phase::Idle, None) => Err(Errno::ENOTCONN.into()),
            _ => SUCCESS,
        }
    }

    pub(super) fn local_address(&mut self) -> CallResult {
        let address =
            if self.is_netlink() { netlink::address(netlink::PORT) } else { encode_address(self.socket()?.local) };
        self.write_address(self.call.args[1], self.call.args[2], &address)?;
        SUCCESS
    }

    pub(super) fn peer_address(&mut self) -> CallResult {
        let socket = self.socket()?;
        let peer =
            socket.peer().filter(|_| matches!(socket.phase, Phase::Connected | Phase::Idle)).ok_or(Errno::ENOTCONN)?;
        self.write_address(self.call.args[1], self.call.args[2], &encode_address(peer))?;
        SUCCESS
    }
}

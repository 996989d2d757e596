//! Addresses and connections: `bind`, `listen`, `accept`, `connect` and `shutdown`.

use std::net::SocketAddr;

use duress_supervisor::{Errno, Outcome};

use super::create::{SOCKET_FLAGS, install};
use super::{CallResult, SUCCESS, SocketCall};
use crate::network::model::{Phase, Protocol, Socket};
use crate::network::{address, netlink};
use crate::syscalls::results::checked;

impl SocketCall<'_> {
    pub(super) fn bind(&mut self) -> CallResult {
        let bytes = self.read_address(self.call.args[1], self.call.args[2])?;
        if self.netlink.is_none() {
            let address = address::decode(&bytes, self.socket()?.is_ipv6)?;
            self.bridge.model.bind(self.id, address)?;
        }
        SUCCESS
    }

    pub(super) fn listen(&mut self) -> CallResult {
        self.bridge.model.listen(self.id, self.call.args[1] as u32 as usize)?;
        SUCCESS
    }

    pub(super) fn accept(&mut self) -> CallResult {
        let [_, name, length, flags, ..] = self.call.args;
        let flags = if self.call.number == libc::SYS_accept4 { flags as i32 } else { 0 };
        let Socket { protocol, phase, is_ipv6, .. } = *self.socket()?;
        if flags & !SOCKET_FLAGS != 0 || phase != Phase::Listening {
            return Err(Errno(if protocol == Protocol::Udp { libc::EOPNOTSUPP } else { libc::EINVAL }));
        }
        let Some(&accepted) = self.socket()?.accept_queue.front() else { return self.wait(libc::POLLIN, 0) };
        if name != 0 {
            let peer = self.bridge.model.socket(accepted)?.peer().ok_or(Errno(libc::ECONNABORTED))?;
            self.write_address(name, length, &address::encode(peer, is_ipv6))?;
        }
        let family = if is_ipv6 { libc::AF_INET6 } else { libc::AF_INET };
        let args = [family as u64, (libc::SOCK_STREAM | flags) as u64, 0, 0, 0, 0];
        let fd = checked(self.cx.execute(self.call.tid, libc::SYS_socket, args))?;
        self.socket()?.accept_queue.pop_front();
        install(self.bridge, self.cx, self.call, (fd, flags), accepted, None)
    }

    pub(super) fn connect(&mut self) -> CallResult {
        let bytes = self.read_address(self.call.args[1], self.call.args[2])?;
        let Socket { protocol, phase, is_connect_pending, .. } = *self.socket()?;
        match (protocol, phase) {
            _ if self.netlink.is_some() => SUCCESS,
            _ if address::family(&bytes)? == libc::AF_UNSPEC => self.disconnect().and(SUCCESS),
            (Protocol::Udp, _) => {
                let address = self.destination(&bytes)?;
                self.bridge.model.connect(self.id, address).map(|()| Outcome::Return(0)).map_err(Errno::from)
            }
            (_, Phase::Idle) => {
                let address = self.destination(&bytes)?;
                self.bridge.model.connect(self.id, address)?;
                self.socket()?.is_connect_pending = true;
                self.synchronize()?;
                if self.is_nonblocking() {
                    Err(Errno(libc::EINPROGRESS))
                } else {
                    self.finish_connect(libc::EINPROGRESS)
                }
            }
            _ if self.call.woken.is_some() => self.finish_connect(libc::EINPROGRESS),
            _ if is_connect_pending => self.finish_connect(libc::EALREADY),
            _ => Err(Errno(libc::EISCONN)),
        }
    }

    /// Reports the result of the handshake, or waits for it. Fails with `unfinished` if the call may wait no longer.
    fn finish_connect(&mut self, unfinished: i32) -> CallResult {
        match self.socket()?.phase {
            Phase::Connecting => self.wait(libc::POLLOUT, 0).map_err(|_| Errno(unfinished)),
            Phase::Connected => {
                self.socket()?.is_connect_pending = false;
                SUCCESS
            }
            _ => {
                let error = self.check_error().and(Err(Errno(libc::ECONNABORTED)));
                self.disconnect().and(error)
            }
        }
    }

    fn disconnect(&mut self) -> CallResult<()> {
        self.cx.kernel_mut().discard_input(self.file, usize::MAX);
        self.id = self.bridge.renew(self.file)?;
        Ok(())
    }

    /// Parses the address of a peer. An IPv6 datagram socket also takes IPv4 addresses.
    pub(super) fn destination(&mut self, bytes: &[u8]) -> CallResult<SocketAddr> {
        let socket = self.socket()?;
        let takes_ipv4 = socket.protocol == Protocol::Udp && address::family(bytes)? == libc::AF_INET;
        Ok(address::decode(bytes, socket.is_ipv6 && !takes_ipv4)?)
    }

    pub(super) fn shutdown(&mut self) -> CallResult {
        let (reads, writes) = match self.call.args[1] as i32 {
            _ if self.netlink.is_some() => return Err(Errno(libc::EOPNOTSUPP)),
            libc::SHUT_RD => (true, false),
            libc::SHUT_WR => (false, true),
            libc::SHUT_RDWR => (true, true),
            _ => return Err(Errno(libc::EINVAL)),
        };
        match self.socket()?.phase {
            Phase::Listening if !reads => {}
            Phase::Listening | Phase::Connecting => self.disconnect()?,
            _ => {
                self.socket()?.is_connect_pending = false;
                self.bridge.model.shut_down(self.id, reads, writes)?;
            }
        }
        SUCCESS
    }

    pub(super) fn local_address(&mut self) -> CallResult {
        let Socket { local, is_ipv6, .. } = *self.socket()?;
        let bytes = self.netlink.map_or_else(|| address::encode(local, is_ipv6), |(_, port)| netlink::address(port));
        self.write_address(self.call.args[1], self.call.args[2], &bytes).and(SUCCESS)
    }

    pub(super) fn peer_address(&mut self) -> CallResult {
        let is_netlink = self.netlink.is_some();
        let socket = self.socket()?;
        let peer = socket.peer().filter(|_| matches!(socket.phase, Phase::Connected | Phase::Idle));
        let bytes = peer.map(|peer| address::encode(peer, socket.is_ipv6)).or(is_netlink.then(|| netlink::address(0)));
        self.write_address(self.call.args[1], self.call.args[2], &bytes.ok_or(Errno(libc::ENOTCONN))?).and(SUCCESS)
    }
}

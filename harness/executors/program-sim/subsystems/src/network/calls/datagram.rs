//! Sending and receiving over UDP and netlink.

use std::net::SocketAddr;

use duress_supervisor::{Errno, Interrupt, Outcome, Wait};

use super::ancillary::{Sending, encode};
use super::memory::Message;
use super::{CallResult, SocketCall};
use crate::network::model::MAX_PACKET;
use crate::network::{address, netlink};

/// The kernel's `UDP_MAX_SEGMENTS`.
const MAX_SEGMENTS: usize = 128;

impl SocketCall<'_> {
    pub(super) fn send_datagrams(&mut self) -> CallResult {
        self.each_message(Self::send_datagram).map(|count| Outcome::Return(count as i64))
    }

    fn send_datagram(&mut self, message: &Message) -> CallResult<usize> {
        let length = message.length();
        if length > MAX_PACKET {
            return Err(Errno(libc::EMSGSIZE));
        }
        let payload = self.gather(message, 0, length)?;
        if let Some((protocol, port)) = self.netlink {
            return self.answer_netlink(protocol, port, &payload).map(|()| length);
        }
        let to = self.datagram_destination(message)?;
        let sending = self.sending(message)?;
        self.check_error()?;
        let has_more = self.has_flag(libc::MSG_MORE);
        let socket = self.socket()?;
        if socket.is_shut_for_writing() {
            return Err(Errno(libc::EPIPE));
        }
        let (_, pending) = socket.corked.get_or_insert((to, Vec::new()));
        pending.extend(payload);
        if pending.len() > MAX_PACKET || !has_more && !socket.options.is_on(libc::IPPROTO_UDP, libc::UDP_CORK) {
            self.uncork(&sending)?;
        }
        Ok(length)
    }

    fn datagram_destination(&mut self, message: &Message) -> CallResult<SocketAddr> {
        if let Some((to, _)) = self.socket()?.corked {
            return Ok(to);
        }
        if message.name == 0 || message.name_length as u32 == 0 {
            return self.socket()?.peer().ok_or(Errno(libc::EDESTADDRREQ));
        }
        let to = self.destination(&self.read_address(message.name, message.name_length)?)?;
        if to.port() == 0 { Err(Errno(libc::EINVAL)) } else { Ok(to) }
    }

    /// Sends the datagram that the socket has collected, if any.
    pub(super) fn uncork(&mut self, &Sending { source, header, segment }: &Sending) -> CallResult<()> {
        let Some((to, payload)) = self.socket()?.corked.take() else { return Ok(()) };
        if segment == 0 || payload.len() <= segment {
            return Ok(self.bridge.model.send_datagram(self.id, (source, to), header, payload)?);
        }
        if payload.len() > segment * MAX_SEGMENTS {
            return Err(Errno(libc::EINVAL));
        }
        let send = |part: &[u8]| self.bridge.model.send_datagram(self.id, (source, to), header, part.into());
        Ok(payload.chunks(segment).try_for_each(send)?)
    }

    fn answer_netlink(&mut self, protocol: i32, port: u32, requests: &[u8]) -> CallResult<()> {
        let host = self.call.host as usize;
        let replies = netlink::serve(requests, port, |kind, body, is_dump| match protocol {
            libc::NETLINK_ROUTE => netlink::route(&mut self.bridge.model, host, kind, body, is_dump),
            _ => netlink::diagnose(&self.bridge.rows(host), kind, body, is_dump),
        });
        Ok(replies.into_iter().try_for_each(|reply| self.bridge.model.queue_reply(self.id, reply))?)
    }

    pub(super) fn receive_datagrams(&mut self) -> CallResult {
        let count = match self.each_message(Self::receive_datagram) {
            Err(Errno(libc::EAGAIN)) if !self.has_flag(libc::MSG_ERRQUEUE) => {
                let is_over = self.socket()?.is_shut_for_reading() && !self.is_nonblocking();
                return if is_over { Ok(Outcome::Return(0)) } else { self.wait(libc::POLLIN, 0) };
            }
            result => result?,
        };
        // `recvmmsg` waits for a full batch, unless it has `MSG_WAITFORONE` or a timeout.
        if self.batch_size().is_some_and(|size| count < size)
            && !self.has_flag(libc::MSG_WAITFORONE | libc::MSG_ERRQUEUE)
            && self.call.args[4] == 0
            && self.socket()?.peek_datagram().is_none()
            && let Outcome::Park(wait) = self.wait(libc::POLLIN, count)?
        {
            return Ok(Outcome::Park(Wait { interrupt: Interrupt::Return(count as i64), ..wait }));
        }
        Ok(Outcome::Return(count as i64))
    }

    fn receive_datagram(&mut self, message: &Message) -> CallResult<usize> {
        let peeks = self.has_flag(libc::MSG_PEEK);
        let is_error = self.has_flag(libc::MSG_ERRQUEUE);
        if !is_error {
            self.check_error()?;
        }
        let socket = self.socket()?;
        let datagram = match (is_error, peeks) {
            (true, _) => socket.error_queue.pop_front(),
            (_, true) => socket.peek_datagram().cloned(),
            (_, false) => socket.pop_datagram(),
        };
        let datagram = datagram.ok_or(Errno(libc::EAGAIN))?;
        let is_ipv6 = socket.is_ipv6;
        if is_error && socket.error_queue.is_empty() {
            socket.error = None;
        }
        let sender = if self.netlink.is_some() { netlink::address(0) } else { address::encode(datagram.from, is_ipv6) };
        let (control, is_cut) = encode(self.received(&datagram, is_error)?, message.control);
        let length = datagram.payload.len();
        let flag = |condition, flag| if condition { flag } else { 0 };
        let flags = flag(length > message.length(), libc::MSG_TRUNC)
            | flag(is_cut, libc::MSG_CTRUNC)
            | flag(is_error, libc::MSG_ERRQUEUE);
        self.scatter(message, 0, &datagram.payload)?;
        self.finish_message(message, &sender, &control, flags)?;
        Ok(if self.has_flag(libc::MSG_TRUNC) { length } else { length.min(message.length()) })
    }
}

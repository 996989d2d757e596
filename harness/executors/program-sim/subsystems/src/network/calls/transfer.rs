//! Sending and receiving.

use std::os::fd::AsRawFd;

use duress_supervisor::{Interrupt, Outcome, Wait};
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};

use super::memory::{Message, encode_address};
use super::{CallError, CallResult, SUCCESS, SocketCall};
use crate::network::model::{MAX_DATAGRAM, Phase, Protocol, Socket};
use crate::network::netlink;

impl SocketCall<'_> {
    pub(super) fn send(&mut self) -> CallResult {
        let Socket { protocol, phase, .. } = *self.socket()?;
        match (protocol, phase) {
            _ if self.has_flag(libc::MSG_OOB) => Ok(self.cx.unsupported(self.call, "urgent data")),
            _ if self.has_flag(libc::MSG_FASTOPEN) => Err(Errno::EOPNOTSUPP.into()),
            // The next subsystem finishes the long write that it began.
            _ if self.call.progress > 0 => Ok(Outcome::Next),
            // Without a pending error, the kernel reports EPIPE and raises SIGPIPE.
            _ if self.has_ended() => match self.take_error()? {
                None | Some(Errno::EPIPE) => Ok(Outcome::Next),
                Some(error) => Err(error.into()),
            },
            (Protocol::Udp, _) => Ok(Outcome::Return(self.each_message(Self::send_datagram)? as i64)),
            (_, Phase::Connected) => self.send_stream(),
            (_, Phase::Connecting) => self.wait_for_transfer(libc::POLLOUT),
            _ => Err(self.take_error()?.unwrap_or(Errno::EPIPE).into()),
        }
    }

    /// Data that fits the send buffer bypasses the socket pair. Draining the pair after every write would wake each
    /// edge-triggered `EPOLLOUT` waiter, which TCP does not do.
    fn send_stream(&mut self) -> CallResult {
        let message = self.message(0)?;
        if self.batch_size().is_some() || message.length() >= self.bridge.direct_room(self.id)? {
            return Ok(Outcome::Next);
        }
        let bytes = self.gather(&message)?;
        self.bridge.model.write(self.id, &bytes);
        Ok(Outcome::Return(bytes.len() as i64))
    }

    fn send_datagram(&mut self, message: &Message) -> CallResult<usize> {
        if message.length() > MAX_DATAGRAM {
            return Err(Errno::EMSGSIZE.into());
        }
        let payload = self.gather(message)?;
        if self.is_netlink() {
            for reply in netlink::answer(&payload, self.bridge.model.wire.address(self.call.host as usize)) {
                self.bridge.model.queue_reply(self.id, reply)?;
            }
            self.bridge.update(self.id)?;
            return Ok(payload.len());
        }
        let has_address = message.name != 0 && message.name_length as u32 != 0;
        let to = has_address.then(|| self.read_address(message.name, message.name_length)).transpose()?;
        if to.is_some_and(|to| to.ip().is_multicast() || to.ip().octets()[3] == u8::MAX) {
            self.cx.unsupported(self.call, "IP multicast or broadcast");
        }
        let sent = self.bridge.model.send_datagram(self.id, to, payload);
        sent.inspect_err(|_| self.bridge.clear_tokens(self.id, &self.descriptor))?;
        Ok(message.length())
    }

    pub(super) fn receive(&mut self) -> CallResult {
        let Socket { protocol, phase, .. } = *self.socket()?;
        match (protocol, phase) {
            _ if self.has_flag(libc::MSG_ERRQUEUE) => Err(Errno::EAGAIN.into()),
            (Protocol::Udp, _) if self.has_ended() => SUCCESS,
            (Protocol::Udp, _) => self.receive_datagrams(),
            (_, Phase::Connected | Phase::Connecting) => Ok(Outcome::Next),
            (_, Phase::Idle | Phase::Listening) => Err(Errno::ENOTCONN.into()),
            (_, Phase::Failed) => {
                // Data that arrived before the failure is read first.
                let peeked = recv(self.descriptor.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT);
                if peeked == Ok(1) || self.call.progress > 0 {
                    return Ok(Outcome::Next);
                }
                match self.take_error()? {
                    None | Some(Errno::EPIPE) => SUCCESS,
                    Some(error) => Err(error.into()),
                }
            }
        }
    }

    fn receive_datagrams(&mut self) -> CallResult {
        let received = self.each_message(Self::receive_datagram);
        self.bridge.clear_tokens(self.id, &self.descriptor);
        let count = match received {
            Err(CallError(libc::EAGAIN)) => return self.wait_for_transfer(libc::POLLIN),
            result => result?,
        };
        // `recvmmsg` waits for a full batch, unless it has `MSG_WAITFORONE` or a timeout.
        if self.batch_size().is_some_and(|size| count < size)
            && !self.has_flag(libc::MSG_WAITFORONE)
            && self.call.args[4] == 0
            && !self.socket()?.has_arrivals()
            && let Ok(Outcome::Park(wait)) = self.wait_for_transfer(libc::POLLIN)
        {
            return Ok(Outcome::Park(Wait { progress: count, interrupt: Interrupt::Return(count as i64), ..wait }));
        }
        Ok(Outcome::Return(count as i64))
    }

    fn receive_datagram(&mut self, message: &Message) -> CallResult<usize> {
        let peeks = self.has_flag(libc::MSG_PEEK);
        let socket = self.socket()?;
        if let Some(error) = socket.error.take() {
            return Err(error.into());
        }
        let datagram = if peeks { socket.peek_datagram().cloned() } else { socket.pop_datagram() };
        let (from, payload) = datagram.ok_or(Errno::EAGAIN)?;
        let sender = if self.is_netlink() { netlink::address(0) } else { encode_address(from) };
        self.scatter(message, &sender, &payload)?;
        Ok(if self.has_flag(libc::MSG_TRUNC) { payload.len() } else { payload.len().min(message.length()) })
    }

    /// Transfers the call's messages. Returns the number of bytes, or for a batch the number of messages.
    fn each_message(&mut self, transfer: fn(&mut Self, &Message) -> CallResult<usize>) -> CallResult<u64> {
        let Some(size) = self.batch_size() else {
            let message = self.message(0)?;
            return Ok(transfer(self, &message)? as u64);
        };
        for index in self.call.progress..size {
            let result = self.message(index).and_then(|message| {
                let length = transfer(self, &message)?;
                self.write_batch_length(&message, length)
            });
            if let Err(error) = result {
                return if index == 0 { Err(error) } else { Ok(index) };
            }
        }
        Ok(size)
    }

    fn wait_for_transfer(&mut self, event: i16) -> CallResult {
        if self.has_flag(libc::MSG_DONTWAIT) { Err(Errno::EAGAIN.into()) } else { self.wait(event, Errno::EAGAIN) }
    }
}

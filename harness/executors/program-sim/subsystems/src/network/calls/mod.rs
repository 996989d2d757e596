//! The system calls on simulated sockets that the kernel has passed on. Calls on other descriptors go to the next
//! subsystem.

mod ancillary;
mod connections;
mod create;
mod datagram;
mod memory;
mod multicast;
mod options;
mod splice;
mod stream;

use duress_supervisor::{Call, Context, Errno, FileId, Outcome, Rule};

use crate::network::bridge::Bridge;
use crate::network::interfaces;
use crate::network::model::{Protocol, Socket, SocketId};
use crate::syscalls::wait_for_file;

type CallResult<T = Outcome> = Result<T, Errno>;

const SUCCESS: CallResult = Ok(Outcome::Return(0));
/// Above every system call number.
const MAX_CALL: i64 = 512;
const SIOCOUTQNSD: u32 = 0x894b;
/// The requests for the lengths of a socket's queues.
const QUEUE_REQUESTS: [u32; 3] = [libc::FIONREAD as u32, libc::TIOCOUTQ as u32, SIOCOUTQNSD];

/// A call on a simulated socket.
struct SocketCall<'a> {
    bridge: &'a mut Bridge,
    cx: &'a mut Context,
    call: &'a Call,
    file: FileId,
    id: SocketId,
    /// The protocol and the port of a netlink socket.
    netlink: Option<(i32, u32)>,
}

type Handler<'a> = fn(&mut SocketCall<'a>) -> CallResult;

/// The handler of a call whose first argument is a socket.
fn handler<'a>(number: i64) -> Option<Handler<'a>> {
    Some(match number {
        libc::SYS_bind => SocketCall::bind,
        libc::SYS_listen => SocketCall::listen,
        libc::SYS_accept | libc::SYS_accept4 => SocketCall::accept,
        libc::SYS_connect => SocketCall::connect,
        libc::SYS_shutdown => SocketCall::shutdown,
        libc::SYS_getsockname => SocketCall::local_address,
        libc::SYS_getpeername => SocketCall::peer_address,
        libc::SYS_getsockopt => SocketCall::get_option,
        libc::SYS_setsockopt => SocketCall::set_option,
        libc::SYS_read | libc::SYS_readv | libc::SYS_preadv2 => SocketCall::receive,
        libc::SYS_recvfrom | libc::SYS_recvmsg | libc::SYS_recvmmsg => SocketCall::receive,
        libc::SYS_write | libc::SYS_writev | libc::SYS_pwritev2 => SocketCall::send,
        libc::SYS_sendto | libc::SYS_sendmsg | libc::SYS_sendmmsg => SocketCall::send,
        libc::SYS_sendfile => SocketCall::send_file,
        libc::SYS_splice => SocketCall::splice_to_pipe,
        _ => return None,
    })
}

pub(crate) fn rules() -> Vec<Rule> {
    let stopped = (0..MAX_CALL).filter(|number| handler(*number).is_some()).chain([libc::SYS_socket]).map(Rule::Stop);
    let requests = QUEUE_REQUESTS.into_iter().chain(interfaces::REQUESTS.map(|request| request as u32));
    stopped.chain(requests.map(|request| Rule::StopIf(libc::SYS_ioctl, 1, request))).collect()
}

pub(crate) fn handle(bridge: &mut Bridge, cx: &mut Context, call: &Call) -> CallResult {
    let request = call.args[1] as u32;
    let (handler, index) = match (call.number, handler(call.number)) {
        (libc::SYS_socket, _) => return create::socket(bridge, cx, call),
        (libc::SYS_ioctl, _) if interfaces::REQUESTS.contains(&request.into()) => {
            return interfaces::ioctl(cx, call, bridge.model.wire.address(call.host as usize));
        }
        (libc::SYS_ioctl, _) if QUEUE_REQUESTS.contains(&request) => (SocketCall::queue_length as Handler<'_>, 0),
        (libc::SYS_splice, _) if cx.file(call, 2).is_ok_and(|file| bridge.entry(file).is_some()) => {
            (SocketCall::splice_from_pipe as Handler<'_>, 2)
        }
        (_, Some(handler)) => (handler, 0),
        _ => return Ok(Outcome::Next),
    };
    let Ok(file) = cx.file(call, index) else { return Ok(Outcome::Next) };
    let Some(&super::bridge::Entry { id, netlink, .. }) = bridge.entry(file) else { return Ok(Outcome::Next) };
    bridge.synchronize(cx)?;
    // The call may write to the stream or end it.
    bridge.take_output(cx, file, id);
    let mut call = SocketCall { bridge, cx, call, file, id, netlink };
    let outcome = handler(&mut call);
    call.synchronize().and(outcome)
}

impl SocketCall<'_> {
    fn socket(&mut self) -> CallResult<&mut Socket> {
        Ok(self.bridge.model.socket(self.id)?)
    }

    /// Lets the socket's changes take effect. Within a host, that includes the peer's reaction.
    fn synchronize(&mut self) -> CallResult<()> {
        self.bridge.model.changed.insert(self.id);
        self.bridge.synchronize(self.cx)
    }

    /// Whether a call that also works on files has no bytes to transfer. Linux then does not look at the socket.
    fn is_empty(&self) -> CallResult<bool> {
        Ok(duress_kernel::message_flags(self.call).is_none() && self.message(0)?.length() == 0)
    }

    fn send(&mut self) -> CallResult {
        if self.call.number != libc::SYS_write && self.is_empty()? {
            return SUCCESS;
        }
        match (self.socket()?.protocol, self.has_flag(libc::MSG_OOB)) {
            (Protocol::Udp, true) => Err(Errno(libc::EOPNOTSUPP)),
            (Protocol::Udp, false) => self.send_datagrams(),
            (Protocol::Tcp, true) => Err(self.cx.refuse(self.call, "urgent data", libc::EOPNOTSUPP)),
            (Protocol::Tcp, false) => self.each_stream_message(Self::send_stream),
        }
    }

    fn receive(&mut self) -> CallResult {
        if self.is_empty()? {
            return SUCCESS;
        }
        match self.socket()?.protocol {
            Protocol::Udp => self.receive_datagrams(),
            Protocol::Tcp => self.each_stream_message(Self::receive_stream),
        }
    }

    /// Fails with the pending error, which is reported once.
    fn check_error(&mut self) -> CallResult<()> {
        self.socket()?.error.take().map_or(Ok(()), |error| Err(error.into()))
    }

    /// Whether the call must not wait. A call that has begun to wait is not affected by a change of `O_NONBLOCK`.
    fn is_nonblocking(&self) -> bool {
        self.cx.kernel().file(self.file).is_nonblocking && self.call.woken.is_none()
            || self.has_flag(libc::MSG_DONTWAIT)
    }

    /// Parks a call that has transferred `done` bytes or messages until the socket has a new `event`. If the call must
    /// not wait or its timeout has passed, it returns `done` or fails with `EAGAIN`.
    fn wait(&mut self, event: i16, done: u64) -> CallResult {
        let option = if event == libc::POLLIN { libc::SO_RCVTIMEO } else { libc::SO_SNDTIMEO };
        let timeout = if self.is_nonblocking() { Some(0) } else { self.socket()?.options.timeout(option) };
        // The call's own effects must not end the wait before it begins.
        self.synchronize()?;
        wait_for_file(self.cx, self.call, (self.file, event), timeout, done)
    }
}

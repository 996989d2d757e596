//! The system calls on simulated sockets. Calls on other descriptors go to the next subsystem.

mod connections;
mod create;
mod memory;
mod options;
mod transfer;

use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::time::Duration;

use duress_supervisor::{Call, Context, Interrupt, Outcome, Rule, Wait};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::socket::{getsockopt, sockopt};

use crate::network::bridge::Bridge;
use crate::network::model::{Socket, SocketId, nanos};

/// The error number with which a call fails.
pub(crate) struct CallError(pub(crate) i32);

impl From<Errno> for CallError {
    fn from(error: Errno) -> CallError {
        CallError(error as i32)
    }
}

impl From<duress_supervisor::Errno> for CallError {
    fn from(error: duress_supervisor::Errno) -> CallError {
        CallError(error.0)
    }
}

type CallResult<T = Outcome> = Result<T, CallError>;

const SUCCESS: CallResult = Ok(Outcome::Return(0));
/// Above every system call number.
const MAX_CALL: i64 = 512;

/// A call whose first argument is a simulated socket.
struct SocketCall<'a> {
    bridge: &'a mut Bridge,
    cx: &'a mut Context,
    call: &'a Call,
    id: SocketId,
    /// The program's end of the socket pair.
    descriptor: Rc<OwnedFd>,
}

fn handler<'a>(number: i64) -> Option<fn(&mut SocketCall<'a>) -> CallResult> {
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
        libc::SYS_read | libc::SYS_readv | libc::SYS_recvfrom | libc::SYS_recvmsg | libc::SYS_recvmmsg => {
            SocketCall::receive
        }
        libc::SYS_write | libc::SYS_writev | libc::SYS_sendto | libc::SYS_sendmsg | libc::SYS_sendmmsg => {
            SocketCall::send
        }
        _ => return None,
    })
}

pub(crate) fn rules() -> Vec<Rule> {
    let on_sockets = (0..MAX_CALL).filter(|number| handler(*number).is_some());
    let stopped = on_sockets.chain([libc::SYS_socket, libc::SYS_open, libc::SYS_openat]).map(Rule::Stop);
    stopped.chain([Rule::StopIf(libc::SYS_ioctl, 1, libc::FIONREAD as u32)]).collect()
}

pub(crate) fn handle(bridge: &mut Bridge, cx: &mut Context, call: &Call) -> CallResult {
    let handler = match (call.number, handler(call.number)) {
        (_, Some(handler)) => handler,
        (libc::SYS_ioctl, _) if call.args[1] as u32 == libc::FIONREAD as u32 => SocketCall::readable_bytes,
        (libc::SYS_socket, _) => return create::socket(bridge, cx, call),
        (libc::SYS_open, _) => return create::listener_table(bridge, cx, call, call.args[0]),
        (libc::SYS_openat, _) => return create::listener_table(bridge, cx, call, call.args[1]),
        _ => return Ok(Outcome::Next),
    };
    let Ok(descriptor) = cx.borrow_argument(call, 0) else { return Ok(Outcome::Next) };
    let Some(id) = bridge.identify(&descriptor) else { return Ok(Outcome::Next) };
    // `close` does not stop a thread, so a port may have been released unnoticed.
    let needs_port = matches!(call.number, libc::SYS_bind | libc::SYS_listen | libc::SYS_connect);
    match needs_port || bridge.model.next_event().is_some_and(|at| at <= cx.now()) {
        true => bridge.synchronize(cx.now())?,
        false => bridge.model.advance(cx.now()),
    }
    handler(&mut SocketCall { bridge, cx, call, id, descriptor })
}

impl SocketCall<'_> {
    fn socket(&mut self) -> Result<&mut Socket, Errno> {
        self.bridge.socket(self.id)
    }

    fn has_ended(&mut self) -> bool {
        self.bridge.flags(self.id).is_none()
    }

    fn is_netlink(&mut self) -> bool {
        self.bridge.flags(self.id).is_some_and(|flags| flags.netlink)
    }

    fn is_blocking(&self) -> CallResult<bool> {
        Ok(fcntl(&self.descriptor, FcntlArg::F_GETFL)? & libc::O_NONBLOCK == 0)
    }

    /// Takes the pending error, and clears the Unix socket's own.
    fn take_error(&mut self) -> CallResult<Option<Errno>> {
        getsockopt(&self.descriptor, sockopt::SocketError)?;
        Ok(self.socket()?.error.take())
    }

    /// Parks the call until the socket has `event`. Fails with `error` if it is non-blocking or its timeout has passed.
    fn wait(&mut self, event: i16, error: Errno) -> CallResult {
        if !self.is_blocking()? {
            return Err(error.into());
        }
        let timeout = match event {
            libc::POLLIN => getsockopt(&self.descriptor, sockopt::ReceiveTimeout)?,
            _ => getsockopt(&self.descriptor, sockopt::SendTimeout)?,
        };
        let timeout = nanos(Duration::new(timeout.tv_sec() as u64, timeout.tv_usec() as u32 * 1000));
        let deadline = (timeout > 0).then(|| self.cx.deadline_after(self.call, timeout));
        if deadline.is_some_and(|deadline| deadline <= self.cx.now()) {
            return Err(error.into());
        }
        let interrupt = if deadline.is_some() { Interrupt::Fail } else { Interrupt::Restart };
        Ok(Outcome::Park(Wait {
            descriptors: vec![(self.descriptor.clone(), event)],
            deadline,
            interrupt,
            ..Wait::default()
        }))
    }
}

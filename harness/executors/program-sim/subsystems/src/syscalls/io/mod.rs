//! Calls on real files that can block, such as named pipes, Unix sockets and locks.
//!
//! The supervisor lets Linux run the unchanged call if it cannot block, which costs no further stop. Otherwise it parks
//! the thread until the file is ready. If readiness does not tell whether a call would block, the call is attempted in
//! non-blocking mode.

mod abstract_names;
pub(crate) mod descriptor;
mod fifo;
mod locks;
mod retry;
mod rules;
mod splice;
mod transfer;

use std::os::fd::AsFd;

use duress_kernel::Kind;
use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem};

use abstract_names::AbstractNames;
use fifo::Fifos;

/// Blocking I/O in virtual time. It must follow all other subsystems that handle calls on descriptors.
#[derive(Debug, Default)]
pub struct Io {
    fifos: Fifos,
    names: AbstractNames,
}

type Handler = fn(&mut Context, &Call) -> Result<Outcome, Errno>;

/// The handler of a call that waits for the file of its first argument.
fn transfer_handler(number: i64) -> Option<Handler> {
    Some(match number {
        libc::SYS_read | libc::SYS_readv | libc::SYS_preadv2 | libc::SYS_recvfrom | libc::SYS_recvmsg => {
            transfer::receive
        }
        libc::SYS_accept | libc::SYS_accept4 => transfer::receive,
        libc::SYS_write | libc::SYS_writev | libc::SYS_pwritev2 | libc::SYS_sendto | libc::SYS_sendmsg => {
            transfer::send
        }
        libc::SYS_connect | libc::SYS_sendmmsg => |cx, call| transfer::attempt(cx, call, libc::POLLOUT),
        libc::SYS_recvmmsg => |cx, call| transfer::attempt(cx, call, libc::POLLIN),
        libc::SYS_bind | libc::SYS_getsockname | libc::SYS_getpeername => |_, _| Ok(Outcome::Native),
        _ => return None,
    })
}

/// Runs a handler, and then the call if the handler leaves it to Linux.
fn to_completion(cx: &mut Context, call: &Call, handler: Handler) -> Result<Outcome, Errno> {
    handler(cx, call).map(|outcome| match outcome {
        Outcome::Native | Outcome::Next => Outcome::Return(cx.execute_call(call)),
        outcome => outcome,
    })
}

impl Io {
    fn transfer(&mut self, cx: &mut Context, call: &Call, handler: Handler) -> Result<Outcome, Errno> {
        let file = cx.file(call, 0)?;
        let (Kind::Foreign, Some(real)) = (cx.kernel().file(file).kind, cx.duplicate(file)) else {
            return match self.names.concern(cx, call) {
                true => self.names.translate(cx, call, |cx| Ok(Outcome::Return(cx.execute_call(call)))),
                false => Ok(Outcome::Native),
            };
        };
        if cx.resolve(call, call.args[0] as i32) != Ok(file) {
            // The descriptor was closed while the call was blocked.
            return cx.with_descriptor(call.tid, real.as_fd(), |cx, fd| {
                let [_, b, c, d, e, f] = call.args;
                let call = Call { args: [fd as u64, b, c, d, e, f], ..*call };
                self.names.translate(cx, &call, |cx| to_completion(cx, &call, handler))
            });
        }
        match self.names.concern(cx, call) {
            true => self.names.translate(cx, call, |cx| to_completion(cx, call, handler)),
            false => handler(cx, call),
        }
    }
}

impl Subsystem for Io {
    fn name(&self) -> &'static str {
        "io"
    }

    fn rules(&self) -> Vec<Rule> {
        rules::all()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        match call.number {
            libc::SYS_sendfile | libc::SYS_splice | libc::SYS_tee => splice::splice(cx, call),
            libc::SYS_vmsplice => splice::vmsplice(cx, call),
            libc::SYS_flock => Ok(locks::flock(cx, call)),
            libc::SYS_fcntl => Ok(locks::fcntl(cx, call)),
            libc::SYS_semop | libc::SYS_semtimedop => locks::semaphore(cx, call),
            libc::SYS_msgsnd | libc::SYS_msgrcv => Ok(locks::message_queue(cx, call)),
            libc::SYS_open | libc::SYS_openat => self.fifos.open(cx, call),
            // The subsystem for file metadata has run the call.
            libc::SYS_mknod | libc::SYS_mknodat => {
                self.fifos.enable();
                cx.kernel_mut().storage.inspects_opens = true;
                Ok(Outcome::Return(0))
            }
            number => transfer_handler(number).map_or(Ok(Outcome::Next), |handler| self.transfer(cx, call, handler)),
        }
    }

    fn interrupted(&mut self, _: &mut Context, call: &Call) {
        self.fifos.cancel(call);
    }

    fn exec(&mut self, _: &mut Context, pid: Pid) {
        self.fifos.cancel_all(pid);
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        self.fifos.cancel_all(pid);
    }
}

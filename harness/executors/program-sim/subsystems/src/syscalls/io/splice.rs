//! Copies between descriptors. These calls may transfer fewer bytes than requested, so they wait only for the first.

use duress_supervisor::{Call, Context, Errno, Outcome};
use libc::{POLLIN, POLLOUT};

use super::descriptor::{Descriptor, WOULD_BLOCK};

const NONBLOCK: u64 = libc::SPLICE_F_NONBLOCK as u64;

/// `sendfile`, `splice` and `tee`.
pub(super) fn splice(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let (source, sink, flags) = match call.number {
        libc::SYS_sendfile => (1, 0, 0),
        libc::SYS_splice => (0, 2, call.args[5]),
        _ => (0, 1, call.args[3]),
    };
    let source = Descriptor::argument(cx, call, source)?;
    let sink = Descriptor::argument(cx, call, sink)?;
    if source.is_external(cx) || sink.is_external(cx) {
        // The length would depend on a process outside the simulation. Callers fall back to `read` and `write`.
        return Err(Errno(libc::EINVAL));
    }
    let result = source.without_blocking(|| sink.without_blocking(|| cx.execute_call(call)));
    let (fd, events) = if source.is_ready(POLLIN) { (sink, POLLOUT) } else { (source, POLLIN) };
    if result != WOULD_BLOCK || flags & NONBLOCK != 0 || !fd.is_blocking() {
        return Ok(Outcome::Return(result));
    }
    fd.wait_after_attempt(cx, call, events, 0)
}

/// `vmsplice`, which ignores `O_NONBLOCK`.
pub(super) fn vmsplice(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let pipe = Descriptor::argument(cx, call, 0)?;
    let events = if pipe.is_write_only() { POLLOUT } else { POLLIN };
    let mut args = call.args;
    args[3] |= NONBLOCK;
    match cx.execute(call.tid, call.number, args) {
        WOULD_BLOCK if args != call.args => pipe.wait_after_attempt(cx, call, events, 0),
        result => Ok(Outcome::Return(result)),
    }
}

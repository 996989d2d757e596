//! Reads and writes in all their forms, and connections between Unix sockets.

use duress_kernel::message_flags;
use duress_supervisor::{Call, Context, Errno, Outcome};
use libc::{POLLIN, POLLOUT};
use nix::sys::socket::SockType;

use super::descriptor::{Descriptor, WOULD_BLOCK};

/// A writable pipe or socket accepts this many bytes without blocking, even with the smallest buffer.
const ALWAYS_FITS: u64 = 2048;
/// The kernel's `UIO_MAXIOV`.
const MAX_BUFFERS: u64 = 1024;

/// The address and the length of a buffer in the traced process.
type Buffer = (u64, u64);

/// The `read`, `recv` and `accept` families.
pub(super) fn receive(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let Some(fd) = blocking_descriptor(cx, call)? else {
        // The kernel slows a thread down that keeps failing with `EAGAIN`, so it must see the result.
        return Ok(Outcome::Return(cx.execute_call(call)));
    };
    let flags = message_flags(call).unwrap_or(0);
    // As in Linux, a Unix socket peeks at whatever has arrived.
    if flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL && fd.socket_type() == Some(SockType::Stream) {
        let buffers = buffers(cx, call)?;
        return in_pieces(cx, call, fd, POLLIN, &buffers);
    }
    if cx.events(call, fd.file) & POLLIN as u32 != 0 || fd.is_external(cx) {
        return Ok(Outcome::Native);
    }
    // Linux may refuse the call at once, as for a listener, a write-only file or a buffer that is too short.
    match fd.without_blocking(|| cx.execute_call(call)) {
        WOULD_BLOCK if flags & libc::MSG_ERRQUEUE == 0 => fd.wait(cx, call, POLLIN, 0),
        result => Ok(Outcome::Return(result)),
    }
}

/// The `write` and `send` families.
pub(super) fn send(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let Some(fd) = blocking_descriptor(cx, call)? else { return Ok(Outcome::Return(cx.execute_call(call))) };
    // A writer that waits gets the error of a peer that closes with unread data.
    if let Some(errno) = call.woken.get().and_then(|_| fd.take_error()) {
        return if call.progress > 0 { Ok(Outcome::Return(call.progress as i64)) } else { Err(errno) };
    }
    let buffers = buffers(cx, call)?;
    let has_destination = match call.number {
        libc::SYS_sendto => call.args[4] != 0,
        libc::SYS_sendmsg => cx.get::<u64>(call.tid, call.args[1])? != 0,
        _ => false,
    };
    // An eventfd takes eight bytes, and may block although it is writable.
    let fits = !has_destination && fd.is_ready(POLLOUT) && length(&buffers) <= ALWAYS_FITS && length(&buffers) != 8;
    if call.progress == 0 && (fits || fd.is_external(cx)) {
        return Ok(Outcome::Native);
    }
    in_pieces(cx, call, fd, POLLOUT, &buffers)
}

/// `connect`, `sendmmsg` and `recvmmsg`. The latter two return as soon as they have transferred one message.
pub(super) fn attempt(cx: &mut Context, call: &Call, events: i16) -> Result<Outcome, Errno> {
    let mut args = call.args;
    if call.number == libc::SYS_recvmmsg {
        // The timeout only applies between messages, and the kernel would update it from the real clock.
        args[4] = 0;
    }
    let Some(fd) = blocking_descriptor(cx, call)? else {
        return Ok(Outcome::Return(cx.execute(call.tid, call.number, args)));
    };
    match fd.without_blocking(|| cx.execute(call.tid, call.number, args)) {
        WOULD_BLOCK => fd.wait_after_attempt(cx, call, events, 0),
        result => Ok(Outcome::Return(result)),
    }
}

/// Borrows the descriptor of a call, unless its flags or those of the call rule out blocking.
fn blocking_descriptor(cx: &mut Context, call: &Call) -> Result<Option<Descriptor>, Errno> {
    let never_blocks = match call.number {
        // Only files accept an offset.
        libc::SYS_preadv2 | libc::SYS_pwritev2 => {
            call.args[3] != u64::MAX || call.args[5] as i32 & libc::RWF_NOWAIT != 0
        }
        _ => message_flags(call).is_some_and(|flags| flags & libc::MSG_DONTWAIT != 0),
    };
    if never_blocks {
        return Ok(None);
    }
    Ok(Some(Descriptor::argument(cx, call, 0)?).filter(|fd| fd.is_blocking() || call.woken.is_some()))
}

/// Transfers as much as possible, and parks the call until all buffers are done.
fn in_pieces(cx: &mut Context, call: &Call, fd: Descriptor, events: i16, buffers: &[Buffer]) -> Result<Outcome, Errno> {
    let flags = message_flags(call);
    let number = match (events, flags) {
        (POLLIN, _) => libc::SYS_recvfrom,
        (_, Some(_)) => libc::SYS_sendto,
        (_, None) => libc::SYS_write,
    };
    let mut done = call.progress;
    loop {
        let result = match (done, remainder(buffers, done)) {
            // The address and the control messages belong to the first piece.
            (0, _) => fd.without_blocking(|| cx.execute_call(call)),
            (_, Some((address, length))) => {
                let args = [call.args[0], address, length, flags.unwrap_or(0) as u64, 0, 0];
                fd.without_blocking(|| cx.execute(call.tid, number, args))
            }
            (_, None) => 0,
        };
        match result {
            WOULD_BLOCK => return fd.wait_after_attempt(cx, call, events, done),
            ..=0 => return Ok(Outcome::Return(if done > 0 { done as i64 } else { result })),
            1.. => done += result as u64,
        }
        if done < length(buffers) && !fd.is_ready(events) {
            return fd.wait(cx, call, events, done);
        }
    }
}

/// The unfinished part of the first unfinished buffer.
fn remainder(buffers: &[Buffer], mut done: u64) -> Option<Buffer> {
    for &(address, length) in buffers {
        if done < length {
            return Some((address.wrapping_add(done), length - done));
        }
        done -= length;
    }
    None
}

fn length(buffers: &[Buffer]) -> u64 {
    buffers.iter().fold(0, |sum, (_, length)| sum.saturating_add(*length))
}

fn buffers(cx: &Context, call: &Call) -> Result<Vec<Buffer>, Errno> {
    let (vector, count, too_many) = match call.number {
        libc::SYS_read | libc::SYS_write | libc::SYS_recvfrom | libc::SYS_sendto => {
            return Ok(vec![(call.args[1], call.args[2])]);
        }
        libc::SYS_recvmsg | libc::SYS_sendmsg => {
            let [_name, _name_length, vector, count] = cx.get::<[u64; 4]>(call.tid, call.args[1])?;
            (vector, count, libc::EMSGSIZE)
        }
        _ => (call.args[1], u64::from(call.args[2] as u32), libc::EINVAL),
    };
    if count > MAX_BUFFERS {
        return Err(Errno(too_many));
    }
    let bytes = cx.read_vec(call.tid, vector, count as usize * size_of::<libc::iovec>())?;
    let (entries, _) = bytes.as_chunks::<8>().0.as_chunks();
    Ok(entries.iter().map(|&[address, length]| (u64::from_ne_bytes(address), u64::from_ne_bytes(length))).collect())
}

//! File locks, and System V semaphores and message queues. A blocked call is retried in its non-blocking form, so
//! the kernel sees no waiters and never reports `EDEADLK`.

use duress_supervisor::{Call, Context, Errno, Interrupt, Outcome, Wait};

use super::descriptor::WOULD_BLOCK;
use super::retry;

/// The kernel's default `SEMOPM`.
const MAX_OPERATIONS: usize = 500;

pub(super) fn flock(cx: &mut Context, call: &Call) -> Outcome {
    attempt(cx, call, (1, call.args[1] | libc::LOCK_NB as u64), Interrupt::Restart)
}

pub(super) fn fcntl(cx: &mut Context, call: &Call) -> Outcome {
    let command = match call.args[1] as i32 {
        libc::F_SETLKW => libc::F_SETLK,
        libc::F_OFD_SETLKW => libc::F_OFD_SETLK,
        _ => return Outcome::Next,
    };
    attempt(cx, call, (1, command as u64), Interrupt::Restart)
}

/// `msgsnd` and `msgrcv`.
pub(super) fn message_queue(cx: &mut Context, call: &Call) -> Outcome {
    let flags = if call.number == libc::SYS_msgsnd { 3 } else { 4 };
    attempt(cx, call, (flags, call.args[flags] | libc::IPC_NOWAIT as u64), Interrupt::Fail)
}

/// Runs a call with one argument replaced by the value that makes it non-blocking.
fn attempt(cx: &mut Context, call: &Call, (index, value): (usize, u64), interrupt: Interrupt) -> Outcome {
    const NO_MESSAGE: i64 = -(libc::ENOMSG as i64);
    let mut args = call.args;
    args[index] = value;
    if args == call.args {
        return Outcome::Native;
    }
    match cx.execute(call.tid, call.number, args) {
        WOULD_BLOCK | NO_MESSAGE => retry::later(cx, call, Wait { interrupt, ..Wait::default() }),
        result => Outcome::Return(removed_while_waiting(call, result)),
    }
}

/// `semop` and `semtimedop`.
pub(super) fn semaphore(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    const NOWAIT: i16 = libc::IPC_NOWAIT as i16;
    let [set, address, count, timeout, ..] = call.args;
    let count = count as u32 as usize;
    if count > MAX_OPERATIONS {
        return Err(Errno(libc::E2BIG));
    }
    let deadline = match (call.number, timeout) {
        (libc::SYS_semtimedop, 1..) => Some(cx.deadline_after(call, cx.read_timespec(call.tid, timeout)?)),
        _ => None,
    };
    let mut operations = cx.read_vec(call.tid, address, count * size_of::<libc::sembuf>())?;
    let mut can_wait = false;
    let mut can_fail = false;
    for [_index, change, flags] in operations.as_chunks_mut::<2>().0.as_chunks_mut().0 {
        let is_conditional = i16::from_ne_bytes(*change) <= 0;
        let old_flags = i16::from_ne_bytes(*flags);
        can_wait |= is_conditional && old_flags & NOWAIT == 0;
        can_fail |= is_conditional && old_flags & NOWAIT != 0;
        *flags = (old_flags | NOWAIT).to_ne_bytes();
    }
    if !can_wait {
        return Ok(Outcome::Native);
    }
    let copy = cx.scratch(call.tid, operations.len());
    cx.write(call.tid, copy, &operations)?;
    Ok(match cx.execute(call.tid, libc::SYS_semop, [set, copy, count as u64, 0, 0, 0]) {
        WOULD_BLOCK if can_fail => cx.unsupported(call, "only some of its operations have IPC_NOWAIT"),
        WOULD_BLOCK if deadline.is_none_or(|deadline| cx.now() < deadline) => {
            retry::later(cx, call, Wait { deadline: deadline.into(), interrupt: Interrupt::Fail, ..Wait::default() })
        }
        result => Outcome::Return(removed_while_waiting(call, result)),
    })
}

/// Turns the `EINVAL` of a retry into `EIDRM`: the identifier was valid when the call began.
fn removed_while_waiting(call: &Call, result: i64) -> i64 {
    if call.woken.is_some() && result == -i64::from(libc::EINVAL) { -i64::from(libc::EIDRM) } else { result }
}

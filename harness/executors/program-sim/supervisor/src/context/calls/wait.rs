//! Waiting for children. The kernel runs the call without blocking, and again whenever a child has changed.

use crate::context::inject::result;
use crate::{Call, Context, Errno, Outcome, Pid, Wait, procfs, sys};

/// The `wait` status of a continued child.
const CONTINUED: i32 = 0xffff;

pub(super) fn wait4(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let [selector, status, options, usage, ..] = call.args;
    let args = [selector, status, options | libc::WNOHANG as u64, 0, 0, 0];
    let mut child = result(cx.execute(call.tid, call.number, args))?;
    if child == 0 {
        let selector = cx.outer_selector(call.tid, selector as Pid)?;
        let Some((pid, signal)) = job_change(cx, call, selector, options as i32) else {
            return Ok(no_change(options));
        };
        if status != 0 {
            cx.put(call.tid, status, &if signal == libc::SIGCONT { CONTINUED } else { libc::W_STOPCODE(signal) })?;
        }
        child = cx.local_id(call.tid, pid).into();
    } else if let Some(replacement) = reaped(cx, call, child as Pid)
        && status != 0
    {
        cx.put(call.tid, status, &replacement)?;
    }
    clear_usage(cx, call, usage)?;
    Ok(Outcome::Return(child))
}

pub(super) fn waitid(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let [kind, id, info, options, usage, _] = call.args;
    let info = if info == 0 { cx.scratch(call.tid, size_of::<libc::siginfo_t>()) } else { info };
    result(cx.execute(call.tid, call.number, [kind, id, info, options | libc::WNOHANG as u64, 0, 0]))?;
    let [reported, .., child] = cx.get::<[i32; 5]>(call.tid, info)?;
    if reported != libc::SIGCHLD {
        let selector = match kind as libc::idtype_t {
            libc::P_ALL => -1,
            libc::P_PID => cx.outer_selector(call.tid, id as Pid)?,
            libc::P_PGID => -cx.outer_selector(call.tid, id as Pid)?,
            _ => procfs::pidfd_target(call.tid, id as i32).ok_or(Errno(libc::EBADF))?,
        };
        let Some((pid, signal)) = job_change(cx, call, selector, options as i32) else {
            return Ok(no_change(options));
        };
        let code = if signal == libc::SIGCONT { libc::CLD_CONTINUED } else { libc::CLD_STOPPED };
        cx.put(call.tid, info, &[libc::SIGCHLD, 0, code, 0, cx.local_id(call.tid, pid), 0, signal])?;
    } else if let Some(status) = reaped(cx, call, child) {
        let (code, value) = match libc::WIFEXITED(status) {
            true => (libc::CLD_EXITED, libc::WEXITSTATUS(status)),
            false => (libc::CLD_KILLED, libc::WTERMSIG(status)),
        };
        cx.put(call.tid, info, &[libc::SIGCHLD, 0, code, 0, child, 0, value])?;
    }
    clear_usage(cx, call, usage)?;
    Ok(Outcome::Return(0))
}

/// Notes that Linux has reported the exit of a child. Returns the child's status if it differs from the reported one.
fn reaped(cx: &mut Context, call: &Call, child: Pid) -> Option<i32> {
    cx.remove_empty_namespaces();
    cx.init_status(cx.outer_id(call.tid, child)?)
}

fn no_change(options: u64) -> Outcome {
    if options as i32 & libc::WNOHANG != 0 { Outcome::Return(0) } else { Outcome::Park(Wait::default()) }
}

fn clear_usage(cx: &Context, call: &Call, address: u64) -> Result<(), Errno> {
    // The kernel's `rusage` has 18 words; musl's is larger.
    if address == 0 { Ok(()) } else { cx.put(call.tid, address, &[0u64; 18]) }
}

/// Whether the first argument of `kill` or `wait4` selects process `pid`.
pub(super) fn selects(selector: Pid, caller: Pid, pid: Pid) -> bool {
    match selector {
        -1 => true,
        0 => sys::process_group(pid) == sys::process_group(caller),
        1.. => pid == selector,
        _ => -sys::process_group(pid) == selector,
    }
}

/// Takes a child's stop signal or `SIGCONT`. The kernel knows nothing of simulated stops.
fn job_change(cx: &mut Context, call: &Call, selector: Pid, options: i32) -> Option<(Pid, i32)> {
    cx.processes.iter_mut().find_map(|(&pid, child)| {
        let signal = child.job_change?;
        let option = if signal == libc::SIGCONT { libc::WCONTINUED } else { libc::WSTOPPED };
        if child.parent != call.pid || options & option == 0 || !selects(selector, call.pid, pid) {
            return None;
        }
        if options & libc::WNOWAIT == 0 {
            child.job_change = None;
        }
        Some((pid, signal))
    })
}

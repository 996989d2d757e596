//! Calls that send signals or wait for them.

use super::wait::selects;
use crate::context::inject::result;
use crate::context::signals::{SignalSets, kernel_signal, without_cpu_times};
use crate::{Call, Context, Errno, Interrupt, Outcome, Pid, Wait, procfs};

/// Handles a call whose argument at `position` is a signal, and whose previous argument names the receiver.
pub(super) fn send(cx: &mut Context, call: &Call, position: usize) -> Result<Outcome, Errno> {
    let receiver = call.args[position - 1] as Pid;
    let signal = call.args[position] as i32;
    if !(1..=64).contains(&signal) {
        return Ok(Outcome::Native);
    }
    if call.number == libc::SYS_kill && receiver == -1 {
        broadcast(cx, call, signal);
        return Ok(Outcome::Return(0));
    }
    let receiver = match call.number {
        libc::SYS_pidfd_send_signal => receiver,
        _ => cx.outer_selector(call.tid, receiver)?,
    };
    let (processes, thread) = match call.number {
        libc::SYS_kill if receiver <= 0 => (cx.select_processes(|pid, _| selects(receiver, call.pid, pid)), None),
        libc::SYS_kill | libc::SYS_rt_sigqueueinfo => (Vec::from_iter(cx.pid(receiver)), None),
        libc::SYS_pidfd_send_signal => (Vec::from_iter(procfs::pidfd_target(call.tid, receiver)), None),
        _ => (Vec::from_iter(cx.pid(receiver)), Some(receiver)),
    };
    match thread.filter(|_| !processes.is_empty()) {
        Some(tid) => cx.stop_thread(tid)?,
        None => processes.iter().for_each(|pid| cx.stop_threads(*pid)),
    }
    let mut args = call.args;
    args[position] = kernel_signal(signal) as u64;
    result(cx.execute(call.tid, call.number, args))?;
    let own_init = cx.init_of(call.pid);
    for pid in processes {
        // Only a process outside a container can kill or stop its PID 1.
        if own_init != Some(pid) || !matches!(signal, libc::SIGKILL | libc::SIGSTOP) {
            cx.apply_signal(pid, thread, signal);
        }
    }
    Ok(Outcome::Return(0))
}

/// `kill(-1, signal)`, which must not leave the caller's container or host.
fn broadcast(cx: &mut Context, call: &Call, signal: i32) {
    let init = cx.init_of(call.pid);
    let spared = [call.pid, init.unwrap_or(cx.controller)];
    for pid in cx.processes() {
        if cx.host(pid) == call.host && cx.init_of(pid) == init && !spared.contains(&pid) {
            cx.signal(pid, signal);
        }
    }
}

fn read_set(cx: &Context, call: &Call, address: u64, size: u64) -> Result<u64, Errno> {
    if size == 8 { cx.get(call.tid, address) } else { Err(Errno(libc::EINVAL)) }
}

pub(super) fn suspend(cx: &Context, call: &Call) -> Result<Outcome, Errno> {
    let mut wait = Wait { interrupt: Interrupt::Fail, ..Wait::default() };
    if call.number == libc::SYS_rt_sigsuspend {
        read_set(cx, call, call.args[0], call.args[1])?;
        wait.mask = call.args[0];
    }
    Ok(Outcome::Park(wait))
}

pub(super) fn timed_wait(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let [set, info, timeout, size, ..] = call.args;
    if read_set(cx, call, set, size)? & SignalSets::of(call.tid).pending != 0 {
        let signal = result(cx.execute_call(call))?;
        if info != 0 {
            cx.put(call.tid, info, &without_cpu_times(cx.get(call.tid, info)?))?;
        }
        return Ok(Outcome::Return(signal));
    }
    let deadline =
        if timeout == 0 { None } else { Some(cx.deadline_after(call, cx.read_timespec(call.tid, timeout)?)) };
    if deadline.is_some_and(|deadline| deadline <= cx.now()) {
        return Err(Errno(libc::EAGAIN));
    }
    Ok(Outcome::Park(Wait { deadline: deadline.into(), interrupt: Interrupt::Fail, ..Wait::default() }))
}

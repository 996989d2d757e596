//! Calls that send signals or wait for them.

use super::wait::selects;
use crate::context::inject::result;
use crate::context::signals::{SignalSets, kernel_signal, without_cpu_times};
use crate::{Call, Context, Errno, Interrupt, Outcome, Pid, Wait, procfs};

/// Handles a call whose argument at `position` is a signal, and whose previous argument names the receiver.
pub(super) fn send(cx: &mut Context, call: &Call, position: usize) -> Result<Outcome, Errno> {
    let (receiver, signal) = (call.args[position - 1] as Pid, call.args[position] as i32);
    if !(1..=64).contains(&signal) {
        return Ok(Outcome::Native);
    }
    if call.number == libc::SYS_kill && receiver == -1 {
        // All hosts share one PID namespace, but a broadcast must not leave its host.
        for pid in cx.select_processes(|pid, _| cx.host(pid) == call.host && pid != call.pid && pid != cx.controller) {
            cx.signal(pid, signal);
        }
        return Ok(Outcome::Return(0));
    }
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
    for pid in processes {
        cx.apply_signal(pid, thread, signal);
    }
    Ok(Outcome::Return(0))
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

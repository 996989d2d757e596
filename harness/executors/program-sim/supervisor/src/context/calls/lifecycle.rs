//! Calls that create, replace and end threads. Each runs to completion before any other thread continues.

use crate::context::Event;
use crate::context::inject::result;
use crate::context::process::Process;
use crate::context::thread::{State, Thread};
use crate::sys::{self, Resume, Status};
use crate::{Call, Context, Errno, Outcome};

/// The code segment selector of 64-bit programs.
const LONG_MODE: u64 = 0x33;

pub(super) fn clone(cx: &mut Context, call: &Call, flags: i32) -> Result<Outcome, Errno> {
    let has = |flag| flags & flag != 0;
    if has(libc::CLONE_NEWPID | libc::CLONE_UNTRACED)
        || has(libc::CLONE_THREAD) && (has(libc::CLONE_VFORK) || !has(libc::CLONE_FILES))
    {
        return Ok(cx.unsupported(call, &format!("flags {flags:#x}")));
    }
    cx.begin_call(call.tid, call.number, call.args)?;
    let child = match cx.wait_in_kernel(call.tid, call.tid)?.1 {
        Status::Cloned => sys::event_thread(call.tid)?,
        Status::Syscall => return Ok(Outcome::Return(sys::registers(call.tid).rax as i64)),
        _ => return Err(cx.lost(call.tid)),
    };
    if cx.wait_in_kernel(child, child)?.1 != Status::Interrupted {
        return Err(cx.lost(child));
    }

    let mut thread = if has(libc::CLONE_THREAD) {
        cx.process_mut(call.pid)?.threads.push(child);
        Thread::new(child, call.pid, call.host)
    } else {
        let caller = cx.process(call.pid)?;
        let family = if call.pid == cx.controller { child } else { caller.family };
        let parent = if has(libc::CLONE_PARENT) { caller.parent } else { call.pid };
        let inherited = (caller.fault_action, caller.aliases.clone());
        let mut process = Process::new(child, parent, call.tid, family)
            .map_err(|errno| cx.abort_thread(child, &format!("cannot be traced: {errno}")))?;
        (process.fault_action, process.aliases) = inherited;
        process.vforked = has(libc::CLONE_VFORK);
        cx.processes.insert(child, process);
        cx.events.push_back(Event::Fork { parent: call.pid, child });
        Thread::new(child, child, cx.thread(call.tid)?.child_host.unwrap_or(call.host))
    };
    thread.signalled = cx.thread(call.tid)?.signalled;
    if has(libc::CLONE_CHILD_CLEARTID) {
        thread.clear_tid = call.args[3];
    }
    cx.threads.insert(child, thread);
    cx.enqueue(child);

    if has(libc::CLONE_VFORK) {
        cx.set_state(call.tid, State::Vforking);
    } else {
        cx.finish_call(call.tid)?;
    }
    Ok(Outcome::Return(child.into()))
}

pub(crate) fn exec(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let &Call { tid, pid, .. } = call;
    cx.begin_call(tid, call.number, call.args)?;
    // The call ends all other threads and waits until they are reaped. The caller then takes over the process's ID.
    loop {
        match cx.wait_in_kernel(-1, tid)? {
            (_, Status::Executed) => break,
            (_, Status::Syscall) => return result(sys::registers(tid).rax as i64).map(Outcome::Return),
            (other, Status::Dead(_)) if other != tid && cx.pid(other).is_none_or(|owner| owner == pid) => {}
            (other, _) => return Err(cx.lost(other)),
        }
    }
    cx.finish_call(pid)?;
    for other in cx.threads(pid).into_iter().filter(|&other| other != pid) {
        cx.forget_thread(other);
    }
    let process = cx.process_mut(pid)?;
    process.aliases.clear();
    // An ignored signal stays ignored.
    process.fault_action = [u64::from(process.fault_action[0] == libc::SIG_IGN as u64), 0, 0, 0];
    cx.set_state(pid, State::Running);
    let thread = cx.thread_mut(pid)?;
    *thread = Thread { cpu_time: thread.cpu_time, signalled: true, ..*Thread::new(pid, pid, call.host) };
    if thread.registers.cs != LONG_MODE {
        return Ok(cx.unsupported(call, "32-bit program"));
    }
    cx.enqueue(pid);
    cx.end_vfork(pid);
    cx.events.push_back(Event::Exec(pid));
    Ok(Outcome::Return(0))
}

pub(super) fn exit_thread(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let alive = cx.threads.values().filter(|thread| thread.pid == call.pid && !matches!(thread.state, State::Exited));
    if alive.count() == 1 {
        return exit_process(cx, call);
    }
    let clear_tid = cx.thread(call.tid)?.clear_tid;
    if call.tid == call.pid {
        cx.set_state(call.tid, State::Exited);
        // The kernel ignores a bad address too.
        let _ = cx.put(call.tid, clear_tid, &0u32);
    } else {
        cx.move_to_entry(call.tid)?;
        cx.thread_mut(call.tid)?.resume(Resume::Continue);
        cx.reap_thread(call.tid);
        cx.forget_thread(call.tid);
    }
    cx.wake_joiner(call.pid, clear_tid);
    cx.recheck_shared_futexes();
    Ok(Outcome::Return(0))
}

pub(super) fn exit_process(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    cx.begin_call(call.tid, libc::SYS_exit_group, call.args)?;
    cx.reap(call.pid);
    Ok(Outcome::Return(0))
}

pub(super) fn prctl(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    match (call.args[0] as i32, call.args[1]) {
        // The kernel's own signal would kill the child concurrently with its parent.
        (libc::PR_SET_PDEATHSIG, signal @ 0..=64) => cx.process_mut(call.pid)?.parent_death_signal = signal as i32,
        (libc::PR_GET_PDEATHSIG, address) => cx.put(call.tid, address, &cx.process(call.pid)?.parent_death_signal)?,
        // The supervisor must keep its access to the process's memory.
        (libc::PR_SET_DUMPABLE, 0) => {}
        // A second filter could reject injected calls.
        (libc::PR_SET_SECCOMP, _) => return Err(Errno(libc::EINVAL)),
        _ => return Ok(Outcome::Next),
    }
    Ok(Outcome::Return(0))
}

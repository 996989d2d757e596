//! Calls that create, replace and end threads. Each runs to completion before any other thread continues.

use std::cell::RefCell;
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;

use duress_kernel::{FutexKey, State};

use crate::context::Event;
use crate::context::inject::result;
use crate::context::process::Process;
use crate::sys::{self, Resume, Status};
use crate::{Call, Context, Errno, Nanos, Outcome, Pid, Tid};

/// The virtual time that the calibration loops of a program may take.
const CALIBRATION_BUDGET: Nanos = 20_000_000;
/// The code segment selector of 64-bit programs.
const LONG_MODE: u64 = 0x33;

pub(super) fn clone(cx: &mut Context, call: &Call, flags: i32) -> Result<Outcome, Errno> {
    let has = |flag| flags & flag != 0;
    if has(libc::CLONE_NEWPID | libc::CLONE_UNTRACED)
        || has(libc::CLONE_THREAD) && (has(libc::CLONE_VFORK) || !has(libc::CLONE_FILES))
    {
        return Ok(cx.unsupported(call, &format!("flags {flags:#x}")));
    }
    if cx.has_entered_ended_namespace(call.tid) {
        return Err(Errno(libc::ENOMEM));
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

    if has(libc::CLONE_THREAD) {
        cx.process_mut(call.pid)?.threads.push(child);
    } else {
        add_child(cx, call, child, flags)
            .map_err(|errno| cx.abort_thread(child, &format!("cannot be traced: {errno}")))?;
    }
    let signalled = cx.kernel.thread(call.thread).signalled;
    cx.add_thread(child, if has(libc::CLONE_THREAD) { call.pid } else { child }, signalled)?;
    if has(libc::CLONE_THREAD) {
        cx.thread_mut(child)?.acts_for = cx.thread(call.tid)?.acts_for;
    }
    if has(libc::CLONE_CHILD_CLEARTID) {
        cx.thread_mut(child)?.clear_tid = call.args[3];
    }

    if has(libc::CLONE_THREAD) && !cx.is_harness(call.pid) {
        cx.events.push_back(Event::Thread(call.pid));
    }

    if has(libc::CLONE_VFORK) {
        cx.set_state(call.tid, State::Vforking);
    } else {
        cx.finish_call(call.tid)?;
    }
    Ok(Outcome::Return(cx.local_id(call.tid, child).into()))
}

fn add_child(cx: &mut Context, call: &Call, child: Pid, flags: i32) -> Result<(), Errno> {
    let has = |flag| flags & flag != 0;
    let host = cx.acting_host(call.tid);
    let parent_id = cx.process(call.pid)?.id;
    let id = cx.kernel.create_process(child, host, Some(parent_id), has(libc::CLONE_FILES))?;
    let caller = cx.process(call.pid)?;
    let family = if call.pid == cx.controller { child } else { caller.family };
    let parent = if has(libc::CLONE_PARENT) { caller.parent } else { call.pid };
    let patches = match has(libc::CLONE_VM) {
        true => caller.patches.clone(),
        false => Rc::new(RefCell::new(caller.patches.borrow().clone())),
    };
    let mut process = Process::new(id, child, parent, call.tid, family)?;
    (process.fault_action, process.aliases) = (caller.fault_action, caller.aliases.clone());
    (process.patches, process.is_harness, process.vforked) = (patches, caller.is_harness, has(libc::CLONE_VFORK));
    process.init = cx.assign_namespace(parent, child);
    cx.kernel.process_mut(id).is_nested = process.init.is_some();
    cx.processes.insert(child, process);
    cx.events.push_back(Event::Fork { parent: call.pid, child });
    Ok(())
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
    let signalled = cx.kernel.thread(call.thread).signalled;
    for other in cx.threads(pid).into_iter().filter(|&other| other != pid) {
        cx.forget_thread(other);
    }
    replace_program(cx, pid, signalled)
        .map_err(|errno| cx.abort_thread(pid, &format!("cannot be simulated: {errno}")))?;
    if cx.registers(pid).cs != LONG_MODE {
        return Ok(cx.unsupported(call, "32-bit program"));
    }
    cx.attach_shim(pid)
        .map_err(|errno| cx.abort_thread(pid, &format!("cannot map the simulator's memory: {errno}")))?;
    let id = cx.process_mut(pid)?.id;
    let sp = cx.registers(pid).rsp;
    cx.kernel.process_mut(id).first_sp = sp;
    cx.end_vfork(pid);
    cx.events.push_back(Event::Exec(pid));
    Ok(Outcome::Return(0))
}

/// Forgets everything about a process that does not survive `execve`. It has one thread.
fn replace_program(cx: &mut Context, pid: Tid, signalled: bool) -> Result<(), Errno> {
    let executable = std::fs::metadata(format!("/proc/{pid}/exe")).ok().map(|file| (file.dev(), file.ino()));
    let is_harness = cx.harness.get_or_insert(executable.unwrap_or_default()) == &executable.unwrap_or_default();
    let old = cx.thread(pid)?.id;
    let process = cx.process_mut(pid)?;
    process.aliases.clear();
    (process.patches, process.is_harness) = (Rc::default(), is_harness);
    // An ignored signal stays ignored.
    process.fault_action = [u64::from(process.fault_action[0] == libc::SIG_IGN as u64), 0, 0, 0];
    let id = process.id;
    cx.kernel.process_mut(id).calibration_budget = if is_harness { 0 } else { CALIBRATION_BUDGET };
    let cpu_time = cx.kernel.thread(old).cpu_time;
    cx.kernel.remove_thread(old);
    let new = cx.add_thread(pid, pid, signalled)?;
    cx.kernel.thread_mut(new).cpu_time = cpu_time;
    cx.drop_closed_descriptors(pid, true)
}

/// `unshare` with `CLONE_FILES`. The threads of a process must share one table.
pub(super) fn unshare_descriptors(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    if cx.threads(call.pid).len() > 1 {
        return Ok(cx.unsupported(call, "CLONE_FILES in a process with several threads"));
    }
    result(cx.execute_call(call))?;
    cx.drop_closed_descriptors(call.pid, true).map(|()| Outcome::Return(0))
}

/// `unshare` with `CLONE_NEWPID`, by which the harness creates a container.
pub(super) fn unshare_pids(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let process = cx.process(call.pid)?;
    if process.is_harness && process.init.is_none() {
        return Ok(Outcome::Native);
    }
    Ok(cx.unsupported(call, "CLONE_NEWPID"))
}

pub(super) fn exit_thread(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let is_alive = |tid: &Tid| cx.scheduled(*tid).is_some_and(|thread| !matches!(thread.state(), State::Exited));
    if cx.threads(call.pid).into_iter().filter(is_alive).count() == 1 {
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
    cx.kernel.wake_futex(FutexKey::Private { pid: call.pid, address: clear_tid }, u32::MAX, 1);
    cx.recheck_shared_futexes();
    Ok(Outcome::Return(0))
}

pub(super) fn exit_process(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    if cx.is_init(call.pid) {
        cx.end_namespace(call.pid, libc::W_EXITCODE((call.args[0] as u8).into(), 0));
    } else {
        cx.begin_call(call.tid, libc::SYS_exit_group, call.args)?;
        cx.reap(call.pid);
    }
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
        (libc::PR_SET_SECCOMP, _) => return Err(cx.refuse(call, "PR_SET_SECCOMP", libc::EINVAL)),
        (libc::PR_SET_CHILD_SUBREAPER, value) => {
            cx.process_mut(call.pid)?.is_subreaper = value != 0;
            return Ok(Outcome::Native);
        }
        _ => return Ok(Outcome::Next),
    }
    Ok(Outcome::Return(0))
}

//! Wrappers of ptrace(2) and waitpid(2). Those of `nix` reject real-time signals, which glibc and the JVM use.
//!
//! A request for a stopped thread fails only if the thread was killed. The next [`wait`] reports that death, so the
//! requests that resume or stop a thread return no error.

use std::io::{IoSlice, IoSliceMut};

use nix::errno::Errno;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

const PTRACE_EVENT_STOP: i32 = 128;
const OPTIONS: i32 = libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_EXITKILL;

/// A state change of a traced thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// A filter stopped a system call before it ran.
    Seccomp,
    /// The thread is entering or leaving a system call, after [`Resume::UntilSyscall`].
    Syscall,
    /// The thread created a thread or a process, whose ID is the [`event_thread`].
    Cloned,
    /// The thread executed a program and became the leader. Its former ID is the [`event_thread`].
    Executed,
    /// The thread is new, was [interrupted](interrupt), or was sent `SIGCONT`.
    Interrupted,
    /// A stop signal took effect.
    GroupStop,
    /// This signal is about to be delivered.
    Signal(i32),
    /// The thread is gone, with this `wait` status.
    Dead(i32),
}

/// The way in which a stopped thread continues.
#[derive(Clone, Copy, Debug)]
pub enum Resume {
    /// Until a stop that always occurs.
    Continue = libc::PTRACE_CONT as isize,
    /// At most until it enters or leaves a system call.
    UntilSyscall = libc::PTRACE_SYSCALL as isize,
    /// For one instruction.
    Step = libc::PTRACE_SINGLESTEP as isize,
    /// Not before `SIGCONT` ends its group stop.
    Listen = libc::PTRACE_LISTEN as isize,
}

/// Makes a request that reads or overwrites `data`.
///
/// # Safety
/// `T` must be the type that the kernel copies for the request, and every bit pattern must be valid for it.
pub unsafe fn transfer<T>(request: impl Into<i64>, thread: i32, address: u64, mut data: T) -> nix::Result<T> {
    // SAFETY: guaranteed by the caller.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_ptrace, request.into(), i64::from(thread), address, &raw mut data)
    })?;
    Ok(data)
}

/// Makes a request whose data is passed by value.
fn request(request: impl Into<i64>, thread: i32, address: u64, data: u64) -> nix::Result<()> {
    // SAFETY: this module passes only requests that do not access the tracer's memory.
    Errno::result(unsafe { libc::syscall(libc::SYS_ptrace, request.into(), i64::from(thread), address, data) })
        .map(drop)
}

/// Traces a process and all threads and processes that it creates. They are killed when the tracer exits.
pub fn seize(pid: i32) -> nix::Result<()> {
    request(libc::PTRACE_SEIZE, pid, 0, OPTIONS as u64)
}

/// Makes a thread stop soon. A blocking system call returns or restarts.
pub fn interrupt(thread: i32) {
    let _ = request(libc::PTRACE_INTERRUPT, thread, 0, 0);
}

/// Resumes a thread, and delivers `signal` unless it is zero.
pub fn resume(thread: i32, how: Resume, signal: i32) {
    let _ = request(how as i64, thread, 0, signal as u64);
}

/// Stops tracing a stopped thread, and discards the signal that it was about to get.
pub fn detach(thread: i32) {
    let _ = request(libc::PTRACE_DETACH, thread, 0, 0);
}

/// Whether the thread's own instruction has caused the signal of a [`Status::Signal`] stop.
pub fn has_faulted(thread: i32) -> bool {
    const FAULTS: [i32; 5] = [libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV, libc::SIGTRAP];
    let Ok(info) = nix::sys::ptrace::getsiginfo(Pid::from_raw(thread)) else { return false };
    FAULTS.contains(&info.si_signo) && info.si_code > 0
}

/// Waits for a state change of `thread`, or of any thread if it is -1. With `WNOHANG`, no change is `EAGAIN`.
pub fn wait(thread: i32, flags: i32) -> nix::Result<(i32, Status)> {
    let mut status = 0;
    // SAFETY: the kernel writes one int through the pointer.
    let thread = Errno::result(unsafe { libc::waitpid(thread, &raw mut status, flags | libc::__WALL) })?;
    let status = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if thread == 0 => return Err(Errno::EAGAIN),
        _ if !libc::WIFSTOPPED(status) => Status::Dead(status),
        (0, signal) if signal == libc::SIGTRAP | 0x80 => Status::Syscall,
        (0, signal) => Status::Signal(signal),
        (libc::PTRACE_EVENT_SECCOMP, _) => Status::Seccomp,
        (libc::PTRACE_EVENT_EXEC, _) => Status::Executed,
        (PTRACE_EVENT_STOP, libc::SIGTRAP) => Status::Interrupted,
        (PTRACE_EVENT_STOP, _) => Status::GroupStop,
        _ => Status::Cloned,
    };
    Ok((thread, status))
}

/// The thread ID that belongs to a [`Status::Cloned`] or [`Status::Executed`] stop.
pub fn event_thread(thread: i32) -> nix::Result<i32> {
    nix::sys::ptrace::getevent(Pid::from_raw(thread)).map(|id| id as i32)
}

/// Writes one word of a stopped thread's memory, even if it is read-only or just below the stack.
pub fn poke(thread: i32, address: u64, word: [u8; 8]) -> nix::Result<()> {
    request(libc::PTRACE_POKEDATA, thread, address, u64::from_ne_bytes(word))
}

/// Fills `buffer` from a thread's memory. A bad address gives `EFAULT`.
pub fn read(thread: i32, address: u64, buffer: &mut [u8]) -> nix::Result<()> {
    let remote = RemoteIoVec { base: address as usize, len: buffer.len() };
    let length = process_vm_readv(Pid::from_raw(thread), &mut [IoSliceMut::new(buffer)], &[remote])?;
    if length == remote.len { Ok(()) } else { Err(Errno::EFAULT) }
}

/// Writes to memory that the thread itself could write to. A bad address gives `EFAULT`.
pub fn write(thread: i32, address: u64, bytes: &[u8]) -> nix::Result<()> {
    let remote = RemoteIoVec { base: address as usize, len: bytes.len() };
    let length = process_vm_writev(Pid::from_raw(thread), &[IoSlice::new(bytes)], &[remote])?;
    if length == remote.len { Ok(()) } else { Err(Errno::EFAULT) }
}

//! Thin wrappers of ptrace(2) and waitpid(2). Those of `nix` reject real-time signals, which glibc
//! and the JVM use.

use std::io::{IoSlice, IoSliceMut};

use nix::errno::Errno;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

const PTRACE_GET_SYSCALL_INFO: i64 = 0x420e;
const PTRACE_EVENT_STOP: i32 = 128;
const OPTIONS: i32 = libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_EXITKILL;

/// The reason why a thread was reported.
#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Exited,
    /// Entry to or exit from a system call.
    Syscall,
    /// The filter matched a system call that has not started yet.
    Seccomp,
    Exec,
    /// A stop signal took effect.
    GroupStop,
    /// A signal is about to be delivered.
    Signal(i32),
    /// An interrupt by the tracer, the end of a group stop, or the first stop of a new thread.
    Interrupt,
    /// The thread created another thread or a process.
    Clone,
}

/// `struct ptrace_syscall_info`.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(super) struct Syscall {
    op: u8,
    padding: [u8; 3],
    arch: u32,
    instruction: u64,
    pub(super) stack: u64,
    /// The system call number before the call, its return value after it.
    number_or_result: i64,
    pub(super) args: [u64; 6],
    filter_data: u64,
}

impl Syscall {
    pub(super) fn is_entry(&self) -> bool {
        self.op == 1
    }

    pub(super) fn number(&self) -> i64 {
        self.number_or_result
    }

    pub(super) fn result(&self) -> i64 {
        self.number_or_result
    }
}

/// # Safety
/// `address` and `data` must be valid for the request.
pub(super) unsafe fn request(request: impl Into<i64>, thread: i32, address: u64, data: u64) -> nix::Result<()> {
    // SAFETY: guaranteed by the caller.
    Errno::result(unsafe { libc::syscall(libc::SYS_ptrace, request.into(), i64::from(thread), address, data) })
        .map(drop)
}

/// Traces a process and all threads and processes that it creates.
pub(super) fn seize(pid: i32) -> nix::Result<()> {
    // SAFETY: the request takes no pointers.
    unsafe { request(libc::PTRACE_SEIZE, pid, 0, OPTIONS as u64) }
}

/// Makes a thread stop soon. A blocking system call returns or restarts.
pub(super) fn interrupt(thread: i32) -> nix::Result<()> {
    // SAFETY: the request takes no pointers.
    unsafe { request(libc::PTRACE_INTERRUPT, thread, 0, 0) }
}

/// Leaves a thread in its group stop until SIGCONT.
pub(super) fn listen(thread: i32) -> nix::Result<()> {
    // SAFETY: the request takes no pointers.
    unsafe { request(libc::PTRACE_LISTEN, thread, 0, 0) }
}

/// Resumes a thread and delivers `signal` unless it is zero.
pub(super) fn resume(thread: i32, stop_at_syscall: bool, signal: i32) -> nix::Result<()> {
    let how = if stop_at_syscall { libc::PTRACE_SYSCALL } else { libc::PTRACE_CONT };
    // SAFETY: neither request takes pointers.
    unsafe { request(how, thread, 0, signal as u64) }
}

/// The system call at which a thread is stopped.
pub(super) fn syscall(thread: i32) -> nix::Result<Syscall> {
    let mut call = Syscall::default();
    // SAFETY: the kernel writes at most the given size, and every bit pattern is a valid `Syscall`.
    unsafe { request(PTRACE_GET_SYSCALL_INFO, thread, size_of::<Syscall>() as u64, &raw mut call as u64) }?;
    Ok(call)
}

/// The id that a thread had before its `exec` made it the leader.
pub(super) fn former_id(thread: i32) -> nix::Result<i32> {
    nix::sys::ptrace::getevent(Pid::from_raw(thread)).map(|id| id as i32)
}

/// Writes one word of a stopped thread's memory, even if it is read-only or just below the stack.
pub(super) fn poke(thread: i32, address: u64, word: u64) -> nix::Result<()> {
    // SAFETY: the address belongs to the tracee, and the data is passed by value.
    unsafe { request(libc::PTRACE_POKEDATA, thread, address, word) }
}

pub(super) fn read(thread: i32, address: u64, buffer: &mut [u8]) -> nix::Result<()> {
    let remote = RemoteIoVec { base: address as usize, len: buffer.len() };
    let length = process_vm_readv(Pid::from_raw(thread), &mut [IoSliceMut::new(buffer)], &[remote])?;
    if length == remote.len { Ok(()) } else { Err(Errno::EFAULT) }
}

pub(super) fn read_words<const N: usize>(thread: i32, address: u64) -> nix::Result<[i64; N]> {
    let mut words = [[0; 8]; N];
    read(thread, address, words.as_flattened_mut())?;
    Ok(words.map(i64::from_ne_bytes))
}

/// Writes to memory that the thread itself could write to.
pub(super) fn write_words<const N: usize>(thread: i32, address: u64, words: [i64; N]) -> nix::Result<()> {
    let words = words.map(i64::to_ne_bytes);
    let remote = RemoteIoVec { base: address as usize, len: 8 * N };
    process_vm_writev(Pid::from_raw(thread), &[IoSlice::new(words.as_flattened())], &[remote]).map(drop)
}

/// The next pending event of any traced thread. Does not block.
pub(super) fn next_event() -> Option<(i32, Event)> {
    let mut status = 0;
    // SAFETY: the kernel writes one int through the pointer.
    let thread = unsafe { libc::waitpid(-1, &raw mut status, libc::WNOHANG | libc::__WALL) };
    if thread <= 0 {
        return None;
    }
    let event = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if !libc::WIFSTOPPED(status) => Event::Exited,
        (0, signal) if signal == libc::SIGTRAP | 0x80 => Event::Syscall,
        (0, signal) => Event::Signal(signal),
        (libc::PTRACE_EVENT_SECCOMP, _) => Event::Seccomp,
        (libc::PTRACE_EVENT_EXEC, _) => Event::Exec,
        (PTRACE_EVENT_STOP, libc::SIGTRAP) => Event::Interrupt,
        (PTRACE_EVENT_STOP, _) => Event::GroupStop,
        _ => Event::Clone,
    };
    Some((thread, event))
}

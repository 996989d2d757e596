//! Safe wrappers of the supervisor's own system calls.
//!
//! A ptrace request fails only if the tracee was killed from outside. The next wait reports that death, so most
//! wrappers return no error.
#![expect(unsafe_code, reason = "ptrace and pidfd have no safe interface")]

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

use duress_linux::ptrace;
pub(crate) use duress_linux::ptrace::{Resume, Status, event_thread, interrupt, poke, resume, seize};

use crate::plain::{Plain, zeroed};
use crate::{Errno, Pid, Tid};

pub(crate) type Registers = libc::user_regs_struct;
/// A `siginfo_t` as 32-bit words: signal, error, code, padding, then the fields that depend on the code.
pub(crate) type SignalInfo = [i32; 32];

/// The encoding of the `syscall` instruction.
pub(crate) const SYSCALL: [u8; 2] = [0x0f, 0x05];

pub(crate) fn check(result: i64) -> Result<i64, Errno> {
    if result < 0 { Err(Errno::last()) } else { Ok(result) }
}

/// Makes a ptrace request that reads or overwrites `value`.
fn transfer<T: Plain>(request: i64, tid: Tid, address: u64, value: T) -> Result<T, Errno> {
    // SAFETY: this module pairs each request with the type that the kernel copies for it.
    Ok(unsafe { ptrace::transfer(request, tid, address, value) }?)
}

pub(crate) fn peek(tid: Tid, address: u64) -> Result<[u8; 8], Errno> {
    transfer(libc::PTRACE_PEEKTEXT.into(), tid, address, [0; 8])
}

pub(crate) fn registers(tid: Tid) -> Registers {
    transfer(libc::PTRACE_GETREGS.into(), tid, 0, zeroed()).unwrap_or_else(|_| zeroed())
}

pub(crate) fn set_registers(tid: Tid, registers: Registers) {
    let _ = transfer(libc::PTRACE_SETREGS.into(), tid, 0, registers);
}

pub(crate) fn float_registers(tid: Tid) -> Result<[u8; 512], Errno> {
    transfer(libc::PTRACE_GETFPREGS.into(), tid, 0, [0; 512])
}

const PTRACE_GETSIGMASK: i64 = 0x420a;
const PTRACE_SETSIGMASK: i64 = 0x420b;

pub(crate) fn signal_mask(tid: Tid) -> u64 {
    transfer(PTRACE_GETSIGMASK, tid, 8, 0).unwrap_or(u64::MAX)
}

pub(crate) fn set_signal_mask(tid: Tid, mask: u64) {
    let _ = transfer(PTRACE_SETSIGMASK, tid, 8, mask);
}

pub(crate) fn signal_info(tid: Tid) -> SignalInfo {
    transfer(libc::PTRACE_GETSIGINFO.into(), tid, 0, [0; 32]).unwrap_or_default()
}

pub(crate) fn set_signal_info(tid: Tid, info: SignalInfo) {
    let _ = transfer(libc::PTRACE_SETSIGINFO.into(), tid, 0, info);
}

/// Like [`ptrace::wait`], for the children of this thread. Job control is simulated, so a group stop is an interrupt.
pub(crate) fn wait(tid: Tid, flags: i32) -> Result<(Tid, Status), Errno> {
    let (tid, status) = ptrace::wait(tid, flags | libc::__WNOTHREAD)?;
    Ok((tid, if status == Status::GroupStop { Status::Interrupted } else { status }))
}

pub(crate) fn kill(pid: Pid, signal: i32) {
    // SAFETY: the call takes no pointers.
    unsafe { libc::kill(pid, signal) };
}

pub(crate) fn kill_thread(pid: Pid, tid: Tid, signal: i32) {
    // SAFETY: the call takes no pointers.
    unsafe { libc::syscall(libc::SYS_tgkill, pid, tid, signal) };
}

pub(crate) fn own_tid() -> Tid {
    // SAFETY: the call takes no arguments.
    unsafe { libc::syscall(libc::SYS_gettid) as Tid }
}

pub(crate) fn process_group(pid: Pid) -> Pid {
    // SAFETY: the call takes no pointers.
    unsafe { libc::getpgid(pid) }
}

pub(crate) fn pidfd_open(pid: Pid) -> Result<OwnedFd, Errno> {
    // SAFETY: the call takes no pointers and returns a new descriptor.
    unsafe { Ok(OwnedFd::from_raw_fd(check(libc::syscall(libc::SYS_pidfd_open, pid, 0))? as i32)) }
}

pub(crate) fn pidfd_getfd(pidfd: &OwnedFd, fd: i32) -> Result<OwnedFd, Errno> {
    // SAFETY: the call takes no pointers and returns a new descriptor.
    unsafe { Ok(OwnedFd::from_raw_fd(check(libc::syscall(libc::SYS_pidfd_getfd, pidfd.as_raw_fd(), fd, 0))? as i32)) }
}

/// Polls without blocking, and returns the number of ready descriptors.
pub(crate) fn poll(descriptors: &mut [libc::pollfd]) -> Result<i64, Errno> {
    // SAFETY: the pointer and the length describe the slice.
    check(unsafe { libc::poll(descriptors.as_mut_ptr(), descriptors.len() as libc::nfds_t, 0) }.into())
}

/// The real CPU time of a process, or zero if it is gone.
pub(crate) fn cpu_time(pid: Pid) -> Duration {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: both pointers are valid for writes.
    unsafe {
        if libc::clock_getcpuclockid(pid, &mut clock) == 0 {
            libc::clock_gettime(clock, &mut time);
        }
    }
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Makes `signal` fail the calling thread's blocking call with `EINTR`, and turns off the `SIGCHLD` of every stop.
pub(crate) fn prepare_signals(signal: i32) {
    extern "C" fn handler(_: i32) {}
    // SAFETY: a zeroed `sigaction` is the default action with an empty mask, and the handler does nothing.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_flags = libc::SA_NOCLDSTOP;
        libc::sigaction(libc::SIGCHLD, &action, std::ptr::null_mut());
        action.sa_sigaction = handler as extern "C" fn(i32) as usize;
        libc::sigaction(signal, &action, std::ptr::null_mut());
        libc::sigaddset(&mut action.sa_mask, signal);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &action.sa_mask, std::ptr::null_mut());
    }
}

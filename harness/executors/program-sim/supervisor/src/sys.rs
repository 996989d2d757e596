//! Safe wrappers of the supervisor's own system calls.
//!
//! A ptrace request fails only if the tracee was killed from outside. The next wait reports that death, so most
//! wrappers return no error.
#![expect(unsafe_code, reason = "ptrace and pidfd have no safe interface")]

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

use duress_kernel::{Inode, Plain, zeroed};
use duress_linux::ptrace;
pub(crate) use duress_linux::ptrace::{Resume, Status, event_thread, has_faulted, interrupt, poke, resume, seize};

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
    let mut clock = 0;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: both pointers are valid for writes.
    unsafe {
        if libc::clock_getcpuclockid(pid, &mut clock) == 0 {
            libc::clock_gettime(clock, &mut time);
        }
    }
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Makes `signal` fail the calling thread's blocking call with `EINTR`.
pub(crate) fn interrupt_calls_with(signal: i32) {
    extern "C" fn handler(_: i32) {}
    // SAFETY: a zeroed `sigaction` has an empty mask, and the handler does nothing.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handler as extern "C" fn(i32) as usize;
        libc::sigaction(signal, &action, std::ptr::null_mut());
        libc::sigaddset(&mut action.sa_mask, signal);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &action.sa_mask, std::ptr::null_mut());
    }
}

/// Blocks a set of signals, in which bit 0 is signal 1, in the calling thread and its future threads.
pub(crate) fn block_signals(set: u64) {
    // SAFETY: the call reads eight bytes.
    unsafe { libc::syscall(libc::SYS_rt_sigprocmask, libc::SIG_BLOCK, &raw const set, 0usize, 8usize) };
}

/// Undoes [`block_signals`], without delivering the signals that are pending.
pub(crate) fn discard_and_unblock_signals(set: u64) {
    // SAFETY: the calls read the set and a `timespec`.
    unsafe {
        while libc::syscall(libc::SYS_rt_sigtimedwait, &raw const set, 0usize, &[0u64; 2], 8usize) > 0 {}
        libc::syscall(libc::SYS_rt_sigprocmask, libc::SIG_UNBLOCK, &raw const set, 0usize, 8usize);
    }
}

/// Waits for one of a set of blocked signals, and returns its number.
pub(crate) fn wait_for_signal(set: u64) -> Result<i32, Errno> {
    // SAFETY: the call reads eight bytes.
    check(unsafe { libc::syscall(libc::SYS_rt_sigtimedwait, &raw const set, 0usize, 0usize, 8usize) })
        .map(|signal| signal as i32)
}

/// The process, or the negated process group, to which a file sends its signal, and the number of that signal.
pub(crate) fn signal_owner(file: &OwnedFd) -> Option<(Pid, i32)> {
    const F_GETSIG: i32 = 11;
    // SAFETY: the calls take no pointers.
    let [owner, signal] = [libc::F_GETOWN, F_GETSIG].map(|command| unsafe { libc::fcntl(file.as_raw_fd(), command) });
    (owner != 0).then_some((owner, if signal > 0 { signal } else { libc::SIGIO }))
}

/// The number of bytes in a pipe.
pub(crate) fn unread(pipe: &OwnedFd) -> Result<usize, Errno> {
    let mut count = 0i32;
    // SAFETY: the request writes one int.
    check(unsafe { libc::ioctl(pipe.as_raw_fd(), libc::FIONREAD, &raw mut count) }.into()).map(|_| count as usize)
}

/// Whether two descriptors refer to the same open file.
pub(crate) fn is_same_file(one: &OwnedFd, other: &OwnedFd) -> Result<bool, Errno> {
    const KCMP_FILE: i32 = 0;
    let pid = std::process::id();
    // SAFETY: the call takes no pointers.
    Ok(check(unsafe { libc::syscall(libc::SYS_kcmp, pid, pid, KCMP_FILE, one.as_raw_fd(), other.as_raw_fd()) })? == 0)
}

/// The attributes of a real file that never change.
#[derive(Clone, Copy, Debug)]
pub struct Identity {
    /// The device and inode numbers.
    pub id: (u64, u64),
    /// One of `libc::S_IF*`.
    pub kind: u32,
    /// The major and minor number of a device file.
    pub special: (u32, u32),
}

impl Identity {
    /// The device and inode numbers, as the kernel stores them.
    pub fn inode(&self) -> Inode {
        Inode { device: self.id.0, number: self.id.1 }
    }
}

/// Identifies a file without asking its file system, which may be a volume with injected faults.
pub(crate) fn identity(file: &OwnedFd) -> Result<Identity, Errno> {
    const AT_STATX_DONT_SYNC: i32 = 0x4000;
    const STATX_TYPE_AND_INO: u32 = 0x101;
    let mut words = [0u32; 64];
    let flags = libc::AT_EMPTY_PATH | AT_STATX_DONT_SYNC;
    // SAFETY: the path is terminated, and `words` has the size of a `struct statx`.
    check(unsafe {
        libc::syscall(libc::SYS_statx, file.as_raw_fd(), c"".as_ptr(), flags, STATX_TYPE_AND_INO, &raw mut words)
    })?;
    let id = (libc::makedev(words[34], words[35]), u64::from(words[9]) << 32 | u64::from(words[8]));
    Ok(Identity { id, kind: words[7] & libc::S_IFMT, special: (words[32], words[33]) })
}

/// Splits the control data of a `msghdr` into the level and type, and the data, of each message. A bad length gives
/// `EINVAL`.
pub fn control_messages(mut bytes: &[u8]) -> impl Iterator<Item = Result<((i32, i32), &[u8]), Errno>> {
    const HEADER: usize = 16;
    std::iter::from_fn(move || {
        let (length, rest) = bytes.split_first_chunk()?;
        let (level, rest) = rest.split_first_chunk()?;
        let kind = (i32::from_ne_bytes(*level), i32::from_ne_bytes(*rest.first_chunk()?));
        let length = usize::from_ne_bytes(*length);
        let data = bytes.get(HEADER..length);
        bytes = data.and_then(|_| bytes.get(length.next_multiple_of(8)..)).unwrap_or_default();
        Some(data.map(|data| (kind, data)).ok_or(Errno(libc::EINVAL)))
    })
}

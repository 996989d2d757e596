//! The system calls that the kernel handles.
//!
//! A handler may be [deferred](Errno::DEFERRED) or return [`Outcome::Next`] in the shim, and then runs again in the
//! supervisor. Until that point it must make no change that a second run would notice.

mod aio;
mod descriptor;
mod direct_disk;
mod epoll;
mod futex;
mod lookup;
mod poll;
mod sleep;
mod stored;
mod timer;
mod transfer;

pub use aio::{AioEvent, AioRing};
pub use lookup::may_enter_kernel_files;
pub use transfer::message_flags;

use crate::abi::*;
use crate::{Call, Errno, Kernel, Machine, Outcome};

/// The calls that [`Kernel::dispatch`] handles.
#[rustfmt::skip]
pub const CALLS: [i64; 38] = [
    READ, WRITE, FUTEX, EPOLL_PWAIT, EPOLL_WAIT, NANOSLEEP, RECVFROM, SENDTO, EPOLL_CTL, CLOSE, WRITEV, READV, POLL,
    SCHED_YIELD, CLOCK_NANOSLEEP, RECVMSG, SENDMSG, PPOLL, SELECT, PSELECT6, EPOLL_PWAIT2, ACCEPT, ACCEPT4,
    PREAD64, PWRITE64, PREADV, PWRITEV, FSYNC, FDATASYNC, OPENAT, NEWFSTATAT, STATX, STAT, LSTAT, IO_GETEVENTS,
    TIMERFD_SETTIME, TIMERFD_GETTIME, DUP,
];
/// The calls that the shim makes, the most frequent first. The seccomp filter must let those pass.
#[rustfmt::skip]
pub const SHIM_CALLS: [i64; 23] = [
    FUTEX, TGKILL, WRITE, READ, PREAD64, PWRITE64, CLOSE, FSYNC, FDATASYNC, STATX, FCNTL, OPENAT, NEWFSTATAT, READLINK,
    LSEEK, WRITEV, READV, PWRITEV, PREADV, IOCTL, STAT, LSTAT, DUP,
];
/// The calls that it handles if their second argument has the given value.
pub const COMMANDS: [(i64, u32); 3] = [(FCNTL, F_SETFL), (IOCTL, FIONBIO), (IOCTL, FIONREAD)];

/// Whether the shim can save a stop of a call, although the kernel in the supervisor leaves it to another handler.
pub fn is_executed_by_shim(number: i64) -> bool {
    matches!(number, STAT | LSTAT | NEWFSTATAT | STATX | OPENAT | DUP)
}

impl Kernel {
    /// Whether a call is among [`CALLS`] or [`COMMANDS`].
    pub fn handles(number: i64, args: &[u64; 6]) -> bool {
        CALLS.contains(&number) || COMMANDS.contains(&(number, args[1] as u32))
    }

    /// Handles a call of the thread that has the turn. It precedes all other handlers.
    pub fn dispatch(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        match call.number {
            RECVFROM | RECVMSG | ACCEPT | ACCEPT4 if self.is_drained(call) => Err(EAGAIN),
            RECVFROM | RECVMSG => self.receive(machine, call),
            SENDTO | SENDMSG => self.send(machine, call),
            READ | READV | PREAD64 | PREADV | WRITE | WRITEV | PWRITE64 | PWRITEV | FSYNC | FDATASYNC => {
                self.access(machine, call)
            }
            OPENAT => Ok(self.open(machine, call)),
            STAT | LSTAT | NEWFSTATAT | STATX => self.status(machine, call),
            IO_GETEVENTS => self.aio_events(machine, call),
            FUTEX => self.futex(machine, call),
            EPOLL_WAIT | EPOLL_PWAIT | EPOLL_PWAIT2 => self.epoll_wait(machine, call),
            EPOLL_CTL => self.epoll_control(machine, call),
            POLL | PPOLL => self.poll(machine, call),
            SELECT | PSELECT6 => self.select(machine, call),
            NANOSLEEP | CLOCK_NANOSLEEP => self.sleep(machine, call),
            TIMERFD_SETTIME => self.set_timer(machine, call),
            TIMERFD_GETTIME => self.get_timer(machine, call),
            SCHED_YIELD => Ok(self.yield_turn(call)),
            CLOSE => self.close(machine, call),
            DUP => self.duplicate(machine, call),
            FCNTL | IOCTL => self.control(machine, call),
            _ => Ok(Outcome::Next),
        }
    }

    /// Reports the remaining time of a parked call that a signal interrupts.
    pub fn interrupted(&self, machine: &impl Machine, call: &Call) {
        match call.number {
            NANOSLEEP | CLOCK_NANOSLEEP => self.store_remaining_sleep(machine, call),
            _ => self.store_remaining_timeout(machine, call),
        }
    }
}

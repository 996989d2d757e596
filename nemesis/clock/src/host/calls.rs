//! The system calls that depend on a clock's absolute value, decoded from their number and arguments.

use crate::Clock;
use crate::data::clock_of;

/// `futex_waitv` (Linux 5.16) and `futex_wait` (6.7) have the same numbers on all architectures.
pub(super) const SYS_FUTEX_WAITV: i64 = 449;
pub(super) const SYS_FUTEX_WAIT: i64 = 455;
const FUTEX_LOCK_PI2: i32 = 13;
/// The futex operations whose timeout is absolute. That of `FUTEX_WAIT` is relative.
pub(super) const ABSOLUTE_FUTEX_OPS: [i32; 4] =
    [libc::FUTEX_WAIT_BITSET, libc::FUTEX_LOCK_PI, FUTEX_LOCK_PI2, libc::FUTEX_WAIT_REQUEUE_PI];
/// The bits of the second argument of `futex` that select the operation.
pub(super) const FUTEX_OP_MASK: i32 = !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);

/// A timer of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimerId {
    /// A timerfd, by its descriptor.
    Fd(i32),
    /// A POSIX timer, by its kernel id.
    Posix(i32),
}

/// The layout in which a call returns the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeFormat {
    Timespec,
    Timeval,
    /// The return value, and a `time_t` unless the pointer is null.
    #[cfg(target_arch = "x86_64")]
    Seconds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClockSyscall {
    /// Blocks until the `timespec` that argument number `arg` points to.
    Wait {
        clock: Clock,
        arg: usize,
    },
    /// Arms or disarms a timer with the `itimerspec` that the third argument points to.
    SetTimer {
        timer: TimerId,
        absolute: bool,
    },
    /// Creates a POSIX timer and stores its id at `id_address`.
    CreateTimer {
        clock: Clock,
        id_address: u64,
    },
    DeleteTimer(TimerId),
    Read {
        clock: Clock,
        format: TimeFormat,
        address: u64,
    },
}

/// Returns `None` for other calls and for clocks that are never skewed.
pub(super) fn decode(number: i64, args: [u64; 6]) -> Option<ClockSyscall> {
    let int = |index: usize| args[index] as i32;
    let wait = |clock: Clock, arg: usize| (args[arg] != 0).then_some(ClockSyscall::Wait { clock, arg });
    let absolute = int(1) & libc::TIMER_ABSTIME != 0;
    match number {
        libc::SYS_futex if ABSOLUTE_FUTEX_OPS.contains(&(int(1) & FUTEX_OP_MASK)) => {
            let realtime = int(1) & libc::FUTEX_CLOCK_REALTIME != 0 || int(1) & FUTEX_OP_MASK == libc::FUTEX_LOCK_PI;
            wait(if realtime { Clock::Realtime } else { Clock::Monotonic }, 3)
        }
        SYS_FUTEX_WAITV => wait(clock_of(int(4))?, 3),
        SYS_FUTEX_WAIT => wait(clock_of(int(5))?, 4),
        libc::SYS_clock_nanosleep if absolute => wait(clock_of(int(0))?, 2),
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => wait(Clock::Realtime, 4),
        libc::SYS_timerfd_settime => Some(ClockSyscall::SetTimer { timer: TimerId::Fd(int(0)), absolute }),
        libc::SYS_timer_settime => Some(ClockSyscall::SetTimer { timer: TimerId::Posix(int(0)), absolute }),
        libc::SYS_timer_create => Some(ClockSyscall::CreateTimer { clock: clock_of(int(0))?, id_address: args[2] }),
        libc::SYS_timer_delete => Some(ClockSyscall::DeleteTimer(TimerId::Posix(int(0)))),
        libc::SYS_clock_gettime => {
            Some(ClockSyscall::Read { clock: clock_of(int(0))?, format: TimeFormat::Timespec, address: args[1] })
        }
        libc::SYS_gettimeofday if args[0] != 0 => {
            Some(ClockSyscall::Read { clock: Clock::Realtime, format: TimeFormat::Timeval, address: args[0] })
        }
        #[cfg(target_arch = "x86_64")]
        libc::SYS_time => {
            Some(ClockSyscall::Read { clock: Clock::Realtime, format: TimeFormat::Seconds, address: args[0] })
        }
        _ => None,
    }
}

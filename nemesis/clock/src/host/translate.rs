//! Translates the filtered system calls of one thread between the skewed and the true clock.
//!
//! The program's own `timespec` is never changed, because it may be shared or used again. The call
//! gets a translated copy below the thread's stack pointer, and its argument is restored on exit.

use duress_linux::ptrace;

use super::calls::{self, ClockSyscall, TimeFormat, TimerId};
use super::deadline::{Deadline, StepBack, nanos, timespec};
use super::registers::{self, RESTART, RESTART_WITH_SAVED_DEADLINE, Registers};
use super::segment::Segment;
use super::syscall::{Syscall, read_words, write_words};
use super::timers::{Timer, Timers};
use crate::{Clock, data};

/// The bytes below the stack pointer that a leaf function may use on x86-64.
const RED_ZONE: u64 = 128;
/// The number of a thread's system calls that are checked for a wall-clock read after a step back. After that, the
/// thread is assumed to know the new time.
const MAX_CHECKED_CALLS: u32 = 64;

/// A system call that needs more work when it exits.
enum Pending {
    /// A wait. `restore` has the number and value of the argument that was redirected, if any.
    Wait {
        restore: Option<(usize, u64)>,
        is_sleep: bool,
    },
    SetTimer {
        original: u64,
    },
    CreateTimer {
        clock: Clock,
        id_address: u64,
    },
    Read {
        clock: Clock,
        format: TimeFormat,
        address: u64,
    },
}

/// The translation state of one thread.
#[derive(Default)]
pub(super) struct Translator {
    pending: Option<Pending>,
    /// The deadline of the current or last wait, unless that timed out. It is kept for a wait that is
    /// restarted or repeated after a spurious wake-up.
    deadline: Option<Deadline>,
    /// A step back since the thread's last read of the wall clock, and the number of its calls since.
    missed: Option<(StepBack, u32)>,
}

impl Translator {
    /// Whether the thread must stop at its next system call entry or exit.
    pub(super) fn needs_syscall_stop(&self) -> bool {
        self.pending.is_some() || self.missed.is_some()
    }

    pub(super) fn step_back(&mut self, step: StepBack) {
        self.missed = Some((step, 0));
        if let Some(deadline) = &mut self.deadline {
            deadline.follow(step);
        }
    }

    /// Notes the entry to any system call, including those of the stub.
    pub(super) fn observe(&mut self, call: &Syscall) {
        let is_read =
            matches!(calls::decode(call.number(), call.args), Some(ClockSyscall::Read { clock: Clock::Realtime, .. }));
        self.missed = self.missed.map(|(step, calls)| (step, calls + 1));
        self.missed.take_if(|(_, calls)| is_read || *calls > MAX_CHECKED_CALLS);
    }

    /// Handles a call that the filter reported. Invalid arguments are left for the kernel to reject.
    pub(super) fn enter(&mut self, thread: i32, segment: &Segment, timers: &mut Timers) -> nix::Result<()> {
        let call = Syscall::of(thread)?;
        match calls::decode(call.number(), call.args) {
            Some(ClockSyscall::Wait { clock, arg }) => {
                let Some(requested) = nanos(read_words(thread, call.args[arg])?) else { return Ok(()) };
                let fresh = self.new_deadline(clock, requested, segment);
                let same = |last: &Deadline| (last.clock, last.requested) == (clock, requested);
                let deadline = self.deadline.filter(same).unwrap_or(fresh);
                self.deadline = Some(deadline);
                let expiry = deadline.expiry(&segment.setting(clock), data::now(clock));
                let restore = (expiry != requested).then_some((arg, call.args[arg]));
                if restore.is_some() {
                    redirect(thread, &call, arg, &timespec(expiry))?;
                }
                self.pending = Some(Pending::Wait { restore, is_sleep: call.number() == libc::SYS_clock_nanosleep });
            }
            Some(ClockSyscall::SetTimer { timer: id, absolute }) => {
                timers.disarm(id);
                let [interval @ .., seconds, nanoseconds] = read_words::<4>(thread, call.args[2])?;
                let requested = nanos([seconds, nanoseconds]).filter(|requested| absolute && *requested != 0);
                let Some(requested) = requested else { return Ok(()) };
                let Some(clock) = timers.clock(thread, id) else { return Ok(()) };
                let deadline = self.new_deadline(clock, requested, segment);
                let expiry = deadline.expiry(&segment.setting(clock), data::now(clock));
                let timer = Timer { deadline, expiry, interval, flags: call.args[1] };
                timers.arm(id, timer);
                if expiry != requested {
                    redirect(thread, &call, 2, &timer.itimerspec())?;
                    self.pending = Some(Pending::SetTimer { original: call.args[2] });
                }
            }
            Some(ClockSyscall::CreateTimer { clock, id_address }) => {
                self.pending = Some(Pending::CreateTimer { clock, id_address });
            }
            Some(ClockSyscall::DeleteTimer(id)) => timers.delete(id),
            Some(ClockSyscall::Read { clock, format, address }) => {
                segment.count_read(clock);
                self.pending = segment.setting(clock).active.then_some(Pending::Read { clock, format, address });
            }
            None => {}
        }
        Ok(())
    }

    /// Completes the call that [`enter`](Self::enter) began, if any.
    pub(super) fn exit(&mut self, thread: i32, result: i64, segment: &Segment, timers: &mut Timers) -> nix::Result<()> {
        match self.pending.take() {
            Some(Pending::Wait { restore, is_sleep }) => {
                if result == -i64::from(libc::ETIMEDOUT) || (is_sleep && result == 0) {
                    self.deadline = None;
                }
                if restore.is_none() && result != RESTART_WITH_SAVED_DEADLINE {
                    return Ok(());
                }
                registers::edit(thread, |registers| {
                    if let Some((arg, original)) = restore {
                        *registers.arg(arg) = original;
                    }
                    // An interrupted wait must pass the filter again, because the clock may have changed.
                    if result == RESTART_WITH_SAVED_DEADLINE {
                        registers.set_result(RESTART);
                    }
                })
            }
            Some(Pending::SetTimer { original }) => registers::edit(thread, |registers| *registers.arg(2) = original),
            Some(Pending::CreateTimer { clock, id_address }) if result == 0 => {
                let mut id = [0; 4];
                ptrace::read(thread, id_address, &mut id)?;
                timers.create(TimerId::Posix(i32::from_ne_bytes(id)), clock);
                Ok(())
            }
            Some(Pending::Read { clock, format, address }) if result >= 0 => {
                return_time(thread, format, address, segment.setting(clock).skewed_time(data::now(clock)))
            }
            _ => Ok(()),
        }
    }

    fn new_deadline(&mut self, clock: Clock, requested: i64, segment: &Segment) -> Deadline {
        let missed = self.missed.take_if(|_| clock == Clock::Realtime).map(|(step, _)| step);
        Deadline::new(clock, requested, &segment.setting(clock), data::now(clock), missed)
    }
}

/// Makes a thread that is entering a system call arm a timer first. Returns the registers to restore afterwards.
pub(super) fn rearm(thread: i32, call: &Syscall, id: TimerId, timer: &Timer) -> nix::Result<Registers> {
    let (number, id) = match id {
        TimerId::Fd(fd) => (libc::SYS_timerfd_settime, fd),
        TimerId::Posix(id) => (libc::SYS_timer_settime, id),
    };
    let value = copy_to_stack(thread, call, &timer.itimerspec())?;
    registers::inject(thread, number, &[id as u64, timer.flags, value, 0])
}

/// Points an argument at a copy of `words`.
fn redirect(thread: i32, call: &Syscall, arg: usize, words: &[i64]) -> nix::Result<()> {
    let address = copy_to_stack(thread, call, words)?;
    registers::edit(thread, |registers| *registers.arg(arg) = address)
}

fn copy_to_stack(thread: i32, call: &Syscall, words: &[i64]) -> nix::Result<u64> {
    let start = call.stack.wrapping_sub(RED_ZONE + size_of_val(words) as u64) & !7;
    for (index, word) in words.iter().enumerate() {
        ptrace::poke(thread, start.wrapping_add(8 * index as u64), word.to_ne_bytes())?;
    }
    Ok(start)
}

/// Overwrites the true time that a call has returned.
fn return_time(thread: i32, format: TimeFormat, address: u64, time: i64) -> nix::Result<()> {
    let [seconds, nanos] = timespec(time);
    match format {
        TimeFormat::Timespec => write_words(thread, address, [seconds, nanos]),
        TimeFormat::Timeval => write_words(thread, address, [seconds, nanos / 1_000]),
        #[cfg(target_arch = "x86_64")]
        TimeFormat::Seconds => {
            registers::edit(thread, |registers| registers.set_result(seconds))?;
            if address == 0 { Ok(()) } else { write_words(thread, address, [seconds]) }
        }
    }
}

//! Sleeping and yielding.

use crate::Maybe::Just;
use crate::abi::*;
use crate::{Call, Errno, Interrupt, Kernel, Machine, Nanos, Outcome, State, Wait};

/// A relative sleep takes this much longer than requested: the default timer slack of Linux.
const TIMER_SLACK: Nanos = 50_000;
/// The shortest relative sleep, as on a kernel with a 1000 Hz tick. Go's monitor thread sleeps for 20 µs at a time,
/// which would cause a third of a Go server's stops.
const MIN_SLEEP: Nanos = 1_000_000;
/// The time for which a yield deschedules a thread. It doubles with every fourth yield, up to about a millisecond, so
/// that a long wait in a yielding loop takes few stops.
const YIELD_BACKOFF: Nanos = 5_000;
const MAX_YIELD_DOUBLINGS: u32 = 8;
const TIMER_ABSTIME: u64 = 1;

/// The arguments of `nanosleep` or `clock_nanosleep`.
struct Sleep {
    clock: i32,
    is_absolute: bool,
    request: u64,
    remainder: u64,
}

impl Sleep {
    fn of(call: &Call) -> Sleep {
        let [clock, flags, request, remainder, ..] = match call.number {
            NANOSLEEP => [CLOCK_MONOTONIC as u64, 0, call.args[0], call.args[1], 0, 0],
            _ => call.args,
        };
        Sleep { clock: clock as i32, is_absolute: flags & TIMER_ABSTIME != 0, request, remainder }
    }
}

impl Kernel {
    pub(super) fn sleep(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let sleep = Sleep::of(call);
        if !matches!(sleep.clock, CLOCK_REALTIME | CLOCK_MONOTONIC | CLOCK_BOOTTIME | CLOCK_TAI) {
            return Ok(Outcome::Next);
        }
        let requested = machine.read_timespec(sleep.request)?;
        let deadline = match sleep.is_absolute {
            true => self.deadline_at(machine, call, sleep.clock, requested)?,
            false => call.started.saturating_add(requested.saturating_add(TIMER_SLACK).max(MIN_SLEEP)),
        };
        if deadline <= self.now {
            return Ok(Outcome::Return(0));
        }
        Ok(Outcome::Park(Wait { deadline: Just(deadline), interrupt: Interrupt::Fail, ..Wait::default() }))
    }

    pub(super) fn store_remaining_sleep(&self, machine: &impl Machine, call: &Call) {
        let sleep = Sleep::of(call);
        if let (false, 1.., Ok(requested)) = (sleep.is_absolute, sleep.remainder, machine.read_timespec(sleep.request))
        {
            let left = requested.saturating_sub(self.now - call.started);
            // The call already fails with `EINTR`.
            let _ = machine.put(sleep.remainder, &[left / SECOND, left % SECOND]);
        }
    }

    /// Whether the caller comes from a spin loop, or has yielded so often without blocking that its backoff is the longest.
    pub(super) fn is_polling(&self, call: &Call) -> bool {
        let thread = &self.threads[call.thread];
        thread.has_spun || thread.yields / 4 >= MAX_YIELD_DOUBLINGS
    }

    pub(super) fn yield_turn(&mut self, call: &Call) -> Outcome {
        let thread = &mut self.threads[call.thread];
        let backoff = YIELD_BACKOFF << (thread.yields / 4).min(MAX_YIELD_DOUBLINGS);
        thread.yields = thread.yields.saturating_add(1);
        thread.has_spun = false;
        self.set_state(call.thread, State::Held(Just(self.now + backoff)));
        Outcome::Return(0)
    }
}

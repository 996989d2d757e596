//! Decides when a spinning thread runs again. Confirming a spin costs real milliseconds, so the thread waits until
//! another thread of its process has run, or until a timeout in case it waits for another process.

use duress_kernel::Maybe::Just;
use duress_kernel::{Cause, State};

use super::breakpoint::Owner;
use super::signals::SignalSets;
use super::spinner::{Backoff, Position};
use crate::{Context, Errno, Nanos, Tid, sys};

/// The interval at which a spinner looks for activity in its process, and its timeout. Both double while the spin
/// lasts, up to about 20 ms and a second.
const FIRST_INTERVAL: Nanos = 20_000;
const FIRST_TIMEOUT: Nanos = 1_000_000;
const MAX_DOUBLINGS: u32 = 10;
/// The factor on the interval of a spin without a breakpoint, which only a probe can confirm.
const PROBE_FACTOR: Nanos = 8;

impl Context {
    /// The backoff of a thread that has not stopped since its latest spin.
    fn backoff(&self, tid: Tid) -> Option<&Backoff> {
        self.thread(tid).ok()?.backoff.as_ref().filter(|backoff| backoff.cpu_time == self.thread_cpu_time(tid))
    }

    fn idle_time(&self, tid: Tid) -> Nanos {
        self.thread(tid).ok().and_then(|thread| thread.backoff.as_ref()).map_or(0, |backoff| backoff.idle_time)
    }

    /// A number that changes whenever a thread of the process does anything but repeat a spin.
    fn activity(&self, tid: Tid) -> Nanos {
        self.cpu_time(tid) - self.threads(tid).into_iter().map(|tid| self.idle_time(tid)).sum::<Nanos>()
    }

    /// Records the spin at which a thread has stopped, and deschedules the thread.
    pub(crate) fn back_off(&mut self, tid: Tid) -> Result<(), Errno> {
        let registers = self.registers(tid);
        let before = self.thread_cpu_time(tid);
        let position = Position::of(registers);
        let earlier = self.backoff(tid).filter(|backoff| backoff.position == position);
        let repeats = earlier.map_or(0, |backoff| backoff.repeats.saturating_add(1));
        self.record_stop(tid, Cause::Spin, &registers)?;
        let spinner = self.thread(tid)?.id;
        self.kernel.thread_mut(spinner).has_spun = true;
        let cpu_time = self.thread_cpu_time(tid);
        let idle = if repeats > 0 { cpu_time - before } else { 0 };
        let idle_time = self.idle_time(tid) + idle;
        let activity = self.activity(tid) - idle;
        if repeats == 0 {
            // The thread may be waiting for another spinner.
            for other in self.threads(tid) {
                if self.backoff(other).is_some() {
                    let id = self.thread(other)?.id;
                    self.kernel.release_thread(id);
                }
            }
        }
        let factor = if self.has_breakpoint(tid, registers.rip, Owner::Spin) { 1 } else { PROBE_FACTOR };
        let doublings = repeats.min(MAX_DOUBLINGS);
        let interval = (FIRST_INTERVAL * factor) << doublings;
        let timeout = self.now() + (FIRST_TIMEOUT << doublings);
        self.thread_mut(tid)?.backoff =
            Some(Backoff { position, cpu_time, repeats, idle_time, activity, interval, timeout });
        self.set_state(tid, State::Held(Just(self.now() + interval)));
        Ok(())
    }

    /// Deschedules the thread that has the turn if it would only repeat its spin, and returns whether it would.
    pub(crate) fn keeps_spinning(&mut self, tid: Tid) -> bool {
        let Some(&Backoff { activity, interval, timeout, .. }) = self.backoff(tid) else { return false };
        let has_signal = self.scheduled(tid).is_some_and(|thread| thread.signalled)
            && SignalSets::of(tid).pending & !sys::signal_mask(tid) != 0;
        let is_idle = self.now() < timeout && self.activity(tid) == activity && !has_signal;
        if is_idle {
            self.set_state(tid, State::Held(Just(timeout.min(self.now() + interval))));
        }
        is_idle
    }
}

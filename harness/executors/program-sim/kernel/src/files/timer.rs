//! The state of timer descriptors, and the queue of those that are armed.
//!
//! As in Linux, an expiration only makes the file readable. The next `read` counts the periods and arms the timer again.

use super::Kind;
use crate::Maybe::{self, Just, Nothing};
use crate::abi::*;
use crate::shared::shared;
use crate::{FileId, Host, Kernel, Nanos};

shared! {
    /// The state of a timerfd.
    #[derive(Clone, Copy, Debug)]
    #[non_exhaustive]
    pub struct Timer {
        /// `CLOCK_REALTIME`, `CLOCK_MONOTONIC` or `CLOCK_BOOTTIME`.
        pub(crate) clock: i32,
        /// The host whose clock an absolute timer follows. A relative timer follows virtual time.
        pub(crate) host: Maybe<Host>,
        /// The time on that clock of the first expiration that has not been read, or 0 if the timer is disarmed.
        pub(crate) value: u64,
        /// The period, or 0 for a single expiration.
        pub(crate) interval: Nanos,
        /// The instant of the expiration, until it has happened. Invariant: this is the file's rank among the timers.
        pub(crate) due: Maybe<Nanos>,
    }
}

impl Timer {
    /// A disarmed timer on a clock that `timerfd_create` has accepted.
    pub fn new(clock: i32) -> Timer {
        let clock = match clock {
            CLOCK_REALTIME_ALARM => CLOCK_REALTIME,
            CLOCK_BOOTTIME_ALARM => CLOCK_BOOTTIME,
            clock => clock,
        };
        Timer { clock, host: Nothing, value: 0, interval: 0, due: Nothing }
    }

    /// Whether an expiration has not been read.
    pub(crate) fn has_expired(&self) -> bool {
        self.value != 0 && self.due.is_none()
    }

    /// The number of expirations of an expired timer whose clock reads `time`, and the value of the next one, or 0.
    pub(crate) fn expirations(&self, time: u64) -> (u64, u64) {
        if self.interval == 0 {
            return (1, 0);
        }
        let count = 1 + time.saturating_sub(self.value) / self.interval;
        // The clock is behind the value if a heal has moved the deadline.
        (count, self.value.min(time).saturating_add(count.saturating_mul(self.interval)))
    }

    /// The interval and the remaining time, as an `itimerspec`.
    pub(crate) fn setting(&self, time: u64) -> [u64; 4] {
        let next = if self.has_expired() { self.expirations(time).1 } else { self.value };
        // Zero would mean that the timer is disarmed.
        let left = if next == 0 { 0 } else { next.saturating_sub(time).max(1) };
        [self.interval / SECOND, self.interval % SECOND, left / SECOND, left % SECOND]
    }
}

impl Kernel {
    /// Replaces the state of a timer.
    pub(crate) fn store_timer(&mut self, id: FileId, timer: Timer) {
        self.cancel_timer(id);
        self.files[id].kind = Kind::Timer(timer);
        if let Just(due) = timer.due {
            self.timers.insert(due, id);
        }
    }

    /// Removes a file from the queue of timers, if it is there.
    pub(crate) fn cancel_timer(&mut self, id: FileId) {
        if let Kind::Timer(timer) = &mut self.files[id].kind
            && let Some(due) = timer.due.take()
        {
            self.timers.remove(due, id);
        }
    }

    /// Makes the timers that are due readable.
    pub(crate) fn fire_due_timers(&mut self) {
        while let Some((due, id)) = self.timers.first()
            && due <= self.now
        {
            self.cancel_timer(id);
            self.notify(id, POLLIN);
        }
    }

    /// The files and the states of the timers that wait for a reading of one of a host's clocks.
    fn absolute_timers(&self, host: Host) -> impl Iterator<Item = (FileId, Timer)> {
        self.files.keys().filter_map(move |id| match self.files.get(id)?.kind {
            Kind::Timer(timer) if timer.host == Just(host) && timer.due.is_some() => Some((id, timer)),
            _ => None,
        })
    }

    /// The readings of a host's wall clock for which timers wait.
    pub fn wall_timers(&self, host: Host) -> impl Iterator<Item = u64> {
        self.absolute_timers(host).filter(|(_, timer)| timer.clock == CLOCK_REALTIME).map(|(_, timer)| timer.value)
    }

    /// Follows a change of a host's clocks. `instant` returns the instant at which a clock has a reading.
    #[cfg(not(shim))]
    pub fn reschedule_timers(&mut self, host: Host, instant: impl Fn(i32, u64) -> Nanos) {
        let timers: Vec<_> = self.absolute_timers(host).collect();
        for (id, timer) in timers {
            self.store_timer(id, Timer { due: Just(instant(timer.clock, timer.value)), ..timer });
        }
    }
}

//! The timers of one process that are armed with an absolute deadline. The kernel holds the translated
//! deadline, so these must be armed again whenever their clock changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::calls::TimerId;
use super::deadline::{Deadline, StepBack, timespec};
use super::segment::Segment;
use crate::{Clock, data};

#[derive(Clone, Copy, Debug)]
pub(super) struct Timer {
    pub(super) deadline: Deadline,
    /// The true time that the kernel holds.
    pub(super) expiry: i64,
    /// The program's `it_interval` and flags, which are passed on unchanged.
    pub(super) interval: [i64; 2],
    pub(super) flags: u64,
}

impl Timer {
    /// The `itimerspec` for the kernel.
    pub(super) fn itimerspec(&self) -> [i64; 4] {
        let [seconds, nanos] = timespec(self.expiry);
        [self.interval[0], self.interval[1], seconds, nanos]
    }

    fn is_pending(&self) -> bool {
        self.expiry > data::now(self.deadline.clock)
    }
}

#[derive(Debug, Default)]
pub(super) struct Timers {
    /// The clocks of POSIX timers.
    clocks: BTreeMap<TimerId, Clock>,
    armed: BTreeMap<TimerId, Timer>,
    /// Timers that were armed before the last change.
    outdated: BTreeSet<TimerId>,
}

impl Timers {
    pub(super) fn create(&mut self, id: TimerId, clock: Clock) {
        self.clocks.insert(id, clock);
    }

    pub(super) fn delete(&mut self, id: TimerId) {
        self.clocks.remove(&id);
        self.disarm(id);
    }

    pub(super) fn arm(&mut self, id: TimerId, timer: Timer) {
        self.armed.insert(id, timer);
    }

    pub(super) fn disarm(&mut self, id: TimerId) {
        self.armed.remove(&id);
        self.outdated.remove(&id);
    }

    /// The clock of a timer, if that is one that can be skewed.
    pub(super) fn clock(&self, thread: i32, id: TimerId) -> Option<Clock> {
        match id {
            TimerId::Fd(fd) => data::clock_of(field(&fdinfo(thread, fd), "clockid:")?.parse().ok()?),
            TimerId::Posix(_) => self.clocks.get(&id).copied(),
        }
    }

    pub(super) fn clock_changed(&mut self, step: Option<StepBack>) {
        self.armed.retain(|_, timer| timer.is_pending());
        self.outdated = self.armed.keys().copied().collect();
        if let Some(step) = step {
            self.armed.values_mut().for_each(|timer| timer.deadline.follow(step));
        }
    }

    pub(super) fn has_outdated(&self) -> bool {
        !self.outdated.is_empty()
    }

    /// Takes the next timer that has to be armed again, with its new expiry.
    pub(super) fn next_outdated(&mut self, thread: i32, segment: &Segment) -> Option<(TimerId, Timer)> {
        while let Some(id) = self.outdated.pop_first() {
            let armed = self.armed.remove(&id).filter(|timer| timer.is_pending() && is_still_absolute(thread, id));
            if let Some(mut timer) = armed {
                let clock = timer.deadline.clock;
                timer.expiry = timer.deadline.expiry(&segment.setting(clock), data::now(clock));
                self.armed.insert(id, timer);
                return Some((id, timer));
            }
        }
        None
    }
}

/// The filter does not report that a timerfd is closed or set to a relative time.
fn is_still_absolute(thread: i32, id: TimerId) -> bool {
    let TimerId::Fd(fd) = id else { return true };
    let flags = field(&fdinfo(thread, fd), "settime flags:").and_then(|flags| i32::from_str_radix(flags, 8).ok());
    flags.is_some_and(|flags| flags & libc::TFD_TIMER_ABSTIME != 0)
}

fn fdinfo(thread: i32, fd: i32) -> String {
    fs::read_to_string(format!("/proc/{thread}/fdinfo/{fd}")).unwrap_or_default()
}

/// The value of a `name: value` line of a file in `/proc`.
///
/// `procfs_core` has no parser for `fdinfo`, and its `Status` allocates for every line, which would delay each `clone`
/// of the target.
pub(super) fn field<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim)
}

//! One skewed clock as a function of the true time. No IO.

use std::collections::BTreeMap;

use super::deadline::{Deadline, StepBack, lead};
use crate::data::{ClockSetting, ONE};
use crate::{Change, Clock, ClockError, Reading, patch};

/// For this many nanoseconds after a heal, a new deadline may stem from a reading before the heal.
const STALE_READING: i64 = 10_000_000;
/// The number of remembered deadlines from which expired ones are dropped.
const MIN_PRUNE: usize = 256;

/// A clock that behaves like one of a [`HostClock`](crate::HostClock). All times are in nanoseconds, and `now` is the
/// clock's true value.
#[derive(Clone, Debug)]
pub struct ClockModel {
    clock: Clock,
    setting: ClockSetting,
    /// The deadlines that a heal may move, by requested value. Only a wall clock has any.
    deadlines: BTreeMap<i64, Deadline>,
    prune_at: usize,
    /// The latest heal and its true time.
    healed: Option<(StepBack, i64)>,
}

impl ClockModel {
    /// A clock that shows the true time.
    pub fn new(clock: Clock) -> ClockModel {
        let setting = ClockSetting::default();
        ClockModel { clock, setting, deadlines: BTreeMap::new(), prune_at: MIN_PRUNE, healed: None }
    }

    /// Applies those of `changes` that name this clock. With `restart`, they apply to the true time.
    ///
    /// # Errors
    /// If any of the changes is invalid. The clock is then unchanged.
    pub fn change(&mut self, restart: bool, changes: &[(Clock, Change)], now: i64) -> Result<(), ClockError> {
        changes.iter().try_for_each(|(clock, change)| patch::validate(*clock, change))?;
        let from = lead(&self.setting, now);
        if restart {
            self.setting = ClockSetting::default();
        }
        for (clock, change) in changes.iter().filter(|(clock, _)| *clock == self.clock) {
            self.setting = patch::apply_change(self.setting, *clock, *change, now);
        }
        let step = StepBack { from, to: lead(&self.setting, now) };
        if step.from > step.to {
            self.deadlines.values_mut().for_each(|deadline| deadline.follow(step));
            self.healed = Some((step, now));
        }
        Ok(())
    }

    /// The time that the clock shows.
    #[inline]
    pub fn time(&self, now: i64) -> i64 {
        if self.setting.active { self.setting.skewed_time(now) } else { now }
    }

    /// The time by which the clock is ahead, if that is constant.
    pub fn constant_offset(&self) -> Option<i64> {
        let ClockSetting { base, value, rate, period, active, .. } = self.setting;
        if active { (rate == 0 && period == 0 && value >= 0).then(|| value - base) } else { Some(0) }
    }

    /// How far the clock advances in `duration` of true time, rounded down.
    #[inline]
    pub fn advance(&self, duration: i64) -> i64 {
        duration.saturating_mul(ONE + self.setting.rate) / ONE
    }

    /// The clock's state, given the number of times that it was read.
    pub fn reading(&self, now: i64, reads: u64) -> Reading {
        self.setting.reading(self.clock, now, reads)
    }

    /// The true time at which an absolute deadline expires unless the clock changes, or `i64::MAX` for never.
    pub fn expiry(&mut self, requested: i64, now: i64) -> i64 {
        let missed = self.healed.filter(|(_, at)| now - at < STALE_READING).map(|(step, _)| step);
        let new = Deadline::new(self.clock, requested, &self.setting, now, missed);
        if self.clock.is_monotonic() {
            return new.expiry(&self.setting, now);
        }
        if self.deadlines.len() >= self.prune_at {
            self.deadlines.retain(|_, deadline| deadline.has_moved() || deadline.expiry(&self.setting, now) > now);
            self.prune_at = MIN_PRUNE.max(2 * self.deadlines.len());
        }
        self.deadlines.entry(requested).or_insert(new).expiry(&self.setting, now)
    }
}

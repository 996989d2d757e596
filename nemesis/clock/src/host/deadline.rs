//! The arithmetic of absolute deadlines on a skewed clock. No IO.
//!
//! A deadline expires when the skewed clock reaches it, as in a kernel whose clock is set: a step
//! forward ends a wait early, and a step back extends it. There is one exception. When a wall clock
//! that was ahead is healed, deadlines that were computed on it move back with it. Otherwise a fault of
//! one second could block a thread for the size of its jump, long after the fault's stated end.

use crate::Clock;
use crate::data::{ClockSetting, ONE};

const SECOND: i64 = 1_000_000_000;
/// A true time that never comes.
pub(super) const NEVER: i64 = i64::MAX;

/// Nanoseconds of a `timespec`; `None` if it is invalid or too far away to ever expire.
pub(super) fn nanos([seconds, nanos]: [i64; 2]) -> Option<i64> {
    (seconds >= 0 && (0..SECOND).contains(&nanos)).then(|| seconds.checked_mul(SECOND)?.checked_add(nanos))?
}

pub(super) fn timespec(nanos: i64) -> [i64; 2] {
    [nanos / SECOND, nanos % SECOND]
}

/// How far a clock is ahead of the true time, at the peak of its strobe. Zero if it is behind.
pub(super) fn lead(setting: &ClockSetting, now: i64) -> i64 {
    let strobe = if setting.active && setting.period > 0 { setting.strobe_offset.max(0) } else { 0 };
    setting.steady(now).saturating_sub(now).saturating_add(strobe).max(0)
}

/// A change that reduces the [`lead`] of the wall clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepBack {
    /// The lead before and after. Invariant: `from > to >= 0`.
    pub(super) from: i64,
    pub(super) to: i64,
}

/// A deadline that a program has passed to the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Deadline {
    pub(super) clock: Clock,
    /// The program's value.
    pub(super) requested: i64,
    /// The value after heals.
    effective: i64,
    /// The part of `effective` that is due to the clock's lead when the deadline was computed.
    lead: i64,
}

impl Deadline {
    /// `missed` is a step that the thread can't know about, because it has not read the clock since.
    pub(super) fn new(
        clock: Clock,
        requested: i64,
        setting: &ClockSetting,
        now: i64,
        missed: Option<StepBack>,
    ) -> Deadline {
        let mut deadline = Deadline { clock, requested, effective: requested, lead: lead(setting, now) };
        // Another thread may have computed it after the step. Then it is closer to the new time.
        if let Some(step) = missed.filter(|step| requested.saturating_sub(now) > step.from.midpoint(step.to)) {
            deadline.lead = step.from;
            deadline.follow(step);
        }
        deadline
    }

    /// Moves the deadline back by as much of the step as it was computed with.
    pub(super) fn follow(&mut self, step: StepBack) {
        if self.clock == Clock::Realtime {
            self.effective -= (self.lead.min(step.from) - step.to).max(0);
            self.lead = self.lead.min(step.to);
        }
    }

    /// Whether a heal has moved the deadline.
    pub(super) fn has_moved(&self) -> bool {
        self.effective != self.requested
    }

    /// The true time at which the deadline expires under `setting`: in the past if it has expired, or
    /// [`NEVER`]. Never zero, which would disarm a timer.
    pub(super) fn expiry(&self, setting: &ClockSetting, now: i64) -> i64 {
        let reading = setting.skewed_time(now);
        if !setting.active || reading >= self.effective {
            return self.effective.saturating_sub(reading - now).max(1);
        }
        let low = reaches(setting, self.effective).max(now);
        if setting.period == 0 {
            return low;
        }
        let high = reaches(setting, self.effective.saturating_sub(setting.strobe_offset)).max(now);
        next_in_phase(setting, low, 0).min(next_in_phase(setting, high, 1))
    }
}

/// The first true time at which the clock, without its strobe, shows at least `target`.
fn reaches(setting: &ClockSetting, target: i64) -> i64 {
    let distance = i128::from(target) - i128::from(setting.value);
    let speed = i128::from(ONE + setting.rate);
    if distance <= 0 {
        return setting.base;
    }
    if speed <= 0 {
        return NEVER;
    }
    let elapsed = (distance * i128::from(ONE) + speed - 1) / speed;
    i64::try_from(i128::from(setting.base) + elapsed).unwrap_or(NEVER)
}

/// The first time from `time` on that lies in an even (0) or odd (1) period of the strobe.
fn next_in_phase(setting: &ClockSetting, time: i64, parity: i64) -> i64 {
    let elapsed = time.saturating_sub(setting.base);
    match elapsed / setting.period % 2 == parity {
        true => time,
        false => time.saturating_add(setting.period - elapsed % setting.period),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: i64 = 1_000_000 * SECOND;
    const HOUR: i64 = 3_600 * SECOND;

    fn ahead(by: i64) -> ClockSetting {
        ClockSetting { base: NOW, value: NOW + by, active: true, ..ClockSetting::default() }
    }

    fn wall(requested: i64, setting: &ClockSetting, missed: Option<StepBack>) -> Deadline {
        Deadline::new(Clock::Realtime, requested, setting, NOW, missed)
    }

    proptest! {
        #[test]
        fn expiry_matches_a_linear_search(
            offset in -300_i64..300,
            rate in prop_oneof![Just(0), Just(-ONE), -ONE * 3 / 4..8 * ONE],
            period in prop_oneof![Just(0_i64), 1_i64..40],
            other in -200_i64..200,
            elapsed in 0_i64..100,
            distance in 1_i64..300,
        ) {
            let setting = ClockSetting { rate, period, strobe_offset: other, ..ahead(offset) };
            let now = NOW + elapsed;
            let requested = setting.skewed_time(now) + distance;
            let expected = (now..now + 5_000).find(|time| setting.skewed_time(*time) >= requested).unwrap_or(NEVER);
            prop_assert_eq!(wall(requested, &setting, None).expiry(&setting, now), expected);
        }
    }

    #[test]
    fn a_heal_moves_only_deadlines_that_were_computed_ahead() {
        let healed = ClockSetting::default();
        let heal = StepBack { from: HOUR, to: 0 };
        let mut during = wall(NOW + HOUR + SECOND, &ahead(HOUR), None);
        let mut before = wall(NOW + 2 * HOUR, &healed, None);
        during.follow(heal);
        before.follow(heal);
        assert_eq!(during.expiry(&healed, NOW), NOW + SECOND);
        assert_eq!(before.expiry(&healed, NOW), NOW + 2 * HOUR);
        during.follow(heal);
        assert_eq!(during.expiry(&healed, NOW), NOW + SECOND, "a later fault does not move it again");
        assert_eq!(wall(NOW + HOUR + SECOND, &healed, Some(heal)).expiry(&healed, NOW), NOW + SECOND);
        assert_eq!(wall(NOW + SECOND, &healed, Some(heal)).expiry(&healed, NOW), NOW + SECOND);
    }

    #[test]
    fn a_deadline_from_another_thread_is_not_moved_long_after_the_heal() {
        let healed = ClockSetting::default();
        let heal = StepBack { from: 10 * SECOND, to: 0 };
        let later = NOW + HOUR;
        let deadline = Deadline::new(Clock::Realtime, later + SECOND, &healed, later, Some(heal));
        assert_eq!(deadline.expiry(&healed, later), later + SECOND);
    }

    #[test]
    fn invalid_and_unreachable_timespecs_are_not_translated() {
        assert_eq!(nanos([2, 5]), Some(2 * SECOND + 5));
        for bad in [[-1, 0], [0, -1], [0, SECOND], [i64::MAX, 0]] {
            assert_eq!(nanos(bad), None, "{bad:?}");
        }
        assert_eq!(wall(1, &ahead(HOUR), None).expiry(&ahead(HOUR), NOW), 1, "zero would disarm a timer");
    }
}

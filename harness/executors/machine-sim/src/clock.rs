//! A host's wall and monotonic clocks as functions of true time, including the effects of faults.

use std::time::Duration;

use duress_fault::{ClockChange, ClockKind, Clocks};
use duress_target_api::ClockReading;

/// The approximate wall time at the start of a run, in seconds since the Unix epoch.
pub(crate) const EPOCH: u64 = 1_700_000_000;

const SECOND: u64 = 1_000_000_000;
const MILLION: i64 = 1_000_000;
/// The monotonic time at the start of a run.
const BOOTED: u64 = 1000 * SECOND;
/// The delay of a timer on a frozen clock. It outlasts any run, and the timer is checked again when it expires.
const NEVER: u64 = 3_600 * SECOND;

/// A clock that advances at a constant rate. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LinearClock {
    /// The reading at true time `since`.
    value: u64,
    since: u64,
    /// The drift, in parts per million; -1,000,000 means frozen.
    ppm: i32,
}

impl LinearClock {
    fn value_at(&self, now: u64) -> u64 {
        self.value + scaled(now - self.since, self.ppm)
    }

    /// Runs at another rate from now on.
    fn set_rate(&mut self, ppm: i32, now: u64) {
        *self = LinearClock { value: self.value_at(now), since: now, ppm };
    }
}

/// How far a clock with drift `ppm` advances in `true_time`.
#[inline]
fn scaled(true_time: u64, ppm: i32) -> u64 {
    if ppm == 0 {
        return true_time;
    }
    // Split the product so that 64 bits suffice for any run and rate.
    let millions = true_time as i64 / MILLION;
    let rest = true_time as i64 % MILLION;
    let ppm = i64::from(ppm);
    true_time.saturating_add_signed(millions * ppm + (rest * ppm).div_euclid(MILLION))
}

/// An active clock fault and its start time.
#[derive(Clone, Copy, Debug)]
struct Skew {
    clocks: Clocks,
    change: ClockChange,
    since: u64,
}

/// A host's clocks, with their natural error and the active faults.
///
/// [`ClockKind::skew`] combines overlapping faults.
/// Healing one of several faults on a clock removes its jump or rate, but the accumulated drift remains until the last
/// fault heals. The wall clock then returns to its fault-free value. The monotonic clock never runs backwards, so it
/// keeps any lead.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// The wall clock's offset without faults; `ppm` is the drift without faults.
    ahead: i64,
    ppm: i32,
    wall: LinearClock,
    monotonic: LinearClock,
    skews: Vec<Skew>,
    /// The amplitude, flip interval and start time of the wall clock's strobe.
    strobe: Option<(i64, u64, u64)>,
    /// While the host is suspended: both readings at the suspension, and the number of suspending faults.
    suspended: Option<(u64, u64, u32)>,
    /// The time that both clocks lost to suspensions in this incarnation.
    missed: (u64, u64),
}

impl Default for Clock {
    fn default() -> Self {
        Clock::new(0, 0)
    }
}

/// The offsets of both clocks from their fault-free values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockOffsets {
    pub(crate) wall: i64,
    pub(crate) monotonic: i64,
}

impl Clock {
    /// Creates clocks with a natural wall-clock offset and drift.
    pub(crate) fn new(ahead: i64, ppm: i32) -> Clock {
        let linear = |value| LinearClock { value, since: 0, ppm };
        let wall = linear((EPOCH * SECOND).saturating_add_signed(ahead));
        let monotonic = linear(BOOTED);
        Clock { ahead, ppm, wall, monotonic, skews: Vec::new(), strobe: None, suspended: None, missed: (0, 0) }
    }

    fn natural_wall(&self) -> LinearClock {
        let value = (EPOCH * SECOND).saturating_add_signed(self.ahead) - self.missed.0;
        LinearClock { value, since: 0, ppm: self.ppm }
    }

    fn natural_monotonic(&self) -> LinearClock {
        LinearClock { value: BOOTED.saturating_sub(self.missed.1), since: 0, ppm: self.ppm }
    }

    pub(crate) fn monotonic(&self, now: u64) -> u64 {
        self.monotonic.value_at(now)
    }

    fn wall(&self, now: u64) -> u64 {
        let value = self.wall.value_at(now);
        match self.strobe {
            Some((by, every, since)) if (now - since) / every % 2 == 1 => value.saturating_add_signed(by),
            _ => value,
        }
    }

    #[inline]
    pub(crate) fn read(&self, now: u64) -> ClockReading {
        // Without faults, both clocks have advanced equally.
        let (wall, monotonic) = if self.skews.is_empty() && self.wall.since == self.monotonic.since {
            let passed = scaled(now - self.wall.since, self.ppm);
            (self.wall.value + passed, self.monotonic.value + passed)
        } else {
            (self.wall(now), self.monotonic(now))
        };
        ClockReading { wall: Duration::from_nanos(wall), monotonic: Duration::from_nanos(monotonic) }
    }

    /// The true time, not before `now`, at which the monotonic clock reaches `reading`, assuming no further faults.
    pub(crate) fn true_time_of(&self, reading: u64, now: u64) -> u64 {
        let left = reading.saturating_sub(self.monotonic(now));
        if self.monotonic.ppm == 0 || left == 0 {
            return now.saturating_add(left);
        }
        let rate = (MILLION + i64::from(self.monotonic.ppm)) as u64;
        if rate == 0 {
            return now.saturating_add(NEVER);
        }
        // Round up, and add one for intermediate rounding, so that a timer never fires early by the node's own clock.
        let whole = left / rate;
        let rest = left % rate;
        now.saturating_add(whole.saturating_mul(MILLION as u64)).saturating_add(rest * MILLION as u64 / rate + 2)
    }

    /// Injects a clock fault.
    pub(crate) fn skew(&mut self, clocks: Clocks, change: ClockChange, now: u64) {
        let skew = Skew { clocks, change, since: now };
        self.skews.push(skew);
        self.jump(&skew, false);
        self.update_rates(now);
    }

    /// Heals the matching clock fault.
    pub(crate) fn heal(&mut self, clocks: Clocks, change: ClockChange, now: u64) {
        let Some(at) = self.skews.iter().position(|skew| skew.clocks == clocks && skew.change == change) else {
            return;
        };
        let skew = self.skews.remove(at);
        self.jump(&skew, true);
        self.update_rates(now);
    }

    /// Suspends the host. The clocks are not read until it [resumes](Self::resume).
    pub(crate) fn suspend(&mut self, now: u64) {
        let suspended = self.suspended.get_or_insert((self.wall.value_at(now), self.monotonic.value_at(now), 0));
        suspended.2 += 1;
    }

    /// Ends one suspension. After the last one, the clocks continue from where they stopped.
    pub(crate) fn resume(&mut self, now: u64) {
        let Some((wall, monotonic, faults)) = &mut self.suspended else { return };
        *faults -= 1;
        if *faults > 0 {
            return;
        }
        let missed = |linear: &mut LinearClock, suspended_at: u64| {
            // The clock may have been set back meanwhile.
            let missed = linear.value_at(now).saturating_sub(suspended_at);
            linear.value = linear.value.saturating_sub(missed);
            missed
        };
        let missed = (missed(&mut self.wall, *wall), missed(&mut self.monotonic, *monotonic));
        self.missed = (self.missed.0 + missed.0, self.missed.1 + missed.1);
        self.suspended = None;
    }

    /// Whether the host is suspended.
    pub(crate) fn suspended(&self) -> bool {
        self.suspended.is_some()
    }

    /// By how many nanoseconds the monotonic clock is behind because the host was suspended.
    pub(crate) fn missed(&self) -> u64 {
        self.missed.1
    }

    /// Resets the clocks for a restarted process, dropping any monotonic lead, and reapplies the active faults.
    pub(crate) fn restart(&mut self, now: u64) {
        let skews = std::mem::take(&mut self.skews);
        (self.suspended, self.missed) = (None, (0, 0));
        (self.wall, self.monotonic) = (self.natural_wall(), self.natural_monotonic());
        for skew in skews {
            self.skew(skew.clocks, skew.change, now);
        }
    }

    fn jump(&mut self, skew: &Skew, back: bool) {
        let ClockChange::Jump(by) = skew.change else { return };
        if skew.clocks != Clocks::Monotonic {
            self.wall.value = self.wall.value.saturating_add_signed(if back { by.saturating_neg() } else { by });
        }
        if skew.clocks != Clocks::Wall && !back {
            self.monotonic.value = self.monotonic.value.saturating_add(u64::try_from(by).unwrap_or(0));
        }
    }

    /// Sets each clock to the rate of its active faults, or to its natural rate if there are none.
    fn update_rates(&mut self, now: u64) {
        let [wall, monotonic] = [ClockKind::Wall, ClockKind::Monotonic]
            .map(|kind| kind.skew(self.skews.iter().map(|skew| (skew.clocks, skew.change))));
        let strobe = wall.and_then(|skew| skew.strobe);
        self.strobe = strobe.map(|(index, by, every)| (by, nanos(every).max(1), self.skews[index].since));
        match wall {
            Some(skew) => self.wall.set_rate(self.drift_under(skew.ppm), now),
            None => self.wall = self.natural_wall(),
        }
        let own = self.natural_monotonic();
        match monotonic {
            Some(skew) => self.monotonic.set_rate(self.drift_under(skew.ppm), now),
            None if self.monotonic.value_at(now) <= own.value_at(now) => self.monotonic = own,
            None => self.monotonic.set_rate(own.ppm, now),
        }
    }

    /// Adds the natural drift to that of the faults, in parts per million.
    pub(crate) fn drift_under(&self, ppm: i32) -> i32 {
        const STOPPED: i32 = -MILLION as i32;
        if ppm == STOPPED { STOPPED } else { ppm.saturating_add(self.ppm).max(STOPPED) }
    }

    /// The offsets from the fault-free readings.
    pub(crate) fn ahead(&self, now: u64) -> ClockOffsets {
        let ahead = |value: u64, own: LinearClock| value as i64 - own.value_at(now) as i64;
        ClockOffsets {
            wall: ahead(self.wall(now), self.natural_wall()),
            monotonic: ahead(self.monotonic(now), self.natural_monotonic()),
        }
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX >> 8)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The extra drift of the wall and monotonic clocks.
    fn skewed_ppm(clock: &Clock) -> (i32, i32) {
        (clock.wall.ppm - clock.ppm, clock.monotonic.ppm - clock.ppm)
    }

    fn skewed(ppm: i32) -> Clock {
        let mut clock = Clock::default();
        clock.skew(Clocks::All, ClockChange::Rate(ppm), 12_345);
        clock
    }

    #[test]
    fn timers_wait_for_the_nodes_own_clock() {
        for ppm in [-999_999, -400_000, -17, 0, 3, 999_983, 5_000_000] {
            let clock = skewed(ppm);
            for left in [0, 1, 2, 999, 1_000_000_007] {
                let reading = clock.monotonic(777_777) + left;
                let at = clock.true_time_of(reading, 777_777);
                assert!(clock.monotonic(at) >= reading, "{ppm} ppm, {left} ns");
                assert!(clock.monotonic(at) <= reading + 50, "{ppm} ppm, {left} ns");
            }
        }
    }

    #[test]
    fn timers_do_not_fire_on_frozen_clock() {
        let mut clock = Clock::default();
        clock.skew(Clocks::Monotonic, ClockChange::Freeze, 5);
        assert_eq!(clock.monotonic(5), clock.monotonic(SECOND));
        assert!(clock.true_time_of(clock.monotonic(5) + 1, SECOND) >= NEVER);
        assert_eq!(clock.ahead(SECOND).wall, 0);
        clock.heal(Clocks::Monotonic, ClockChange::Freeze, SECOND);
        assert_eq!(clock.ahead(SECOND), ClockOffsets::default());
    }

    #[test]
    fn a_change_of_rate_moves_no_clock() {
        let mut clock = skewed(250_000);
        let before = clock.read(9_000_000);
        clock.skew(Clocks::All, ClockChange::Rate(-500_000), 9_000_000);
        assert_eq!(clock.read(9_000_000), before);
        assert_eq!(skewed_ppm(&clock), (-375_000, -375_000));
    }

    #[test]
    fn a_strobe_flips_back_and_forth() {
        let mut clock = Clock::new(7, 0);
        let strobe = ClockChange::Strobe { by: -500, every: Duration::from_nanos(10) };
        clock.skew(Clocks::Wall, strobe, 100);
        let ahead: Vec<i64> = [100, 109, 110, 119, 120, 130].map(|now| clock.ahead(now).wall).to_vec();
        assert_eq!(ahead, [0, 0, -500, -500, 0, -500]);
        clock.heal(Clocks::Wall, strobe, 130);
        assert_eq!(clock.ahead(130).wall, 0);
    }

    #[test]
    fn restart_reapplies_active_skews() {
        let mut clock = Clock::default();
        let jump = ClockChange::Jump(300);
        clock.skew(Clocks::All, jump, 0);
        clock.skew(Clocks::Monotonic, ClockChange::Rate(1_000_000), 0);
        assert_eq!(clock.ahead(1_000), ClockOffsets { wall: 300, monotonic: 1_300 });
        clock.restart(1_000);
        assert_eq!(clock.ahead(1_000), ClockOffsets { wall: 300, monotonic: 300 });
        clock.heal(Clocks::All, jump, 1_000);
        clock.heal(Clocks::Monotonic, ClockChange::Rate(1_000_000), 1_000);
        assert_eq!(clock.ahead(1_000), ClockOffsets { wall: 0, monotonic: 300 }, "a monotonic clock can't go back");
        clock.restart(2_000);
        assert_eq!(clock.ahead(2_000), ClockOffsets::default());
    }

    fn any_change() -> impl Strategy<Value = (Clocks, ClockChange)> {
        let clocks = prop_oneof![Just(Clocks::Wall), Just(Clocks::Monotonic), Just(Clocks::All)];
        let change = prop_oneof![
            (-5_000_000_000i64..5_000_000_000).prop_map(ClockChange::Jump),
            (-1_000_000i32..9_000_000).prop_map(ClockChange::Rate),
            (-5_000i64..5_000, 1u64..5_000)
                .prop_map(|(by, every)| ClockChange::Strobe { by, every: Duration::from_nanos(every) }),
            Just(ClockChange::Freeze),
        ];
        (clocks, change)
    }

    proptest! {
        /// For any sequence of injections and heals, the monotonic clock never runs backwards and the wall clock ends
        /// at its fault-free value.
        #[test]
        fn clocks_recover_from_anything(
            own in -200_000i32..200_000,
            steps in proptest::collection::vec((any_change(), 0u64..3_000_000_000, any::<bool>()), 1..12),
        ) {
            let mut clock = Clock::new(-77, own);
            let mut now = 0;
            let mut last = 0;
            let mut active = Vec::new();
            for ((clocks, change), pause, heal) in steps {
                now += pause;
                prop_assert!(clock.monotonic(now) >= last);
                last = clock.monotonic(now);
                if heal && !active.is_empty() {
                    let (clocks, change) = active.remove(pause as usize % active.len());
                    clock.heal(clocks, change, now);
                } else {
                    active.push((clocks, change));
                    clock.skew(clocks, change, now);
                }
                prop_assert!(clock.monotonic(now) >= last);
                last = clock.monotonic(now);
            }
            for (clocks, change) in active {
                clock.heal(clocks, change, now);
                prop_assert!(clock.monotonic(now) >= last);
                last = clock.monotonic(now);
            }
            prop_assert_eq!(clock.ahead(now).wall, 0);
            let reading = (clock.read(now).wall.as_nanos() as u64, clock.read(now).monotonic.as_nanos() as u64);
            prop_assert_eq!(reading, (clock.wall(now), clock.monotonic(now)));
            prop_assert!(clock.ahead(now).monotonic >= 0);
            prop_assert_eq!(skewed_ppm(&clock), (0, 0));
        }
    }
}

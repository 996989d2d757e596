//! Divides a schedule into rounds.
//!
//! A run with rounds heals all faults and waits for recovery at each multiple of the round's length. The schedule's clock
//! stands still meanwhile, so the times of a schedule count only the rounds themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{TimedFault, Trigger};

/// The rounds of a main phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rounds {
    /// The length of every round but the last, which may be shorter. Invariant: 0 < `length` <= `total`.
    pub length: Duration,
    /// The length of the main phase.
    pub total: Duration,
}

impl Rounds {
    /// The rounds of a main phase that lasts for `total`. Without a `length`, there is one.
    pub fn new(length: Option<Duration>, total: Duration) -> Rounds {
        let total = total.max(Duration::from_nanos(1));
        Rounds { length: length.unwrap_or(total).clamp(Duration::from_nanos(1), total), total }
    }

    /// The number of rounds, which is at least 1.
    pub fn count(&self) -> usize {
        usize::try_from(self.total.as_nanos().div_ceil(self.length.as_nanos())).unwrap_or(usize::MAX)
    }

    /// The time at which a round starts. Rounds are numbered from 0.
    pub fn start(&self, round: usize) -> Duration {
        self.length.saturating_mul(u32::try_from(round).unwrap_or(u32::MAX))
    }

    /// The time from the start of a round to its end.
    pub fn duration(&self, round: usize) -> Duration {
        self.length.min(self.total.saturating_sub(self.start(round)))
    }

    /// The round that has this time. The end of the main phase belongs to the last one.
    pub fn containing(&self, time: Duration) -> usize {
        usize::try_from(time.as_nanos() / self.length.as_nanos()).unwrap_or(usize::MAX).min(self.count() - 1)
    }

    /// The faults of each round, with times that count from its start.
    ///
    /// A fault belongs to the round of its fixed time, or to the latest round of the faults that it waits for. One that
    /// waits only for an event belongs to the first. A trigger no longer waits for the faults of earlier rounds.
    pub fn split(&self, faults: &[TimedFault]) -> Vec<Vec<TimedFault>> {
        let assigned = self.assign(faults);
        let mut rounds = vec![Vec::new(); self.count()];
        for timed in faults {
            let (mut timed, round) = (timed.clone(), assigned[&timed.number]);
            if let Some(time) = timed.fixed_time_mut() {
                *time -= self.start(round);
            }
            if let Some(awaited) = timed.when.as_mut().and_then(Trigger::awaited_mut) {
                awaited.retain(|number| assigned.get(number).is_none_or(|other| *other == round));
            }
            rounds[round].push(timed);
        }
        rounds
    }

    /// The inverse of [`split`](Self::split). The faults must have distinct numbers.
    pub fn join(&self, rounds: Vec<Vec<TimedFault>>) -> Vec<TimedFault> {
        let mut all = Vec::new();
        for (round, faults) in rounds.into_iter().enumerate() {
            for mut timed in faults {
                if let Some(time) = timed.fixed_time_mut() {
                    *time += self.start(round);
                }
                all.push(timed);
            }
        }
        all
    }

    /// The round of each fault, by number.
    fn assign(&self, faults: &[TimedFault]) -> BTreeMap<u64, usize> {
        let mut assigned = BTreeMap::new();
        for timed in faults {
            assigned.insert(timed.number, timed.fixed_time().map_or(0, |time| self.containing(time)));
        }
        // Each pass but the last moves a fault to a later round, so this ends even if triggers form a cycle.
        let mut has_changed = self.count() > 1;
        while std::mem::take(&mut has_changed) {
            for timed in faults {
                let Some((awaited, _)) = timed.when.as_ref().and_then(Trigger::awaited) else { continue };
                let latest = awaited.iter().filter_map(|number| assigned.get(number)).max().copied().unwrap_or(0);
                if latest > assigned[&timed.number] {
                    assigned.insert(timed.number, latest);
                    has_changed = true;
                }
            }
        }
        assigned
    }
}

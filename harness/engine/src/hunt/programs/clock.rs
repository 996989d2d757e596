//! Converts between the clock of a history and that of its schedule, which stands still between two rounds.

use std::ops::Range;
use std::time::Duration;

use duress_core::history::{Event, EventKind, Phase};
use duress_fault::Rounds;

/// The rounds that a run has had. Times of the history are in nanoseconds.
#[derive(Clone, Debug)]
pub(super) struct ScheduleClock {
    pub(super) rounds: Rounds,
    /// Each round lasts until its faults are healed. One that has not ended lasts until `u64::MAX`.
    periods: Vec<Range<u64>>,
}

impl ScheduleClock {
    pub(super) fn new(events: &[Event], rounds: Rounds) -> ScheduleClock {
        let mut periods: Vec<Range<u64>> = Vec::new();
        for event in events {
            let EventKind::Phase { phase } = event.kind else { continue };
            if let Some(current) = periods.last_mut() {
                current.end = current.end.min(event.time.0);
            }
            if phase == Phase::Main {
                periods.push(event.time.0..u64::MAX);
            }
        }
        ScheduleClock { rounds, periods }
    }

    /// The number of rounds that have begun.
    pub(super) fn begun_rounds(&self) -> usize {
        self.periods.len()
    }

    /// Whether the first round had not begun at this time.
    pub(super) fn is_startup(&self, time: u64) -> bool {
        self.periods.first().is_none_or(|first| time < first.start)
    }

    /// The round that was in progress at this time, if any.
    pub(super) fn round_at(&self, time: u64) -> Option<usize> {
        self.periods.iter().rposition(|period| (period.start..=period.end).contains(&time))
    }

    /// The time from the start of the first round to the start of another, including the recoveries in between.
    pub(super) fn real_start(&self, round: usize) -> Option<Duration> {
        Some(Duration::from_nanos(self.periods.get(round)?.start - self.periods[0].start))
    }

    /// The time of the schedule, in the whole microseconds that a scenario file can have. It is zero during the start-up.
    pub(super) fn on_schedule(&self, time: u64) -> Duration {
        let Some(round) = self.periods.iter().rposition(|period| period.start <= time) else { return Duration::ZERO };
        let mut elapsed = Duration::from_micros((time - self.periods[round].start) / 1_000);
        if round + 1 < self.rounds.count() {
            // Healing can outlast a round, and still belongs to it.
            elapsed = elapsed.min(self.rounds.length - Duration::from_micros(1));
        }
        self.rounds.start(round) + elapsed
    }

    /// The time of the history at which the schedule reached `time`. `u64::MAX` if that round never began.
    pub(super) fn on_history(&self, time: Duration) -> u64 {
        let round = self.rounds.containing(time);
        let elapsed = u64::try_from((time - self.rounds.start(round)).as_nanos()).unwrap_or(u64::MAX);
        self.periods.get(round).map_or(u64::MAX, |period| period.start.saturating_add(elapsed))
    }

    /// The time of the history at which the last round ended.
    pub(super) fn end(&self) -> u64 {
        self.periods.last().map_or(u64::MAX, |last| last.end)
    }

    /// The time of the schedule at which the last round that has begun was due to end.
    pub(super) fn scheduled_end(&self) -> Duration {
        let last = self.periods.len().saturating_sub(1);
        self.rounds.start(last) + self.rounds.duration(last)
    }
}

#[cfg(test)]
mod tests {
    use duress_core::history::Time;

    use super::*;

    #[test]
    fn the_schedule_stands_still_between_rounds() {
        let ms = |count: u64| count * 1_000_000;
        let millis = Duration::from_millis;
        let phases = [(500, Phase::Main), (1_600, Phase::Recovery), (4_000, Phase::Main), (5_000, Phase::Recovery)];
        let events = phases.map(|(at, phase)| Event { time: Time(ms(at)), kind: EventKind::Phase { phase } });
        let clock = ScheduleClock::new(&events, Rounds::new(Some(millis(1_000)), millis(3_000)));
        let times = [100, 700, 1_550, 3_000, 4_250];
        assert_eq!(times.map(|at| clock.on_schedule(ms(at)).as_millis()), [0, 200, 999, 999, 1_250]);
        assert_eq!(times.map(|at| clock.round_at(ms(at))), [None, Some(0), Some(0), None, Some(1)]);
        assert_eq!([200, 1_250, 2_100].map(|at| clock.on_history(millis(at))), [ms(700), ms(4_250), u64::MAX]);
        assert_eq!((clock.scheduled_end(), clock.real_start(1)), (millis(2_000), Some(millis(3_500))));
    }
}

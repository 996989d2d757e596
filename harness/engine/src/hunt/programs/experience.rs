//! The measurements that a search makes of its target: the time of a failover, and the costs of a start and of a round.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_hunt::GRACE;
use duress_hunt::checklist::Traffic;

/// The number of failovers from which their duration is estimated.
const MAX_FAILOVERS: usize = 200;
/// A target that hands over at once still needs time for its clients to notice.
const MIN_FAILOVER: Duration = Duration::from_millis(200);
/// A varied run is abandoned once it has taken this many times the median, and at least `MIN_RUN_LIMIT`.
const RUN_LIMIT_FACTOR: u32 = 15;
const MIN_RUN_LIMIT: Duration = Duration::from_secs(20);
/// Abandoned runs may take this many such limits in all, and a quarter of the search's time. Beyond that, the limit falls
/// to `MIN_LIMIT_FACTOR` times the median.
const FULL_LIMITS: u32 = 2;
const MIN_LIMIT_FACTOR: u32 = 4;
/// The number of recent runs behind each median. The machine's load changes over time.
const RECENT_RUNS: usize = 15;
/// The rounds of a run cost this many times as much as its start, which then takes a tenth of the run. Further rounds would
/// gain little, and make shrinking slower.
const ROUNDS_PER_START: f64 = 9.0;
/// The script of more rounds would approach the size limit of a scenario file.
const MAX_ROUNDS: usize = 40;
/// A run must end before it is overdue even if its rounds cost this many times the estimate. The load of varied runs
/// differs by about that factor.
const COST_MARGIN: u32 = 2;
/// The same before any run has had several rounds. The first runs know no events, so they have fewer faults.
const FIRST_COST_MARGIN: u32 = 4;

/// The time after which a simulated run of this duration is abandoned, if neither `--time-limit` nor earlier runs limit
/// it. The slowest supported runtime simulates a second in about a ninth of one.
pub(super) fn default_run_limit(duration: Duration) -> Duration {
    duration.saturating_mul(4).max(Duration::from_secs(120))
}

/// The wall-clock time that a run has taken.
#[derive(Clone, Copy, Debug)]
pub(super) struct RunCost {
    /// The part that does not grow with the rounds: starting the cluster, and ending it.
    pub(super) start: Duration,
    /// The rest, which includes the recoveries.
    pub(super) rounds: Duration,
    /// The time of the schedule that those rounds have covered.
    pub(super) scheduled: Duration,
}

#[derive(Default)]
pub(super) struct Experience {
    /// That of the first run which has shown it.
    pub(super) traffic: Option<Traffic>,
    /// The first failovers, in milliseconds.
    failovers: Vec<u32>,
    /// The costs of the latest runs with faults.
    costs: Vec<RunCost>,
    /// The wall-clock times of the latest varied runs, for one of their rounds.
    runs: Vec<Duration>,
    /// The wall-clock time of all varied runs that finished.
    finished: Duration,
    /// The part of that for runs with one round.
    finished_single: Duration,
    /// The wall-clock time of the varied runs that were abandoned.
    abandoned: Duration,
}

fn median<T: Copy + Ord>(values: impl IntoIterator<Item = T>) -> Option<T> {
    let mut sorted = Vec::from_iter(values);
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied()
}

fn add_recent<T>(recent: &mut Vec<T>, value: T) {
    recent.insert(0, value);
    recent.truncate(RECENT_RUNS);
}

impl Experience {
    pub(super) fn add_failovers(&mut self, milliseconds: &[u32]) {
        self.failovers.extend(milliseconds.iter().take(MAX_FAILOVERS - self.failovers.len()));
    }

    pub(super) fn add_cost(&mut self, cost: RunCost) {
        add_recent(&mut self.costs, cost);
    }

    pub(super) fn add_run(&mut self, elapsed: Duration, rounds: usize) {
        add_recent(&mut self.runs, elapsed / rounds as u32);
        self.finished += elapsed;
        if rounds == 1 {
            self.finished_single += elapsed;
        }
    }

    pub(super) fn add_abandoned(&mut self, elapsed: Duration) {
        self.abandoned += elapsed;
    }

    /// A failover time near the typical one.
    pub(super) fn failover(&self, seed: Seed) -> Option<Duration> {
        let typical = Duration::from_millis(median(self.failovers.iter().copied())?.into()).max(MIN_FAILOVER);
        Some(typical.mul_f64(seed.derive("failover").decide(&[0]).log_uniform(0.8, 1.5)))
    }

    /// The share of the varied runs' time that went to runs with one round. It is 1 before any has finished.
    pub(super) fn single_round_share(&self) -> f64 {
        if self.finished.is_zero() { 1.0 } else { self.finished_single.div_duration_f64(self.finished) }
    }

    /// The number of rounds of this length that makes a start worthwhile, and fits the time that is `left`.
    pub(super) fn rounds(&self, length: Duration, left: Duration) -> usize {
        let Some((start, round)) = self.estimate(length) else { return 1 };
        let wanted = (start.mul_f64(ROUNDS_PER_START).div_duration_f64(round)).round() as usize;
        wanted.min(self.affordable_rounds(length, left)).clamp(1, MAX_ROUNDS)
    }

    /// The number of rounds of this length that fits the time that is `left`. It is at least 1.
    pub(super) fn affordable_rounds(&self, length: Duration, left: Duration) -> usize {
        let Some((start, round)) = self.estimate(length) else { return 1 };
        let margin = if self.finished > self.finished_single { COST_MARGIN } else { FIRST_COST_MARGIN };
        let available = left.saturating_sub(start).min(left.saturating_add(GRACE).saturating_sub(start) / margin);
        (available.div_duration_f64(round) as usize).max(1)
    }

    /// The typical costs of a start, and of a round of this length.
    fn estimate(&self, length: Duration) -> Option<(Duration, Duration)> {
        let start = median(self.costs.iter().map(|cost| cost.start))?;
        let rounds: Duration = self.costs.iter().map(|cost| cost.rounds).sum();
        let scheduled: Duration = self.costs.iter().map(|cost| cost.scheduled).sum();
        Some((start, rounds.mul_f64(length.div_duration_f64(scheduled)).max(Duration::from_millis(1))))
    }

    /// The time after which a varied run of this many rounds is abandoned. Computation takes no virtual time, so one loop
    /// that waits for the clock could otherwise use up the whole hunt. So could a storm of messages that many faults cause.
    pub(super) fn run_limit(&self, rounds: usize) -> Option<Duration> {
        let typical = median(self.runs.iter().copied())?;
        let start = median(self.costs.iter().map(|cost| cost.start)).unwrap_or_default();
        // The runs behind the median may have shared their start among many rounds.
        let first_round = typical.max(start);
        let full = (first_round * RUN_LIMIT_FACTOR).max(MIN_RUN_LIMIT);
        let left = (full * FULL_LIMITS + self.finished / 3).saturating_sub(self.abandoned);
        let later_rounds = typical * MIN_LIMIT_FACTOR * (rounds as u32 - 1);
        Some(left.clamp(first_round * MIN_LIMIT_FACTOR, full) + later_rounds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_a_run_follows_the_recent_runs_but_not_an_outlier() {
        let mut experience = Experience::default();
        assert_eq!(experience.run_limit(1), None);
        let mut limit_after = |seconds| {
            experience.add_run(Duration::from_secs(seconds), 1);
            experience.run_limit(1).map(|limit| limit.as_secs())
        };
        assert_eq!([1, 1, 500].map(&mut limit_after), [Some(20); 3]);
        assert_eq!([4; RECENT_RUNS].map(&mut limit_after).last(), Some(&Some(60)));
        assert_eq!(experience.run_limit(11), Some(Duration::from_secs(220)));
    }

    #[test]
    fn frequent_runaways_get_a_bounded_share_of_the_time() {
        let mut experience = Experience::default();
        let mut abandon_after = |runs| {
            (0..runs).for_each(|_| experience.add_run(Duration::from_secs(1), 1));
            let limit = experience.run_limit(1).unwrap();
            experience.add_abandoned(limit);
            limit.as_secs()
        };
        assert_eq!([1; 5].map(&mut abandon_after), [20, 20, 4, 4, 4]);
        assert_eq!(abandon_after(100), 20, "a rare long run gets the full limit again");
    }

    #[test]
    fn an_expensive_start_gets_more_rounds_as_long_as_they_fit() {
        let length = Duration::from_secs(4);
        let seconds = Duration::from_secs;
        let rounds = |start_ms, left_s| {
            let mut experience = Experience::default();
            experience.add_cost(RunCost {
                start: Duration::from_millis(start_ms),
                rounds: seconds(1),
                scheduled: length,
            });
            experience.rounds(length, seconds(left_s))
        };
        assert_eq!(Experience::default().rounds(length, seconds(600)), 1);
        assert_eq!([50, 1_000, 3_000, 60_000].map(|start| rounds(start, 600)), [1, 9, 27, MAX_ROUNDS]);
        assert_eq!([100, 48, 7, 2].map(|left| rounds(3_000, left)), [27, 15, 4, 1]);
    }
}

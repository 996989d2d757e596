//! The knowledge that a search gains about its target: the time of a failover, and the cost of a run.

use std::time::Duration;

use duress_core::seed::Seed;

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
/// The number of recent runs behind that median. The machine's load changes over time.
const RECENT_RUNS: usize = 15;

/// The time after which a simulated run of this duration is abandoned, if neither `--time-limit` nor earlier runs limit
/// it. The slowest supported runtime simulates a second in about a ninth of one.
pub(super) fn default_run_limit(duration: Duration) -> Duration {
    duration.saturating_mul(4).max(Duration::from_secs(120))
}

#[derive(Default)]
pub(super) struct Experience {
    /// The first failovers, in milliseconds.
    failovers: Vec<u32>,
    /// The wall-clock times of the latest varied runs.
    runs: Vec<Duration>,
    /// The wall-clock time of all varied runs that finished.
    finished: Duration,
    /// The same for those that were abandoned.
    abandoned: Duration,
}

fn median<T: Copy + Ord>(values: &[T]) -> Option<T> {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied()
}

impl Experience {
    pub(super) fn add_failovers(&mut self, milliseconds: &[u32]) {
        self.failovers.extend(milliseconds.iter().take(MAX_FAILOVERS - self.failovers.len()));
    }

    pub(super) fn add_run(&mut self, elapsed: Duration) {
        self.runs.insert(0, elapsed);
        self.runs.truncate(RECENT_RUNS);
        self.finished += elapsed;
    }

    pub(super) fn add_abandoned(&mut self, elapsed: Duration) {
        self.abandoned += elapsed;
    }

    /// A failover time near the typical one.
    pub(super) fn failover(&self, seed: Seed) -> Option<Duration> {
        let typical = Duration::from_millis(median(&self.failovers)?.into()).max(MIN_FAILOVER);
        Some(typical.mul_f64(seed.derive("failover").decide(&[0]).log_uniform(0.8, 1.5)))
    }

    /// The time after which a varied run is abandoned. Computation takes no virtual time, so one loop that waits for the
    /// clock could otherwise use up the whole hunt. So could a storm of messages that many faults cause.
    pub(super) fn run_limit(&self) -> Option<Duration> {
        let typical = median(&self.runs)?;
        let full = (typical * RUN_LIMIT_FACTOR).max(MIN_RUN_LIMIT);
        let left = (full * FULL_LIMITS + self.finished / 3).saturating_sub(self.abandoned);
        Some(left.clamp(typical * MIN_LIMIT_FACTOR, full))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_a_run_follows_the_recent_runs_but_not_an_outlier() {
        let mut experience = Experience::default();
        assert_eq!(experience.run_limit(), None);
        let mut limit_after = |seconds| {
            experience.add_run(Duration::from_secs(seconds));
            experience.run_limit().map(|limit| limit.as_secs())
        };
        assert_eq!([1, 1, 500].map(&mut limit_after), [Some(20); 3]);
        assert_eq!([4; RECENT_RUNS].map(&mut limit_after).last(), Some(&Some(60)));
    }

    #[test]
    fn frequent_runaways_get_a_bounded_share_of_the_time() {
        let mut experience = Experience::default();
        let mut abandon_after = |runs| {
            (0..runs).for_each(|_| experience.add_run(Duration::from_secs(1)));
            let limit = experience.run_limit().unwrap();
            experience.add_abandoned(limit);
            limit.as_secs()
        };
        assert_eq!([1; 5].map(&mut abandon_after), [20, 20, 4, 4, 4]);
        assert_eq!(abandon_after(100), 20, "a rare long run gets the full limit again");
    }
}

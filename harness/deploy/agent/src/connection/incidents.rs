//! Unplanned events on a host that are reported with the verdict.

use std::time::Duration;

/// Clock drift of up to this many nanoseconds is not reported.
const NOTICED: i64 = 20_000_000;

/// How far a host's wall clock is ahead of this machine's, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Ahead {
    pub(crate) by: i64,
    /// The measurement's error bound, in nanoseconds.
    pub(crate) within: i64,
}

/// The incidents of one host.
#[derive(Debug, Default)]
pub(crate) struct Mishaps {
    /// The largest confirmed drift of the host's real clock, in nanoseconds. Negative if it lost time.
    gained: i64,
    /// The total time for which the host was disconnected.
    pub(crate) gone: Duration,
}

impl Mishaps {
    /// Records the drift between the first measurement and the current one.
    pub(crate) fn compare(&mut self, first: Ahead, now: Ahead) {
        let gained = now.by - first.by;
        if gained.abs() - first.within - now.within > NOTICED.max(self.gained.abs()) {
            self.gained = gained;
        }
    }

    /// Returns one message per incident.
    pub(crate) fn told(&self, host: &str) -> Vec<String> {
        let mut told = Vec::new();
        if self.gained != 0 {
            let (how, by) = (if self.gained > 0 { "gained" } else { "lost" }, self.gained.abs() / 1_000_000);
            told.push(format!("the real clock of {host} {how} {by} ms against this machine's"));
        }
        if !self.gone.is_zero() {
            let gone = self.gone.as_millis();
            told.push(format!("the connection to {host} was gone for {gone} ms, and its network with it"));
        }
        told
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_wanders_is_told_though_it_comes_back_and_a_slow_answer_is_none() {
        let ahead = |by: i64, within: i64| Ahead { by: by * 1_000_000, within: within * 1_000_000 };
        let (mut mishaps, first) = (Mishaps::default(), ahead(5_000, 1));
        mishaps.compare(first, ahead(5_300, 300));
        assert!(mishaps.told("n1").is_empty());
        mishaps.compare(first, ahead(4_900, 1));
        mishaps.compare(first, first);
        assert_eq!(mishaps.told("n1"), ["the real clock of n1 lost 100 ms against this machine's"]);
    }
}

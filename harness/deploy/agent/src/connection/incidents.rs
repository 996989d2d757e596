//! What happens to a host that nobody has asked for, and who reads the verdict should know.

use std::time::Duration;

/// A real clock that gains or loses no more nanoseconds than this is not worth a word.
const NOTICED: i64 = 20_000_000;

/// How far a host's wall clock is ahead of this machine's, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Ahead {
    pub(crate) by: i64,
    /// By how much that may be wrong.
    pub(crate) within: i64,
}

/// Those of one host.
#[derive(Debug, Default)]
pub(crate) struct Mishaps {
    /// The most that its real clock has certainly gained, or lost, in nanoseconds.
    gained: i64,
    /// For how long the connection to it was gone, in all.
    pub(crate) gone: Duration,
}

impl Mishaps {
    /// Its clock was looked at again.
    pub(crate) fn compare(&mut self, first: Ahead, now: Ahead) {
        let gained = now.by - first.by;
        if gained.abs() - first.within - now.within > NOTICED.max(self.gained.abs()) {
            self.gained = gained;
        }
    }

    /// In words.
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

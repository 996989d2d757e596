//! Unplanned events on a host that are reported with the verdict.

use std::time::Duration;

/// Clock drift of up to this many nanoseconds is not reported.
const DRIFT_THRESHOLD: i64 = 20_000_000;

/// How far a host's wall clock is ahead of this machine's, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MeasuredOffset {
    pub(crate) nanos: i64,
    /// The measurement's error bound, in nanoseconds.
    pub(crate) uncertainty: i64,
}

/// The incidents of one host.
#[derive(Debug, Default)]
pub(crate) struct HostIncidents {
    /// The largest confirmed drift of the host's real clock, in nanoseconds. Negative if it lost time.
    drift: i64,
    /// The total time for which the host was disconnected.
    pub(crate) downtime: Duration,
}

impl HostIncidents {
    /// Records the drift between the first measurement and the current one.
    pub(crate) fn record_offset(&mut self, first: MeasuredOffset, now: MeasuredOffset) {
        let drift = now.nanos - first.nanos;
        if drift.abs() - first.uncertainty - now.uncertainty > DRIFT_THRESHOLD.max(self.drift.abs()) {
            self.drift = drift;
        }
    }

    /// Returns one message per incident.
    pub(crate) fn messages(&self, host: &str) -> Vec<String> {
        let mut messages = Vec::new();
        if self.drift != 0 {
            let direction = if self.drift > 0 { "gained" } else { "lost" };
            let millis = self.drift.abs() / 1_000_000;
            messages.push(format!("the wall clock of {host} {direction} {millis} ms relative to the controller"));
        }
        if !self.downtime.is_zero() {
            let downtime = self.downtime.as_millis();
            messages.push(format!("{host} was disconnected from the controller and the network for {downtime} ms"));
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_transient_drift_but_not_slow_replies() {
        let offset = |millis: i64, uncertainty: i64| MeasuredOffset {
            nanos: millis * 1_000_000,
            uncertainty: uncertainty * 1_000_000,
        };
        let mut incidents = HostIncidents::default();
        let first = offset(5_000, 1);
        incidents.record_offset(first, offset(5_300, 300));
        assert!(incidents.messages("n1").is_empty());
        incidents.record_offset(first, offset(4_900, 1));
        incidents.record_offset(first, first);
        assert_eq!(incidents.messages("n1"), ["the wall clock of n1 lost 100 ms relative to the controller"]);
    }
}

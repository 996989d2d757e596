//! The decisions in which simulated and real runs differ.

use std::time::Duration;

const MIN_PROBE_BACKOFF: Duration = Duration::from_millis(20);

/// The parameters of the lifecycle that depend on the driver.
///
/// One further difference is not a parameter: the simulator issues each final operation once, whereas real runs retry
/// and continue it with [`FinalRead`](crate::FinalRead).
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    /// The longest pause between two probes of a node. Real systems may take minutes to recover, and a growing pause
    /// keeps the probes from flooding the history.
    max_probe_backoff: Duration,
    /// Whether the remaining nodes are healed after a quorum has failed to serve. Real hosts must be left without
    /// faults; a simulated cluster is simply discarded.
    pub(crate) heal_after_failed_quorum: bool,
    /// If all slots finish before the minimum time, whether the main phase ends at that time rather than lasting its
    /// full time. Idle time is expensive only in a real run.
    pub(crate) end_at_min_time: bool,
    /// Whether the read-back has a time budget. The simulator bounds the number of events instead.
    pub(crate) limit_read_back: bool,
}

impl Profile {
    /// The simulator's parameters. Changing one changes the trace hashes of stored runs.
    pub const SIMULATED: Profile = Profile {
        max_probe_backoff: MIN_PROBE_BACKOFF,
        heal_after_failed_quorum: false,
        end_at_min_time: false,
        limit_read_back: false,
    };

    /// The parameters of runs on real processes.
    pub const REAL: Profile = Profile {
        max_probe_backoff: Duration::from_secs(1),
        heal_after_failed_quorum: true,
        end_at_min_time: true,
        limit_read_back: true,
    };

    /// The pause before the next probe, after probing for `waited` without success. It adds at most 1 % to a recovery
    /// time of more than two seconds.
    pub fn probe_backoff(&self, waited: Duration) -> Duration {
        (waited / 100).clamp(MIN_PROBE_BACKOFF, self.max_probe_backoff)
    }
}

//! The time and memory limits of a check.

use std::time::{Duration, Instant};

/// Resource limits for a check.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    /// The deadline. Levels not decided by then stay undecided.
    pub until: Option<Instant>,
}

/// The time and memory that a check may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) until: Option<Instant>,
    /// Bytes for the search for a version order, which is the only part that needs more than linear memory.
    pub(crate) memory: usize,
}

impl Bounds {
    pub(crate) fn passed(self) -> bool {
        self.until.is_some_and(|until| Instant::now() >= until)
    }

    /// The same bounds, ending after `time` at the latest.
    pub(crate) fn within(self, time: Duration) -> Bounds {
        let end = Instant::now() + time;
        Bounds { until: Some(self.until.map_or(end, |until| until.min(end))), ..self }
    }
}

impl From<Limits> for Bounds {
    fn from(limits: Limits) -> Bounds {
        Bounds { until: limits.until, memory: 1 << 30 }
    }
}

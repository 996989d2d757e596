//! Time and memory budgets for checkers. The only module of this crate that reads a clock.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// Resource limits for checking a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Wall time shared by all checkers. Linear-time checkers ignore the limit; searches return `unknown` when it
    /// expires.
    pub time: Duration,
    /// Approximate memory limit for a search's visited states, in bytes. A stored run's history may take as much again.
    pub memory_bytes: usize,
}

impl Budget {
    /// The memory for a stored run's history, in bytes. A small limit is meant for searches, so this is at least 64 MiB.
    pub fn history_bytes(&self) -> usize {
        self.memory_bytes.max(64 << 20)
    }
}

impl Default for Budget {
    /// One minute and 2 GiB.
    fn default() -> Self {
        Budget { time: Duration::from_secs(60), memory_bytes: 2 << 30 }
    }
}

/// The time at which a budget expires.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    /// `None` if the deadline overflows the clock.
    at: Option<Instant>,
}

impl Deadline {
    /// The deadline `time` from now.
    pub fn after(time: Duration) -> Deadline {
        Deadline { at: Instant::now().checked_add(time) }
    }

    /// The expiry time, or `None` if it overflows the clock.
    pub fn at(self) -> Option<Instant> {
        self.at
    }

    /// Whether the deadline has passed.
    #[inline]
    pub fn passed(self) -> bool {
        self.at.is_some_and(|at| Instant::now() >= at)
    }

    /// A deadline that is later by `time`.
    pub fn extended(self, time: Duration) -> Deadline {
        Deadline { at: self.at.and_then(|at| at.checked_add(time)) }
    }

    /// A deadline at half of the remaining time.
    pub fn halfway(self) -> Deadline {
        Deadline::after(self.remaining() / 2)
    }

    /// The time until the deadline.
    pub fn remaining(self) -> Duration {
        self.at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()))
    }
}

/// The resource that was exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// The budget's time.
    Time,
    /// The budget's memory.
    Memory,
}

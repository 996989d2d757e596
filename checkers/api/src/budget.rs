//! How much a checker may spend. The only module of this crate that reads a clock.

use std::time::{Duration, Instant};

/// What checking a history may cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Wall time for all checkers together. Checkers whose time grows linearly with the history
    /// don't look at it; searches do, and answer `unknown` when it is over.
    pub time: Duration,
    /// Memory, in bytes, that a search may use to remember where it has been. An estimate: the
    /// history itself and the allocator's overhead come on top.
    pub memory_bytes: usize,
}

impl Default for Budget {
    /// One minute and 2 GiB.
    fn default() -> Self {
        Budget { time: Duration::from_secs(60), memory_bytes: 2 << 30 }
    }
}

/// A budget whose time has begun to run.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    /// `None`: so far away that the clock can't express it.
    at: Option<Instant>,
}

impl Deadline {
    /// The deadline `time` from now.
    pub fn after(time: Duration) -> Deadline {
        Deadline { at: Instant::now().checked_add(time) }
    }

    /// When it is over.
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

    /// When half of what is left is over.
    pub fn halfway(self) -> Deadline {
        Deadline::after(self.remaining() / 2)
    }

    /// The time until the deadline.
    pub fn remaining(self) -> Duration {
        self.at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()))
    }
}

/// What ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The budget's time.
    Time,
    /// The budget's memory.
    Memory,
}

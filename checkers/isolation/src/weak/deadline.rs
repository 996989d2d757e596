//! A deadline that is cheap enough to check in inner loops.

use std::time::Instant;

use super::WeakLevelResult;

/// Units of work, roughly memory accesses, between two readings of the clock.
const CHECK_INTERVAL: usize = 1 << 14;

pub(crate) struct Deadline {
    until: Option<Instant>,
    /// Work left before the next reading of the clock.
    credit: usize,
}

impl Deadline {
    pub(crate) fn new(until: Option<Instant>) -> Deadline {
        Deadline { until, credit: 0 }
    }

    /// [`Deadline::spend`] for searches that have no [`WeakLevelResult`].
    #[inline]
    pub(crate) fn passed(&mut self, work: usize) -> bool {
        self.spend(work).is_err()
    }

    /// Accounts for one loop iteration with `work` inner steps.
    #[inline]
    pub(crate) fn spend(&mut self, work: usize) -> Result<(), WeakLevelResult> {
        match self.credit.checked_sub(work + 1) {
            Some(credit) => self.credit = credit,
            None if self.until.is_some_and(|until| Instant::now() >= until) => return Err(WeakLevelResult::OutOfTime),
            None => self.credit = CHECK_INTERVAL,
        }
        Ok(())
    }
}

//! Quiet periods, in which a workload checks that the target recovers. The schedule's clock stands still during one, so
//! the later faults keep their order and their distances.

use std::time::Duration;

use super::{ScheduleState, nanos};
use crate::FaultScheduler;

impl FaultScheduler {
    /// Injects no fault until `length` after `now`. Overlapping periods merge. The caller heals the active faults.
    pub fn postpone_faults(&mut self, length: Duration, now: u64) {
        let start = self.quiet_until.unwrap_or_default().max(now);
        let end = now.saturating_add(nanos(length)).max(start);
        for planned in &mut self.planned {
            if let ScheduleState::Due { at, until } = &mut planned.state {
                // An overdue fault has been waiting for a target.
                let delay = end - start.min(*at);
                (*at, *until) = (at.saturating_add(delay), until.saturating_add(delay));
            }
        }
        self.quiet_until = Some(end);
    }

    /// The new time of a fault whose timer was set before a quiet period.
    pub(super) fn postponed_until(&self, index: usize, now: u64) -> Option<u64> {
        match self.planned[index].state {
            ScheduleState::Due { at, .. } if self.quiet_until.is_some() && now < at => Some(at),
            _ => None,
        }
    }
}

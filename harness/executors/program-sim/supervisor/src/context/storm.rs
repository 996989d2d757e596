//! Ends a simulation in which programs make calls without ever waiting, as in a retry loop or a message storm.
//!
//! A stop takes a virtual microsecond, and tens of real ones. Such a run would therefore take minutes for each virtual
//! second, and its latencies would measure the simulator. The budget is a token bucket in virtual time, so a replay ends
//! at the same stop.

use crate::{Context, Nanos};

/// The sustainable rate is one stop in this time: 200,000 per virtual second.
const STOP_INTERVAL: Nanos = 5_000;

/// The stops in excess of the sustainable rate.
pub(crate) struct StopBudget {
    /// The maximum excess.
    burst: u64,
    /// The instant at which the sustainable rate will have caught up with the stops so far.
    repaid_at: Nanos,
}

impl StopBudget {
    pub(crate) fn new(burst: u64) -> StopBudget {
        StopBudget { burst, repaid_at: 0 }
    }

    /// Counts a stop, and returns whether it is within the budget.
    fn spend(&mut self, now: Nanos) -> bool {
        self.repaid_at = self.repaid_at.max(now).saturating_add(STOP_INTERVAL);
        (self.repaid_at - now) / STOP_INTERVAL <= self.burst
    }
}

impl Context {
    /// Counts a stop. Once the budget is spent, aborts and names the busiest thread.
    pub(crate) fn spend_stop(&mut self) {
        if self.stop_budget.spend(self.now) {
            return;
        }
        let busiest = self.threads.values().max_by_key(|thread| thread.cpu_time).map(|thread| thread.tid);
        let (rate, burst) = (1_000_000_000 / STOP_INTERVAL, self.stop_budget.burst);
        let predicate = format!(
            "is the busiest in a storm of system calls: the programs exceeded {rate} calls per virtual second by {burst} \
             calls; look for a loop that never waits, lower the request rate, or use real processes"
        );
        self.abort_thread(busiest.unwrap_or(self.controller), &predicate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sustained_excess_spends_the_budget() {
        let first_refused = |time_of: fn(u64) -> Nanos| {
            let mut budget = StopBudget::new(100);
            (0..10_000).find(|stop| !budget.spend(time_of(*stop)))
        };
        assert_eq!(first_refused(|stop| stop * STOP_INTERVAL), None);
        assert_eq!(first_refused(|stop| stop / 100 * 100 * STOP_INTERVAL), None, "bursts");
        assert_eq!(first_refused(|stop| stop * STOP_INTERVAL / 2), Some(200));
        assert_eq!(first_refused(|stop| stop.min(1) << 40), Some(101), "idle time saves no stops");
    }
}

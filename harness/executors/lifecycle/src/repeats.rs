//! Repeats the final reads that miss acknowledged writes, so that a replica that only lags is not blamed for a loss.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{EventKind, Host, Op};
use duress_scheduler::RunConfig;
use duress_workload_api::FinalOp;

/// The pause before the first round. Each later pause is as long as the wait so far.
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// The maximum number of reads in a round. One read that stays stale is enough for a violation.
const MAX_READS: usize = 500;

/// Compares final reads with acknowledged writes.
pub trait WriteTracker: Send {
    /// Adds the next operation or phase event of the history.
    fn record(&mut self, event: &EventKind);

    /// The final reads that do not show all acknowledged writes, each with its node.
    fn stale_reads(&self) -> Vec<(Host, Op)>;
}

/// Creates an empty [`WriteTracker`].
#[derive(Clone)]
pub struct TrackerFactory(pub Arc<dyn Fn() -> Box<dyn WriteTracker> + Send + Sync>);

impl fmt::Debug for TrackerFactory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TrackerFactory")
    }
}

/// The rounds of repeated reads. The last one starts when `limits.recovery` has passed since the first final read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Repeats {
    began: Duration,
    is_over: bool,
}

impl Repeats {
    /// The schedule for final reads that begin at `now`.
    pub fn new(now: Duration) -> Repeats {
        Repeats { began: now, is_over: false }
    }

    /// The pause before the next round and its reads, once the previous reads have ended. `None` ends the read-back.
    pub fn next_round(
        &mut self,
        tracker: &dyn WriteTracker,
        config: &RunConfig,
        now: Duration,
    ) -> Option<(Duration, Vec<FinalOp>)> {
        if self.is_over {
            return None;
        }
        let index = |(name, op)| Some(FinalOp { node: config.nodes.iter().position(|node| *node == name)?, op });
        let reads: Vec<FinalOp> = tracker.stale_reads().into_iter().filter_map(index).take(MAX_READS).collect();
        let waited = now.saturating_sub(self.began);
        let (pause, remaining) = (waited.max(MIN_PAUSE), config.recovery.saturating_sub(waited));
        self.is_over = pause >= remaining;
        (!reads.is_empty()).then_some((pause.min(remaining), reads))
    }
}

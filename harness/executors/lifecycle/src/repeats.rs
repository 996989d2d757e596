//! Repeats the final reads that miss acknowledged writes, so that a replica that only lags is not blamed for a loss.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::recovery::Backlog;
use duress_core::history::{EventKind, Host, Op};
use duress_scheduler::RunConfig;
use duress_workload_api::FinalOp;

/// The pause before the first round. Each later pause is as long as the wait so far.
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// The maximum number of reads in a round. One read that stays stale is enough for a violation.
const MAX_READS: usize = 500;
/// While the reads make progress, they are repeated for up to this many times `limits.recovery`.
const MAX_RECOVERIES: u32 = 10;

/// Compares final reads with acknowledged writes.
pub trait WriteTracker: Send {
    /// Adds the next operation or phase event of the history.
    fn record(&mut self, event: &EventKind);

    /// The final reads that do not show all acknowledged writes, each with its node.
    fn stale_reads(&self) -> Vec<(Host, Op)>;

    /// How many updates those reads lack.
    fn backlog(&self) -> u64;
}

/// Creates an empty [`WriteTracker`].
#[derive(Clone)]
pub struct TrackerFactory(pub Arc<dyn Fn() -> Box<dyn WriteTracker> + Send + Sync>);

impl fmt::Debug for TrackerFactory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TrackerFactory")
    }
}

/// The rounds of repeated reads. The last one starts when `limits.recovery` has passed without progress.
#[derive(Clone, Copy, Debug, Default)]
pub struct Repeats {
    began: Duration,
    /// The start of the latest round.
    round_began: Duration,
    /// The backlog after the first round, and the smallest one since.
    backlog: Option<(u64, u64)>,
    /// When the backlog last reached a new low.
    progressed: Duration,
    /// The rounds go on at least until then.
    earliest_end: Duration,
    has_stale_reads: bool,
    /// Whether the rounds have reached their bound while they made progress.
    is_draining: bool,
}

impl Repeats {
    /// The schedule for final reads that begin at `now`.
    pub fn new(now: Duration) -> Repeats {
        Repeats { began: now, round_began: now, progressed: now, ..Repeats::default() }
    }

    /// The schedule that waits at least until `end` for the missing writes.
    pub fn lasting_until(self, end: Duration) -> Repeats {
        Repeats { earliest_end: end, ..self }
    }

    /// Whether the last reads have shown all acknowledged writes.
    pub fn is_current(&self) -> bool {
        !self.has_stale_reads
    }

    /// The work that was still draining when the rounds ended. The driver records it.
    pub fn backlog(&self) -> Option<Backlog> {
        let (initial, remaining) = self.backlog.filter(|_| self.is_draining)?;
        Some(Backlog { initial, remaining, waited_ms: (self.round_began - self.began).as_millis() as u64 })
    }

    /// The pause before the next round and its reads, once the previous reads have ended. `None` ends the read-back.
    pub fn next_round(
        &mut self,
        tracker: &dyn WriteTracker,
        config: &RunConfig,
        now: Duration,
    ) -> Option<(Duration, Vec<FinalOp>)> {
        let index = |(name, op)| Some(FinalOp { node: config.nodes.iter().position(|node| *node == name)?, op });
        let reads: Vec<FinalOp> = tracker.stale_reads().into_iter().filter_map(index).take(MAX_READS).collect();
        self.has_stale_reads = !reads.is_empty();
        if reads.is_empty() {
            return None;
        }
        let backlog = tracker.backlog();
        let (_, least) = self.backlog.get_or_insert((backlog, backlog));
        if backlog < *least {
            (*least, self.progressed) = (backlog, now);
        }
        let deadline = (self.progressed + config.recovery).max(self.earliest_end);
        if self.round_began >= deadline {
            return None;
        }
        if self.round_began >= self.began.max(self.earliest_end) + config.recovery * MAX_RECOVERIES {
            self.is_draining = true;
            return None;
        }
        let pause = now.saturating_sub(self.began).max(MIN_PAUSE).min(deadline.saturating_sub(now));
        self.round_began = now + pause;
        Some((pause, reads))
    }
}

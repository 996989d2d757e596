//! Healing on time. Verification can take longer than a fault lasts, so every wait of the nemesis races against
//! the earliest due heal. The interrupted step is repeated after the heal.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use duress_fault::Effect;
use duress_scheduler::{FaultFindings, FaultTimer};
use tokio::time::{Instant, sleep, sleep_until};

use super::{FaultState, InjectedFault, Nemesis};
use crate::RunError;
use crate::tasks::BoxFuture;

/// A fault that is due but has no evidence yet stays for at most this much longer. Healing it at once would make
/// every fault that is shorter than its probes unverifiable.
const GRACE: Duration = Duration::from_millis(500);
/// How often the link counters are read during [`GRACE`].
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The reason why a step of the nemesis did not finish.
pub(super) enum Interrupted {
    /// This fault is due to be healed. The step is to be repeated afterwards.
    HealDue(u64),
    /// This timer of a precise fault has expired. The step is to be repeated afterwards.
    TimerDue(FaultTimer),
    /// The harness failed.
    Failed(RunError),
}

impl From<RunError> for Interrupted {
    fn from(error: RunError) -> Interrupted {
        Interrupted::Failed(error)
    }
}

impl Nemesis {
    /// Runs `work` unless a heal becomes due first. `work` must be safe to drop and to repeat.
    pub(super) async fn until_heal<T>(&self, work: BoxFuture<'_, Result<T, RunError>>) -> Result<T, Interrupted> {
        let scheduler = &self.cluster.scheduler;
        let next = scheduler.lock().next_heal();
        let Some((due, number)) = next else { return Ok(work.await?) };
        if due <= scheduler.now() {
            return Err(Interrupted::HealDue(number));
        }
        tokio::select! {
            biased;
            done = work => Ok(done?),
            () = sleep_until(scheduler.instant_at(due)) => Err(Interrupted::HealDue(number)),
        }
    }

    /// Like [`until_heal`](Self::until_heal), for a wait during which a node starts. A fault may be aimed at that start.
    pub(super) async fn until_heal_or_strike<T>(
        &self,
        work: BoxFuture<'_, Result<T, RunError>>,
    ) -> Result<T, Interrupted> {
        tokio::select! {
            biased;
            done = self.until_heal(work) => done,
            timer = self.cluster.scheduler.urgent_timer() => Err(Interrupted::TimerDue(timer)),
        }
    }

    /// Runs the probes that verify a fault, and falls back on the link counters if the fault is due first.
    pub(super) async fn verify_in_time(
        self: &Arc<Self>,
        active: &InjectedFault,
        state: &FaultState,
        probes: BoxFuture<'_, Result<FaultFindings, RunError>>,
    ) -> Result<FaultFindings, RunError> {
        let scheduler = &self.cluster.scheduler;
        let due = scheduler.lock().fault(active.number).and_then(duress_scheduler::ActiveFault::due);
        let fallback = async {
            let Some(due) = due else { return pending().await };
            let due = scheduler.instant_at(due);
            sleep_until(due).await;
            loop {
                if let Effect::Links(_) = active.resolved.effect
                    && let Some(findings) = self.counter_evidence(active, state).await?
                {
                    return Ok(findings);
                }
                if Instant::now() >= due + self.cluster.timeouts.scaled(GRACE) {
                    let why =
                        "the probes had not finished when the fault was due to be healed; increase its `duration`";
                    return Ok(FaultFindings { problems: vec![why.into()], ..FaultFindings::default() });
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            findings = probes => findings,
            findings = fallback => findings,
        }
    }
}

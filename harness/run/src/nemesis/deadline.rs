//! Healing on time. Verification can take longer than a fault lasts, so every wait of the nemesis races against
//! the earliest due heal. The interrupted step is repeated after the heal.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use duress_fault::Effect;
use duress_scheduler::Found;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Force, InForce, Nemesis};
use crate::RunError;

/// A fault that is due but has no evidence yet stays for at most this much longer. Healing it at once would make
/// every fault that is shorter than its probes unverifiable.
const GRACE: Duration = Duration::from_millis(500);
/// How often the link counters are read during [`GRACE`].
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The reason why a step of the nemesis did not finish.
pub(super) enum Interrupted {
    /// This fault is due to be healed. The step is to be repeated afterwards.
    HealDue(u64),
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
    pub(super) async fn until_heal<T>(
        &self,
        work: impl Future<Output = Result<T, RunError>>,
    ) -> Result<T, Interrupted> {
        let conducting = &self.cluster.conducting;
        let next = conducting.lock().next_heal();
        let Some((due, number)) = next else { return Ok(work.await?) };
        if due <= conducting.now() {
            return Err(Interrupted::HealDue(number));
        }
        tokio::select! {
            biased;
            done = work => Ok(done?),
            () = sleep_until(conducting.moment(due)) => Err(Interrupted::HealDue(number)),
        }
    }

    /// Runs the probes that verify a fault, and falls back on the link counters if the fault is due first.
    pub(super) async fn verify_in_time(
        self: &Arc<Self>,
        in_force: &InForce,
        force: &Force,
        probes: impl Future<Output = Result<Found, RunError>>,
    ) -> Result<Found, RunError> {
        let conducting = &self.cluster.conducting;
        let due = conducting.lock().fault(in_force.number).and_then(duress_scheduler::InForce::due);
        let fallback = async {
            let Some(due) = due else { return pending().await };
            let due = conducting.moment(due);
            sleep_until(due).await;
            loop {
                if let Effect::Links(_) = in_force.resolved.effect
                    && let Some(found) = self.counter_evidence(in_force, force).await?
                {
                    return Ok(found);
                }
                if Instant::now() >= due + GRACE {
                    let why = "the probes had not finished when the fault was due to be healed; raise `lasts`";
                    return Ok(Found { wrong: vec![why.into()], ..Found::default() });
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            found = probes => found,
            found = fallback => found,
        }
    }
}

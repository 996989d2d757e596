//! Probes that find out whether nodes serve requests: before the workload, and after the faults are healed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use duress_core::history::Outcome;
use duress_workloads::probe;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::clients::Clients;

/// The shortest and the longest pause between two probes of one node.
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Which of the probed nodes must reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answering {
    Any,
    All,
}

/// Probes all `nodes` concurrently until they reply or `within` has passed. Only that time limits the attempts.
pub(crate) async fn serves(
    clients: &Arc<Clients>,
    function: &'static str,
    nodes: &[usize],
    within: Duration,
    which: Answering,
) -> bool {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let mut probes = JoinSet::new();
    let began = Instant::now();
    let deadline = began + within;
    for node in nodes.iter().copied() {
        let clients = clients.clone();
        let mut seat = clients.extra_seat(node, node);
        probes.spawn(async move {
            loop {
                // A fresh key each time, so that the outcome of one probe never affects another.
                let op = probe(function, NUMBER.fetch_add(1, Ordering::Relaxed));
                if clients.perform(&mut seat, op).await.outcome == Outcome::Ok {
                    return true;
                }
                if Instant::now() > deadline {
                    return false;
                }
                tokio::time::sleep(backoff(began.elapsed())).await;
            }
        });
    }
    let replied = tokio::time::timeout_at(deadline, async {
        let mut all_replied = true;
        while let Some(result) = probes.join_next().await {
            let ok = result.unwrap_or(false);
            if ok && which == Answering::Any {
                // The remaining probes end at their first reply or at the deadline.
                probes.detach_all();
                return true;
            }
            all_replied &= ok;
        }
        all_replied && which == Answering::All
    });
    replied.await.unwrap_or(false)
}

/// The pause after `waited` without a reply. It keeps a long wait from flooding the history, and adds at most 1 % to
/// a recovery time of more than two seconds.
fn backoff(waited: Duration) -> Duration {
    (waited / 100).clamp(MIN_BACKOFF, MAX_BACKOFF)
}

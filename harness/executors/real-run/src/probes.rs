//! Probes that find out whether nodes serve requests: before the workload, and after the faults are healed.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Outcome;
use duress_lifecycle::Profile;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::clients::Clients;

/// Which of the probed nodes must reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequiredReplies {
    Any,
    All,
}

/// Probes all `nodes` concurrently until they reply or `within` has passed. Only that time limits the attempts.
pub(crate) async fn wait_until_serving(
    clients: &Arc<Clients>,
    nodes: &[usize],
    within: Duration,
    which: RequiredReplies,
) -> bool {
    let mut probes = JoinSet::new();
    let began = Instant::now();
    let deadline = began + within;
    for node in nodes.iter().copied() {
        let clients = clients.clone();
        let mut session = clients.sessions().open(node, node);
        probes.spawn(async move {
            loop {
                let op = clients.sessions().next_probe();
                if clients.perform(&mut session, op).await.outcome == Outcome::Ok {
                    return true;
                }
                if Instant::now() > deadline {
                    return false;
                }
                tokio::time::sleep(Profile::REAL.probe_backoff(began.elapsed())).await;
            }
        });
    }
    let replied = tokio::time::timeout_at(deadline, async {
        let mut all_replied = true;
        while let Some(result) = probes.join_next().await {
            let ok = result.unwrap_or(false);
            if ok && which == RequiredReplies::Any {
                // The remaining probes end at their first reply or at the deadline.
                probes.detach_all();
                return true;
            }
            all_replied &= ok;
        }
        all_replied && which == RequiredReplies::All
    });
    replied.await.unwrap_or(false)
}

//! Probes that find out whether nodes serve requests: before the workload, and after the faults are healed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_lifecycle::Profile;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::clients::Clients;

/// How often the nodes of a target without a client are checked for readiness.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Which of the probed nodes must reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequiredReplies {
    Any,
    All,
}

/// Whether a replica of Redis, PostgreSQL or MySQL has refused a write.
fn is_read_only(completion: &Completion) -> bool {
    let code = completion.error.as_ref().and_then(|error| error.split(':').next());
    completion.op.f == Function::Write && matches!(code, Some("READONLY" | "25006" | "1290"))
}

/// Probes all `nodes` concurrently until they reply or `within` has passed. Only that time limits the attempts. Once some
/// node has accepted a write, a read-only replica only has to answer a read.
pub(crate) async fn wait_until_serving(
    clients: &Arc<Clients>,
    nodes: &[usize],
    within: Duration,
    which: RequiredReplies,
) -> bool {
    if !clients.can_probe {
        let ready = async {
            while !nodes.iter().all(|node| clients.cluster.is_ready(*node)) {
                tokio::time::sleep(READY_POLL_INTERVAL).await;
            }
        };
        return tokio::time::timeout(within, ready).await.is_ok();
    }
    let mut probes = JoinSet::new();
    let began = Instant::now();
    let deadline = began + within;
    let has_writer = Arc::new(AtomicBool::new(false));
    for node in nodes.iter().copied() {
        let clients = clients.clone();
        let has_writer = has_writer.clone();
        let mut session = clients.sessions().open(node, node);
        probes.spawn(async move {
            loop {
                let op = clients.sessions().next_probe();
                let mut completion = clients.perform(&mut session, op).await;
                if is_read_only(&completion) && has_writer.load(Ordering::Relaxed) {
                    let read = Op { f: Function::Read, value: Value::Nil, ..completion.op };
                    completion = clients.perform(&mut session, read).await;
                }
                if completion.outcome == Outcome::Ok {
                    has_writer.store(true, Ordering::Relaxed);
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

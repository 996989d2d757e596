//! The final phase: reads back everything that was written, after all faults are healed.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_workloads::{FinalOp, Generator};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::Plan;
use crate::clients::{Clients, Seat};
use crate::cluster::Cluster;

/// How often a final read is attempted before its key counts as unreadable.
const MAX_ATTEMPTS: usize = 3;
/// The pause before a failed final read is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The read-back may last as long as the main phase did, and at least this many times `limits.recovery`.
const BUDGET_IN_RECOVERIES: u32 = 4;

type SharedGenerator = Arc<Mutex<Box<dyn Generator>>>;

/// Performs the workload's final operations, and reads the keys that were written manually. Stops early when its
/// time budget is spent, or when nothing has succeeded for `limits.recovery`. The `read-back` checker reports how
/// far it came.
pub(crate) async fn read_back(
    plan: &Plan,
    cluster: &Cluster,
    clients: &Arc<Clients>,
    generator: &SharedGenerator,
    main_phase: Duration,
) {
    wait_for_replicas(plan, cluster).await;
    let nodes = plan.course.asked;
    let manual = clients.manual_keys().into_iter().enumerate().flat_map(|(index, key)| {
        let op = Op::on(Function::Read, key, Value::Nil);
        (0..nodes.min(2)).map(move |replica| FinalOp { node: (index + replica) % nodes, op: op.clone() })
    });
    let operations = manual.chain(generator.lock().unwrap_or_else(PoisonError::into_inner).finale());

    let deadline = Instant::now() + main_phase.max(plan.course.recovery * BUDGET_IN_RECOVERIES);
    let mut last_success = Instant::now();
    let mut running = JoinSet::new();
    for (number, operation) in operations.enumerate() {
        // As many at a time as in the main phase.
        if running.len() >= plan.course.concurrency.max(1) && matches!(running.join_next().await, Some(Ok(true))) {
            last_success = Instant::now();
        }
        if Instant::now() > deadline.min(last_success + plan.course.recovery) {
            tracing::warn!("the read-back ran out of time after {number} operations; raise `limits.recovery`");
            break;
        }
        running.spawn(read(clients.clone(), generator.clone(), number, operation, nodes));
    }
    while running.join_next().await.is_some() {}
}

/// Performs one final operation and those that continue it. Returns whether the last one succeeded.
async fn read(clients: Arc<Clients>, generator: SharedGenerator, number: usize, first: FinalOp, nodes: usize) -> bool {
    let mut seat = clients.extra_seat(number, first.node);
    let mut op = first.op;
    loop {
        let mut completion = perform(&clients, &mut seat, op.clone()).await;
        // Any node may serve a key, and in some systems only the leader does.
        let is_keyed_read = is_repeatable(&op) && (op.key.is_some() || op.f == Function::Txn);
        for offset in 1..nodes {
            if !is_keyed_read || completion.outcome != Outcome::Fail {
                break;
            }
            seat.ask((first.node + offset) % nodes);
            completion = clients.perform(&mut seat, op.clone()).await;
        }
        match generator.lock().unwrap_or_else(PoisonError::into_inner).follow_up(first.node, &completion) {
            Some(next) => op = next,
            None => return completion.outcome == Outcome::Ok,
        }
    }
}

/// Performs an operation, and repeats it after a failure if that is harmless.
async fn perform(clients: &Clients, seat: &mut Seat, op: Op) -> Completion {
    let retries = if is_repeatable(&op) { MAX_ATTEMPTS - 1 } else { 0 };
    for _ in 0..retries {
        let completion = clients.perform(seat, op.clone()).await;
        if completion.outcome == Outcome::Ok {
            return completion;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    clients.perform(seat, op).await
}

fn is_repeatable(op: &Op) -> bool {
    let reads = |step: &Value| matches!(step.as_sequence(), Some([Value::Keyword(name), ..]) if name == "r");
    match op.f {
        Function::Txn => op.value.as_sequence().is_some_and(|steps| steps.iter().all(reads)),
        Function::Dequeue => true,
        _ => op.f.reads() || op.f.name() == "contains",
    }
}

/// Gives the replicas time to catch up: a fixed time, and for targets with a log until their logs agree.
async fn wait_for_replicas(plan: &Plan, cluster: &Cluster) {
    tokio::time::sleep(plan.settle).await;
    if !cluster.target.has_log() {
        return;
    }
    let converged = async {
        while !logs_agree(cluster, plan.course.asked) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    if tokio::time::timeout(plan.course.recovery, converged).await.is_err() {
        tracing::warn!("the nodes did not reach the same log position within {:?}", plan.course.recovery);
    }
}

/// Whether the first `nodes` nodes report the same log position and digest.
fn logs_agree(cluster: &Cluster, nodes: usize) -> bool {
    let reports = cluster.reports();
    let mut positions = reports.iter().take(nodes).map(|report| report.as_ref().map(|r| (r.index, r.digest)));
    match positions.next() {
        Some(Some(first)) => positions.all(|position| position == Some(first)),
        _ => false,
    }
}

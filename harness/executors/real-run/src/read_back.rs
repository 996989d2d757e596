//! Executes the final phase: waits for the replicas and performs the final operations.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{EventKind, Function, Op, Outcome, Phase, Value};
use duress_lifecycle::{CONVERGENCE_POLL_INTERVAL, FinalRead, Lifecycle, ReadBack, ReadStep, Repeats, logs_agree};
use duress_scheduler::RunConfig;
use duress_workload_api::FinalOp;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::RunPlan;
use crate::clients::{Clients, SharedGenerator};
use crate::cluster::Cluster;

/// Reads the keys that were written manually, performs the workload's final operations, and repeats the reads that
/// miss acknowledged writes. `origin` is the lifecycle's time zero.
pub(crate) async fn read_back(
    lifecycle: &Lifecycle<'_>,
    origin: Instant,
    clients: &Arc<Clients>,
    generator: &SharedGenerator,
    config: &RunConfig,
) {
    let nodes = config.serving_nodes;
    let manual = clients.manual_keys().into_iter().enumerate().flat_map(|(index, key)| {
        let op = Op::on(Function::Read, key, Value::Nil);
        (0..nodes.min(2)).map(move |replica| FinalOp { node: (index + replica) % nodes, op: op.clone() })
    });
    let operations = manual.chain(generator.lock().finale());
    clients.record_generator_failure(generator);
    if let Some(tracker) = &clients.write_tracker {
        tracker.lock().record(&EventKind::Phase { phase: Phase::Final });
    }
    let (mut operations, mut repeats) = (operations.collect(), Repeats::new(origin.elapsed()));
    loop {
        perform_all(lifecycle.read_back(operations, origin.elapsed()), origin, clients, generator, nodes).await;
        let Some(tracker) = &clients.write_tracker else { return };
        let Some((pause, reads)) = repeats.next_round(&**tracker.lock(), config, origin.elapsed()) else { return };
        sleep(pause).await;
        operations = reads;
    }
}

async fn perform_all(
    mut queue: ReadBack,
    origin: Instant,
    clients: &Arc<Clients>,
    generator: &SharedGenerator,
    nodes: usize,
) {
    let mut running = JoinSet::new();
    loop {
        while let Some((index, operation)) = queue.start_next(origin.elapsed()) {
            running.spawn(read(clients.clone(), generator.clone(), index, operation, nodes));
        }
        let Some(outcome) = running.join_next().await else { break };
        queue.finished(outcome.unwrap_or(Outcome::Info), origin.elapsed());
    }
    if let Some(number) = queue.timed_out_after() {
        tracing::warn!("the read-back ran out of time after {number} operations; raise `limits.recovery`");
    }
}

/// Performs one final operation and those that continue it. Returns the outcome of the last one.
async fn read(
    clients: Arc<Clients>,
    generator: SharedGenerator,
    index: usize,
    first: FinalOp,
    nodes: usize,
) -> Outcome {
    let mut session = clients.sessions().open(index, first.node);
    let mut read = FinalRead::new(first.node, nodes);
    let mut op = first.op;
    loop {
        let completion = clients.perform(&mut session, op.clone()).await;
        let step = read.completed(&completion, &mut session, &mut **generator.lock());
        match step {
            ReadStep::Retry(pause) => sleep(pause).await,
            ReadStep::Perform(next) => op = next,
            ReadStep::Done => return completion.outcome,
        }
    }
}

/// Gives the replicas time to catch up: a fixed time, and for targets with a log until their logs agree. Returns false
/// on a timeout.
pub(crate) async fn wait_for_replicas(plan: &RunPlan, cluster: &Cluster, timeout: Duration) -> bool {
    sleep(plan.settle).await;
    if !cluster.target.has_log() {
        return true;
    }
    let timeout = cluster.scaled(timeout);
    // Nodes report periodically. Earlier reports can agree because they all predate the last write.
    let since = std::time::Instant::now();
    let reports = || cluster.serving_members().into_iter().map(move |node| cluster.report_after(node, since));
    let agreement = async {
        while !logs_agree(reports().map(|report| report.map(|report| (report.index, report.digest)))) {
            sleep(CONVERGENCE_POLL_INTERVAL).await;
        }
    };
    let converged = tokio::time::timeout(timeout, agreement).await.is_ok();
    if !converged {
        tracing::warn!("the nodes did not reach the same log position within {timeout:?}");
    }
    converged
}

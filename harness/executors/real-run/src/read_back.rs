//! Executes the final phase: waits for the replicas and performs the final operations.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{EventKind, Function, Op, Outcome, Phase, TypedFact, Value};
use duress_lifecycle::{
    CONVERGENCE_POLL_INTERVAL, FinalRead, Lifecycle, Profile, ReadBack, ReadStep, Repeats, is_repeatable, logs_agree,
};
use duress_scheduler::RunConfig;
use duress_workload_api::FinalOp;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::clients::{Clients, SharedGenerator};
use crate::cluster::Cluster;
use crate::{Redelivery, RunPlan};

/// Covers the default times of SQS, NATS, Pub/Sub, Service Bus, beanstalkd and BullMQ, which are at most a minute.
const REDELIVERY_TIME: Duration = Duration::from_secs(120);

/// Waits for the jobs that a queue may deliver a second time. Returns the time until which a missing job is only late.
pub(crate) async fn wait_for_redelivery(plan: &RunPlan, cluster: &Cluster, is_simulated: bool) -> Instant {
    let Some(redelivery) = plan.redelivery.filter(|_| cluster.was_disturbed()) else { return Instant::now() };
    let end = Instant::now() + REDELIVERY_TIME;
    // Every run would pay for this wait, so it needs virtual time.
    if redelivery == Redelivery::MayRepeat && is_simulated {
        sleep_until(end).await;
    }
    end
}

/// Reads the keys that were written manually, performs the workload's final operations, and repeats the reads that
/// miss acknowledged writes. `origin` is the lifecycle's time zero. No write counts as lost before `earliest_end`. Returns whether the
/// last reads missed none.
pub(crate) async fn read_back(
    lifecycle: &Lifecycle<'_>,
    origin: Instant,
    earliest_end: Instant,
    clients: &Arc<Clients>,
    generator: &SharedGenerator,
    config: &RunConfig,
) -> bool {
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
    let perform = |reads| perform_all(lifecycle.read_back(reads, origin.elapsed()), origin, clients, generator, nodes);
    let began = origin.elapsed();
    let (is_served, waited) = perform_when_served(operations.collect(), config.recovery, perform).await;
    let Some(tracker) = &clients.write_tracker else { return is_served };
    let mut repeats = Repeats::new(began + waited).lasting_until(earliest_end.duration_since(origin));
    loop {
        let Some((pause, reads)) = repeats.next_round(&**tracker.lock(), config, origin.elapsed()) else { break };
        sleep(pause).await;
        perform(reads).await;
    }
    if let Some(backlog) = repeats.backlog() {
        clients.cluster.recorder.record(backlog.about(&config.clients[0]));
    }
    is_served && repeats.is_current()
}

/// Reads the objects that the next round would overwrite. Returns whether the target has served those reads.
pub(crate) async fn read_after_round(
    lifecycle: &Lifecycle<'_>,
    origin: Instant,
    clients: &Arc<Clients>,
    generator: &SharedGenerator,
    config: &RunConfig,
) -> bool {
    let nodes = config.serving_nodes;
    let reads = generator.lock().round_reads();
    let perform = |reads| perform_all(lifecycle.read_back(reads, origin.elapsed()), origin, clients, generator, nodes);
    let (is_served, _) = perform_when_served(reads, config.recovery, perform).await;
    is_served
}

/// Performs operations, and for up to `limit` repeats those that fail before any has succeeded. A probe can succeed before
/// the cluster serves, as when it only connects. Returns whether none is left, and the time until the last repetition.
async fn perform_when_served<F: Future<Output = Batch>>(
    operations: Vec<FinalOp>,
    limit: Duration,
    perform: impl Fn(Vec<FinalOp>) -> F,
) -> (bool, Duration) {
    let began = Instant::now();
    let mut batch = perform(operations).await;
    let mut waited = Duration::ZERO;
    while !batch.refused.is_empty() && (batch.has_success || began.elapsed() < limit) {
        let was_serving = batch.has_success;
        sleep(Profile::REAL.probe_backoff(began.elapsed())).await;
        waited = began.elapsed();
        batch = perform(batch.refused).await;
        if was_serving {
            break;
        }
    }
    (batch.refused.is_empty(), waited)
}

/// The result of performing some final operations.
#[derive(Default)]
struct Batch {
    has_success: bool,
    /// The repeatable operations that failed before any had succeeded.
    refused: Vec<FinalOp>,
}

async fn perform_all(
    mut queue: ReadBack,
    origin: Instant,
    clients: &Arc<Clients>,
    generator: &SharedGenerator,
    nodes: usize,
) -> Batch {
    let mut running = JoinSet::new();
    let mut batch = Batch::default();
    loop {
        while let Some((index, operation)) = queue.start_next(origin.elapsed()) {
            let read = read(clients.clone(), generator.clone(), index, operation.clone(), nodes);
            running.spawn(async { (read.await, Some(operation)) });
        }
        let Some(ended) = running.join_next().await else { break };
        let ((outcome, has_success), operation) = ended.unwrap_or(((Outcome::Info, false), None));
        queue.finished(outcome, origin.elapsed());
        batch.has_success |= has_success;
        batch.refused.extend(operation.filter(|one| !batch.has_success && is_repeatable(&one.op, &**generator.lock())));
    }
    if let Some(number) = queue.timed_out_after() {
        tracing::warn!("the read-back ran out of time after {number} operations; raise `limits.recovery`");
    }
    batch
}

/// Performs one final operation and those that continue it. Returns the outcome of the last one, and whether any
/// succeeded.
async fn read(
    clients: Arc<Clients>,
    generator: SharedGenerator,
    index: usize,
    first: FinalOp,
    nodes: usize,
) -> (Outcome, bool) {
    let mut session = clients.sessions().open(index, first.node);
    let mut read = FinalRead::new(first.node, nodes);
    let mut op = first.op;
    let mut has_success = false;
    loop {
        let completion = clients.perform(&mut session, op.clone()).await;
        clients.working.lock().record_final(&completion);
        has_success |= completion.outcome == Outcome::Ok;
        let step = read.completed(&completion, &mut session, &mut **generator.lock());
        match step {
            ReadStep::Retry(pause) => sleep(pause).await,
            ReadStep::Perform(next) => op = next,
            ReadStep::Done => return (completion.outcome, has_success),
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
    let timeout = cluster.timeouts.scaled(timeout);
    // Nodes report periodically. Earlier reports can agree because they all predate the last write.
    let since = std::time::Instant::now();
    let reports = || cluster.members.serving().into_iter().map(move |node| cluster.report_after(node, since));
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

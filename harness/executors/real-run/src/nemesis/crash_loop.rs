//! Crash loops: a node is repeatedly killed shortly after it starts, so that some kills hit it during startup.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use duress_scheduler::FaultCommand;
use tokio::sync::{Mutex, oneshot, watch};
use tokio::time::Instant;

use crate::RunError;
use crate::cluster::Cluster;
use crate::tasks::{self, blocking};

/// The loop fails verification unless the first incarnation ends within this time.
const FIRST_KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// The crash loop of one fault on one node. Overlapping loops each kill the node at their own interval.
pub(super) struct CrashLoop {
    pub(super) fault: u64,
    shared: Arc<CrashLoopState>,
    result: oneshot::Receiver<Result<(), RunError>>,
}

/// State shared between the loop and its owner.
#[derive(Default)]
struct CrashLoopState {
    stopping: watch::Sender<bool>,
    /// The number of incarnations that this loop has killed.
    kills: AtomicU64,
    /// Shared by the loops of a node, and held from a kill until the restart, so that each loop finds a process.
    turn: Arc<Mutex<()>>,
}

impl CrashLoop {
    /// Starts a loop on a node that may have `others`. The first kill is immediate, and the fault scheduler times the rest.
    pub(super) fn start(cluster: Arc<Cluster>, fault: u64, node: usize, others: &[CrashLoop]) -> CrashLoop {
        let turn = others.first().map(|other| other.shared.turn.clone()).unwrap_or_default();
        let shared = Arc::new(CrashLoopState { turn, ..CrashLoopState::default() });
        let state = shared.clone();
        let (report, result) = oneshot::channel();
        tasks::spawn(async move { drop(report.send(run(&cluster, fault, node, &state).await)) });
        CrashLoop { fault, shared, result }
    }

    /// Waits for the first kill, with a timeout. Returns the number of kills.
    pub(super) async fn wait_for_first_kill(&self, cluster: &Cluster) -> u64 {
        let deadline = Instant::now() + cluster.timeouts.scaled(FIRST_KILL_TIMEOUT);
        let kills = || self.shared.kills.load(Ordering::Relaxed);
        while kills() == 0 && Instant::now() < deadline && self.result.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        kills()
    }

    /// Stops the loop. Returns the number of kills.
    pub(super) async fn stop(self) -> Result<u64, RunError> {
        self.shared.stopping.send_replace(true);
        self.result.await.map_err(|_| RunError::Harness("the crash-loop task failed".into()))??;
        Ok(self.shared.kills.load(Ordering::Relaxed))
    }
}

/// Kills and restarts the node until the fault ends. Uses its own timer, because the nemesis is blocked while it
/// verifies another fault.
async fn run(cluster: &Arc<Cluster>, fault: u64, node: usize, shared: &CrashLoopState) -> Result<(), RunError> {
    let handle = &cluster.scheduler;
    let mut stopping = shared.stopping.subscribe();
    loop {
        let turn = shared.turn.lock().await;
        let victim = cluster.clone();
        let killed = blocking(move || victim.kill_node(node)).await??;
        shared.kills.fetch_add(killed.into(), Ordering::Relaxed);
        // Does nothing while another fault holds the node down.
        cluster.start_node(node)?;
        drop(turn);
        let waits = handle.step(|scheduler, now| scheduler.repeated(fault, node, now));
        let [FaultCommand::Wait { at, timer }] = waits[..] else { return Ok(()) };
        tokio::select! {
            () = tokio::time::sleep_until(handle.instant_at(at)) => {}
            _ = stopping.wait_for(|stopping| *stopping) => return Ok(()),
        }
        if handle.step(|scheduler, _| scheduler.wake(timer)).is_empty() {
            return Ok(());
        }
    }
}

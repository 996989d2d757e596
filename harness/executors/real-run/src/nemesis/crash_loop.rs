//! Crash loops: a node is repeatedly killed shortly after it starts, so that some kills hit it during startup.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::ProcessState;
use duress_scheduler::FaultCommand;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::blocking;
use crate::RunError;
use crate::cluster::Cluster;

/// The loop fails verification unless the first incarnation ends within this time.
const FIRST_KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// State shared between the loop and its owner.
#[derive(Default)]
struct CrashLoopState {
    stopping: watch::Sender<bool>,
    /// The number of incarnations that were killed and confirmed gone.
    kills: AtomicU64,
    /// The number of other faults that keep the node down. Locked while the node starts.
    held: Mutex<usize>,
}

/// A node in a crash loop.
pub(super) struct CrashLoop {
    shared: Arc<CrashLoopState>,
    task: JoinHandle<Result<(), RunError>>,
}

impl CrashLoop {
    /// Starts the loop. The first kill is immediate, and the fault scheduler times the later ones. `held` is the number
    /// of other faults that keep the node down.
    pub(super) fn start(cluster: Arc<Cluster>, fault: u64, host: Host, node: usize, held: usize) -> CrashLoop {
        let shared = Arc::new(CrashLoopState { held: Mutex::new(held), ..CrashLoopState::default() });
        let task_state = shared.clone();
        let task = tokio::spawn(async move {
            let mut stopping = task_state.stopping.subscribe();
            loop {
                kill_and_restart(&cluster, &host, node, &task_state).await?;
                if !wait_for_next_kill(&cluster, fault, node, &mut stopping).await {
                    return Ok(());
                }
            }
        });
        CrashLoop { shared, task }
    }

    /// The number of kills so far.
    pub(super) fn kills(&self) -> u64 {
        self.shared.kills.load(Ordering::Relaxed)
    }

    /// Waits for the first kill, with a timeout. Returns the number of kills.
    pub(super) async fn wait_for_first_kill(&self, cluster: &Cluster) -> u64 {
        let deadline = Instant::now() + cluster.scaled(FIRST_KILL_TIMEOUT);
        while self.kills() == 0 && Instant::now() < deadline && !self.task.is_finished() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.kills()
    }

    /// Registers or unregisters another fault that keeps the node down and so prevents restarts.
    pub(super) fn hold(&self, down: bool) {
        let mut held = self.shared.held.lock();
        *held = if down { *held + 1 } else { held.saturating_sub(1) };
    }

    /// Stops the loop, leaving the node up or down. Returns the number of kills.
    pub(super) async fn stop(self) -> Result<u64, RunError> {
        self.shared.stopping.send_replace(true);
        let joined = self.task.await;
        joined.unwrap_or_else(|e| Err(RunError::Harness(format!("the crash-loop task failed: {e}"))))?;
        Ok(self.shared.kills.load(Ordering::Relaxed))
    }
}

/// Kills the node and restarts it.
async fn kill_and_restart(
    cluster: &Arc<Cluster>,
    host: &Host,
    node: usize,
    shared: &CrashLoopState,
) -> Result<(), RunError> {
    let alive = cluster.is_up(node);
    let victim = cluster.clone();
    blocking(move || victim.kill_node(node)).await??;
    if alive && cluster.process_state(host) == ProcessState::Gone {
        shared.kills.fetch_add(1, Ordering::Relaxed);
    }
    let held = shared.held.lock();
    if *held == 0 && !*shared.stopping.borrow() { cluster.start_node(node) } else { Ok(()) }
}

/// Waits until the next kill is due. Returns false if the fault has ended. Uses its own timer, because the nemesis is
/// blocked while it verifies another fault.
async fn wait_for_next_kill(cluster: &Cluster, fault: u64, node: usize, stopping: &mut watch::Receiver<bool>) -> bool {
    let handle = &cluster.scheduler;
    let waits = handle.step(|scheduler, now| scheduler.repeated(fault, node, now));
    let [FaultCommand::Wait { at, timer: wake }] = waits[..] else { return false };
    tokio::select! {
        () = tokio::time::sleep_until(handle.instant_at(at)) => {}
        _ = stopping.wait_for(|stopping| *stopping) => return false,
    }
    !handle.step(|scheduler, _| scheduler.wake(wake)).is_empty()
}

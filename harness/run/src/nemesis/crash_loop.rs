//! Crash loops: a node is repeatedly killed shortly after it starts, so that some kills hit it during startup.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::ProcessState;
use duress_scheduler::Order;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::blocking;
use crate::RunError;
use crate::cluster::Cluster;

/// The loop fails verification unless the first incarnation ends within this time.
const PATIENCE: Duration = Duration::from_secs(5);

/// State shared between the loop and its owner.
#[derive(Default)]
struct Shared {
    over: watch::Sender<bool>,
    /// The number of incarnations that were killed and confirmed gone.
    ended: AtomicU64,
    /// The number of other faults that keep the node down. Locked while the node starts.
    held: Mutex<usize>,
}

/// A node in a crash loop.
pub(super) struct Lives {
    shared: Arc<Shared>,
    task: JoinHandle<Result<(), RunError>>,
}

impl Lives {
    /// Starts the loop. The first kill is immediate, and the fault scheduler times the later ones. `held` is the number
    /// of other faults that keep the node down.
    pub(super) fn start(cluster: Arc<Cluster>, fault: u64, host: Host, node: usize, held: usize) -> Lives {
        let shared = Arc::new(Shared { held: Mutex::new(held), ..Shared::default() });
        let theirs = shared.clone();
        let task = tokio::spawn(async move {
            let mut over = theirs.over.subscribe();
            loop {
                strike(&cluster, &host, node, &theirs).await?;
                if !next(&cluster, fault, node, &mut over).await {
                    return Ok(());
                }
            }
        });
        Lives { shared, task }
    }

    /// The number of kills so far.
    pub(super) fn ended(&self) -> u64 {
        self.shared.ended.load(Ordering::Relaxed)
    }

    /// Waits for the first kill, with a timeout. Returns the number of kills.
    pub(super) async fn begun(&self) -> u64 {
        let deadline = Instant::now() + PATIENCE;
        while self.ended() == 0 && Instant::now() < deadline && !self.task.is_finished() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.ended()
    }

    /// Registers or unregisters another fault that keeps the node down and so prevents restarts.
    pub(super) fn hold(&self, down: bool) {
        let mut held = self.shared.held.lock().unwrap_or_else(PoisonError::into_inner);
        *held = if down { *held + 1 } else { held.saturating_sub(1) };
    }

    /// Stops the loop, leaving the node up or down. Returns the number of kills.
    pub(super) async fn stop(self) -> Result<u64, RunError> {
        self.shared.over.send_replace(true);
        let ended = self.task.await;
        ended.unwrap_or_else(|e| Err(RunError::Harness(format!("a crash loop's task died: {e}"))))?;
        Ok(self.shared.ended.load(Ordering::Relaxed))
    }
}

/// Kills the node and restarts it.
async fn strike(cluster: &Arc<Cluster>, host: &Host, node: usize, shared: &Shared) -> Result<(), RunError> {
    let alive = cluster.is_up(node);
    let victim = cluster.clone();
    blocking(move || victim.kill_node(node)).await??;
    if alive && cluster.process_state(host) == ProcessState::Gone {
        shared.ended.fetch_add(1, Ordering::Relaxed);
    }
    let held = shared.held.lock().unwrap_or_else(PoisonError::into_inner);
    if *held == 0 && !*shared.over.borrow() { cluster.start_node(node) } else { Ok(()) }
}

/// Waits until the next kill is due. Returns false if the fault has ended. Uses its own timer, because the nemesis is
/// blocked while it verifies another fault.
async fn next(cluster: &Cluster, fault: u64, node: usize, over: &mut watch::Receiver<bool>) -> bool {
    let conducting = &cluster.conducting;
    let waits = conducting.ask(|conductor, now| conductor.struck(fault, node, now));
    let [Order::Wait { at, wake }] = waits[..] else { return false };
    tokio::select! {
        () = tokio::time::sleep_until(conducting.moment(at)) => {}
        _ = over.wait_for(|over| *over) => return false,
    }
    !conducting.ask(|conductor, _| conductor.wake(wake)).is_empty()
}

//! Live statistics of a run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use duress_core::history::{Outcome, Phase};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The `tracing` target of the messages that a user should see at once.
pub const NOTICES: &str = "duress_real_run::notices";

/// Counters shared between a run and its progress display.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    ok: AtomicU64,
    fail: AtomicU64,
    info: AtomicU64,
    /// The total latency of all operations, in microseconds.
    busy: AtomicU64,
    state: Mutex<State>,
    /// The number of completed operations from which `reached` is notified.
    awaited: AtomicU64,
    reached: Notify,
}

#[derive(Debug, Default)]
struct State {
    phase: Option<Phase>,
    faults: BTreeMap<u64, String>,
}

/// The progress of a run at one point in time.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The number of successful operations.
    pub ok: u64,
    /// The number of operations that definitely failed.
    pub fail: u64,
    /// The number of indeterminate operations.
    pub info: u64,
    /// The total latency of all operations.
    pub busy: Duration,
    /// The phase; `None` while the target is being deployed.
    pub phase: Option<Phase>,
    /// Descriptions of the active faults.
    pub faults: Vec<String>,
}

impl Progress {
    /// Returns the current progress.
    pub fn snapshot(&self) -> Snapshot {
        let state = self.0.state.lock();
        Snapshot {
            ok: self.0.ok.load(Ordering::Relaxed),
            fail: self.0.fail.load(Ordering::Relaxed),
            info: self.0.info.load(Ordering::Relaxed),
            busy: Duration::from_micros(self.0.busy.load(Ordering::Relaxed)),
            phase: state.phase,
            faults: state.faults.values().cloned().collect(),
        }
    }

    pub(crate) fn operation(&self, outcome: Outcome, latency: Duration) {
        self.0.busy.fetch_add(latency.as_micros() as u64, Ordering::Relaxed);
        let counter = match outcome {
            Outcome::Ok => &self.0.ok,
            Outcome::Fail => &self.0.fail,
            Outcome::Info => &self.0.info,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        if self.completed() >= self.0.awaited.load(Ordering::Relaxed) {
            self.0.reached.notify_one();
        }
    }

    fn completed(&self) -> u64 {
        [&self.0.ok, &self.0.fail, &self.0.info].iter().map(|counter| counter.load(Ordering::Relaxed)).sum()
    }

    /// Waits until `count` operations have completed. Supports one waiter at a time.
    pub(crate) async fn wait_for_completed(&self, count: u64) {
        self.0.awaited.store(count, Ordering::Relaxed);
        while self.completed() < count {
            self.0.reached.notified().await;
        }
    }

    pub(crate) fn phase(&self, phase: Phase) {
        self.0.state.lock().phase = Some(phase);
    }

    pub(crate) fn fault(&self, fault: u64, description: Option<String>) {
        let mut state = self.0.state.lock();
        match description {
            Some(description) => state.faults.insert(fault, description),
            None => state.faults.remove(&fault),
        };
    }
}

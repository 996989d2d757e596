//! A thread-safe handle to the fault scheduler of a real run.
//!
//! Commands that record an event or set a timer are executed here, from any thread. The [nemesis](crate::nemesis)
//! executes the rest.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use duress_core::history::{EventKind, Evidence, NodeReport, Stage};
use duress_scheduler::{Conductor, Order, Wake};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::Recorder;

/// The fault scheduler with its clock and recorder.
#[derive(Debug)]
pub(crate) struct Conducting {
    conductor: Mutex<Conductor>,
    recorder: Recorder,
    begun: AtomicBool,
    /// The origin of the scheduler's timestamps.
    zero: Instant,
    runtime: Handle,
    woken: mpsc::UnboundedSender<Wake>,
    /// The evidence of each fault, kept for interactive requests.
    evidence: Mutex<Vec<Evidence>>,
}

impl Conducting {
    /// Must be called inside a tokio runtime. Expired timers are sent to `wakeups`.
    pub(crate) fn new(conductor: Conductor, recorder: Recorder, woken: mpsc::UnboundedSender<Wake>) -> Conducting {
        let (zero, runtime) = (Instant::now(), Handle::current());
        Conducting {
            conductor: Mutex::new(conductor),
            recorder,
            begun: AtomicBool::new(false),
            zero,
            runtime,
            woken,
            evidence: Mutex::default(),
        }
    }

    /// The evidence for one stage of a fault, if it has been recorded.
    pub(crate) fn evidence(&self, fault: u64, stage: Stage) -> Option<Evidence> {
        let all = self.evidence.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().find(|one| one.fault == fault && one.stage == stage).cloned()
    }

    /// Locks the scheduler. The holder must not wait or lock a node.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Conductor> {
        self.conductor.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The current time on the scheduler's clock.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.zero.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Converts a scheduler timestamp to an instant.
    pub(crate) fn moment(&self, at: u64) -> Instant {
        self.zero + Duration::from_nanos(at).min(FOREVER)
    }

    /// The main phase begins.
    pub(crate) fn begin(&self) {
        self.begun.store(true, Ordering::SeqCst);
        self.tell(Conductor::begin);
    }

    /// Whether the main phase has begun.
    pub(crate) fn has_begun(&self) -> bool {
        self.begun.load(Ordering::SeqCst)
    }

    pub(crate) fn report(&self, node: usize, report: &NodeReport) {
        // Checkpoints carry no role.
        if let Some(role) = &report.role {
            let term = report.term.unwrap_or_default();
            self.tell(|conductor, now| conductor.role(node, role, report.leads, term, now));
        }
    }

    pub(crate) fn down(&self, node: usize) {
        self.tell(|conductor, now| conductor.down(node, now));
    }

    pub(crate) fn operation(&self) {
        self.tell(Conductor::operation);
    }

    /// Passes an event to the scheduler. The resulting commands must only record events or set timers.
    pub(crate) fn tell(&self, what: impl FnOnce(&mut Conductor, u64) -> Vec<Order>) {
        let orders = self.ask(what);
        for order in orders {
            let done = self.obey(&order);
            debug_assert!(done, "only the nemesis can execute {order:?}");
        }
    }

    /// Passes an event to the scheduler and returns the resulting commands.
    pub(crate) fn ask(&self, what: impl FnOnce(&mut Conductor, u64) -> Vec<Order>) -> Vec<Order> {
        let now = self.now();
        what(&mut self.lock(), now)
    }

    /// Executes a command that records an event or sets a timer. Returns false for any other command.
    pub(crate) fn obey(&self, order: &Order) -> bool {
        match order {
            Order::Fault(event) => {
                self.recorder.record(EventKind::Fault(event.clone()));
            }
            Order::Evidence(evidence) => {
                self.recorder.record(EventKind::Evidence(evidence.clone()));
                self.evidence.lock().unwrap_or_else(PoisonError::into_inner).push(evidence.clone());
            }
            Order::Wait { at, wake } => {
                let (at, wake, woken) = (self.moment(*at), *wake, self.woken.clone());
                self.runtime.spawn(async move {
                    tokio::time::sleep_until(at).await;
                    // The receiver is dropped once all faults are healed.
                    let _ = woken.send(wake);
                });
            }
            Order::GaveUp { .. } => {}
            _ => return false,
        }
        true
    }
}

/// Longer than any run.
const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

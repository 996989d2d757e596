//! A thread-safe handle to the fault scheduler of a real run.
//!
//! Commands that record an event or set a timer are executed here, from any thread. The [nemesis](crate::nemesis)
//! executes the rest.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use duress_core::history::{EventKind, Evidence, NodeReport, Stage};
use duress_scheduler::{FaultCommand, FaultScheduler, FaultTimer};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;

use crate::Recorder;
use crate::alarms::{Action, Alarms};

/// The fault scheduler with its clock and recorder.
#[derive(Debug)]
pub(crate) struct SchedulerHandle {
    scheduler: Mutex<FaultScheduler>,
    recorder: Recorder,
    begun: AtomicBool,
    /// The origin of the scheduler's timestamps.
    origin: Instant,
    alarms: Alarms,
    wakeups: mpsc::UnboundedSender<FaultTimer>,
    /// The evidence of each fault, kept for interactive requests.
    evidence: Mutex<Vec<Evidence>>,
    /// The faults whose start is in the history.
    recorded: Mutex<BTreeSet<u64>>,
    /// Present if the schedule has faults that must strike at the moment of an event.
    urgent: Option<Arc<UrgentTimers>>,
}

/// The expired timers that interrupt the nemesis while it waits for a node to start. Each also has a message in the
/// channel of wakeups.
#[derive(Debug, Default)]
struct UrgentTimers {
    expired: Mutex<VecDeque<FaultTimer>>,
    added: Notify,
}

impl SchedulerHandle {
    /// Expired timers are sent to `wakeups`.
    pub(crate) fn new(
        scheduler: FaultScheduler,
        recorder: Recorder,
        wakeups: mpsc::UnboundedSender<FaultTimer>,
        is_precise: bool,
    ) -> SchedulerHandle {
        SchedulerHandle {
            urgent: is_precise.then(Arc::default),
            scheduler: Mutex::new(scheduler),
            recorder,
            begun: AtomicBool::new(false),
            origin: Instant::now(),
            alarms: Alarms::start(),
            wakeups,
            evidence: Mutex::default(),
            recorded: Mutex::default(),
        }
    }

    /// The evidence for one stage of a fault, if it has been recorded.
    pub(crate) fn evidence(&self, fault: u64, stage: Stage) -> Option<Evidence> {
        let all = self.evidence.lock();
        all.iter().find(|one| one.fault == fault && one.stage == stage).cloned()
    }

    /// Whether a fault may already have effects, although its start is not in the history yet.
    pub(crate) fn is_injecting(&self) -> bool {
        self.lock().active_faults().iter().any(|fault| !self.recorded.lock().contains(&fault.number))
    }

    /// The number of faults that have begun, or are just being injected.
    pub(crate) fn begun_faults(&self) -> usize {
        let is_injecting = self.is_injecting();
        self.recorded.lock().len() + usize::from(is_injecting)
    }

    /// Locks the scheduler. The holder must not wait or lock a node.
    pub(crate) fn lock(&self) -> MutexGuard<'_, FaultScheduler> {
        self.scheduler.lock()
    }

    /// The current time on the scheduler's clock.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Converts a scheduler timestamp to an instant.
    pub(crate) fn instant_at(&self, at: u64) -> Instant {
        self.origin + Duration::from_nanos(at).min(FOREVER)
    }

    /// Begins the main phase, or its next round. The receiver completes after `duration`.
    pub(crate) fn begin(&self, duration: Duration) -> oneshot::Receiver<()> {
        self.begun.store(true, Ordering::SeqCst);
        let (over, receiver) = oneshot::channel();
        let mut alarms: Vec<(_, Action)> = Vec::new();
        for command in self.step(FaultScheduler::begin) {
            match command {
                FaultCommand::Wait { at, timer } => alarms.push(self.alarm(at, timer)),
                other => unreachable!("the start of the main phase only sets timers, not {other:?}"),
            }
        }
        alarms.push((Instant::now().into_std() + duration.min(FOREVER), Box::new(|| _ = over.send(()))));
        self.alarms.set(alarms);
        receiver
    }

    fn alarm(&self, at: u64, timer: FaultTimer) -> (std::time::Instant, Action) {
        let wakeups = self.wakeups.clone();
        let urgent = self.queue_of(timer).cloned();
        let action = move || {
            if let Some(urgent) = urgent {
                urgent.expired.lock().push_back(timer);
                urgent.added.notify_one();
            }
            // The receiver is dropped once all faults are healed.
            let _ = wakeups.send(timer);
        };
        (self.instant_at(at).into_std(), Box::new(action))
    }

    fn queue_of(&self, timer: FaultTimer) -> Option<&Arc<UrgentTimers>> {
        let leads_to_injection =
            matches!(timer, FaultTimer::Inject { .. } | FaultTimer::Open { .. } | FaultTimer::Expire { .. });
        self.urgent.as_ref().filter(|_| leads_to_injection)
    }

    /// The timer to handle for a message in the channel of wakeups, unless an interruption has taken it already.
    pub(crate) fn claim(&self, timer: FaultTimer) -> Option<FaultTimer> {
        self.queue_of(timer).map_or(Some(timer), |urgent| urgent.expired.lock().pop_front())
    }

    /// Waits for an urgent timer, which may never come.
    pub(crate) async fn urgent_timer(&self) -> FaultTimer {
        let Some(urgent) = &self.urgent else { return std::future::pending().await };
        loop {
            let expired = urgent.expired.lock().pop_front();
            match expired {
                Some(timer) => return timer,
                None => urgent.added.notified().await,
            }
        }
    }

    /// Whether the main phase has begun.
    pub(crate) fn has_begun(&self) -> bool {
        self.begun.load(Ordering::SeqCst)
    }

    pub(crate) fn report(&self, node: usize, report: &NodeReport) {
        // Checkpoints carry no role.
        if let Some(role) = &report.role {
            let term = report.term.unwrap_or_default();
            self.notify(|scheduler, now| scheduler.role(node, role, report.leads, term, now));
        }
    }

    pub(crate) fn down(&self, node: usize) {
        self.notify(|scheduler, now| scheduler.down(node, now));
    }

    pub(crate) fn operation(&self) {
        self.notify(FaultScheduler::operation);
    }

    /// Passes an event to the scheduler. The resulting commands must only record events or set timers.
    pub(crate) fn notify(&self, event: impl FnOnce(&mut FaultScheduler, u64) -> Vec<FaultCommand>) {
        let commands = self.step(event);
        for command in commands {
            let done = self.execute(&command);
            debug_assert!(done, "only the nemesis can execute {command:?}");
        }
    }

    /// Passes an event to the scheduler and returns the resulting commands.
    pub(crate) fn step(&self, event: impl FnOnce(&mut FaultScheduler, u64) -> Vec<FaultCommand>) -> Vec<FaultCommand> {
        let now = self.now();
        event(&mut self.lock(), now)
    }

    /// Executes a command that records an event or sets a timer. Returns false for any other command.
    pub(crate) fn execute(&self, command: &FaultCommand) -> bool {
        match command {
            FaultCommand::Fault(event) => {
                self.recorder.record(EventKind::Fault(event.clone()));
                self.recorded.lock().insert(event.fault);
            }
            FaultCommand::Details(fact) => {
                self.recorder.record(EventKind::Fact(fact.clone()));
            }
            FaultCommand::Evidence(evidence) => {
                self.recorder.record(EventKind::Evidence(evidence.clone()));
                self.evidence.lock().push(evidence.clone());
            }
            FaultCommand::Wait { at, timer } => self.alarms.set(vec![self.alarm(*at, *timer)]),
            FaultCommand::Abandoned { .. } => {}
            _ => return false,
        }
        true
    }
}

/// Longer than any run.
const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

//! Actions, membership changes and upgrades.
//!
//! These take as long as the target needs, and may depend on the heal of another fault. Each therefore runs as a task of
//! its own, which holds the nemesis's lock only to report to the fault scheduler. A step that fails becomes evidence
//! against its fault, so the verdict is unknown.

mod actions;
mod membership;
mod rollout;
mod upgrade;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Stage;
use duress_fault::{AdminFault, Effect, ResolvedFault};
use duress_scheduler::{ActiveFault, FaultActivity, FaultFindings};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::{InjectedFault, Nemesis, blocking, boxed};
use crate::RunError;
use crate::cluster::{Cluster, MemberStatus};

/// The pause before a failed step is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How often a node's state is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The longest time by which other faults can extend a [`Deadline`].
const MAX_EXTENSION: Duration = Duration::from_secs(600);

/// The evidence that an operation on one node succeeded, or the reason why it did not.
type Outcome = Result<String, String>;

/// The running tasks.
#[derive(Default)]
pub(super) struct AdminTasks {
    running: JoinSet<()>,
    /// By fault number, the signal that makes a task undo its operation.
    heal_signals: HashMap<u64, oneshot::Sender<()>>,
    /// By fault number, the evidence of a finished heal until the scheduler asks for it.
    heal_findings: HashMap<u64, FaultFindings>,
}

/// Whether a fault runs as a task.
pub(super) fn runs_as_task(resolved: &ResolvedFault) -> bool {
    matches!(&resolved.effect, Effect::Admin(fault) if !matches!(fault, AdminFault::Data(_)))
}

/// A time limit that starts again while a network, process or disk fault is active: a cluster without a quorum cannot
/// be expected to make progress.
struct Deadline<'a> {
    cluster: &'a Cluster,
    limit: Duration,
    began: Instant,
    last_fault: Instant,
    /// The number of faults that had begun at the latest check.
    begun_faults: usize,
}

impl Deadline<'_> {
    fn after(cluster: &Cluster, limit: Duration) -> Deadline<'_> {
        let begun_faults = cluster.scheduler.begun_faults();
        Deadline { cluster, limit, began: Instant::now(), last_fault: Instant::now(), begun_faults }
    }

    fn has_passed(&mut self) -> bool {
        // A fault may have come and gone since the latest check.
        let begun_faults = self.cluster.scheduler.begun_faults();
        let has_new_fault = std::mem::replace(&mut self.begun_faults, begun_faults) != begun_faults;
        let scheduler = self.cluster.scheduler.lock();
        let is_disturbing = |fault: &ActiveFault| fault.is_active() && !runs_as_task(&fault.resolved);
        if has_new_fault || scheduler.active_faults().iter().any(is_disturbing) {
            self.last_fault = Instant::now().min(self.began + MAX_EXTENSION);
        }
        self.last_fault.elapsed() >= self.limit
    }
}

/// Why a node did not become ready.
enum StartFailure {
    /// The process could not be executed or has exited.
    Exited(String),
    TimedOut,
}

impl StartFailure {
    fn describe(&self, node: &str) -> String {
        match self {
            StartFailure::Exited(why) => format!("{node} {why}"),
            StartFailure::TimedOut => format!("{node} did not become ready in time; see nodes/{node}/log"),
        }
    }
}

fn record(findings: &mut FaultFindings, outcome: Outcome) {
    findings.record(outcome.map_or_else(|problem| (problem, false), |evidence| (evidence, true)));
}

impl Nemesis {
    /// Starts the task that performs a fault, waits for its heal and undoes it.
    pub(super) fn spawn_task(self: &Arc<Self>, fault: Arc<InjectedFault>) {
        let nemesis = self.clone();
        let mut tasks = self.admin_tasks.lock();
        while tasks.running.try_join_next().is_some() {}
        tasks.running.spawn(boxed(async move {
            let findings = nemesis.run_task(&fault).await;
            nemesis.admin_tasks.lock().heal_findings.insert(fault.number, findings);
            let mut state = nemesis.state.lock().await;
            nemesis.note(&state, fault.number, Stage::End);
            let unconfirmed = nemesis.unconfirmed_nodes(&fault);
            nemesis
                .dispatch(&mut state, |scheduler, now| {
                    let commands = scheduler.healed(fault.number, Vec::new(), now);
                    unconfirmed.into_iter().for_each(|node| scheduler.set_member(node, false));
                    commands
                })
                .await;
        }));
    }

    /// The nodes that a finished membership change has left outside the cluster.
    fn unconfirmed_nodes(&self, fault: &InjectedFault) -> Vec<usize> {
        let changed = self.nodes_of(fault).into_iter().filter(|_| fault.resolved.effect.kind().changes_membership());
        changed.filter(|node| !self.cluster.members.contains(*node)).collect()
    }

    fn nodes_of(&self, fault: &InjectedFault) -> Vec<usize> {
        fault.resolved.hosts.iter().filter_map(|host| self.cluster.node_index(host)).collect()
    }

    /// Runs a fault from start to end. Returns the evidence of its heal.
    async fn run_task(self: &Arc<Self>, fault: &InjectedFault) -> FaultFindings {
        let findings = match &fault.resolved.effect {
            _ if self.sabotage.iter().any(|kind| kind == fault.resolved.kind) => FaultFindings::default(),
            Effect::Admin(AdminFault::Action(name)) => return boxed(self.run_action(fault, name)).await,
            Effect::Admin(AdminFault::Run(command)) => return boxed(self.run_inline(fault, command)).await,
            Effect::Admin(AdminFault::RemoveNode | AdminFault::ReplaceNode) => {
                return boxed(self.run_removal(fault)).await;
            }
            Effect::Admin(AdminFault::AddNode) => boxed(self.add_nodes(&self.nodes_of(fault))).await,
            Effect::Admin(AdminFault::Upgrade(variant)) => match &self.cluster.rollout {
                Some(rollout) => boxed(self.roll_out(rollout, &self.nodes_of(fault))).await,
                None => boxed(self.upgrade_nodes(&self.nodes_of(fault), variant)).await,
            },
            _ => FaultFindings::default(),
        };
        self.report_and_wait_for_heal(fault, findings).await;
        FaultFindings::default()
    }

    /// Records the evidence of the injection, and waits until the fault is due to be healed.
    async fn report_and_wait_for_heal(self: &Arc<Self>, fault: &InjectedFault, findings: FaultFindings) {
        let (signal, heal) = oneshot::channel();
        self.admin_tasks.lock().heal_signals.insert(fault.number, signal);
        let mut state = self.state.lock().await;
        self.dispatch(&mut state, |scheduler, now| scheduler.measured(fault.number, Stage::Start, findings, now)).await;
        drop(state);
        // The sender is dropped as the signal.
        let _ = heal.await;
    }

    /// Tells a fault's task to undo it.
    pub(super) fn signal_heal(&self, number: u64) {
        self.admin_tasks.lock().heal_signals.remove(&number);
    }

    pub(super) fn take_heal_findings(&self, number: u64) -> FaultFindings {
        self.admin_tasks.lock().heal_findings.remove(&number).unwrap_or_default()
    }

    /// Whether a fault's task is still injecting or healing it.
    pub(crate) fn is_task_busy(&self, number: u64) -> bool {
        let has_task = self.cluster.scheduler.lock().fault(number).is_some_and(|fault| runs_as_task(&fault.resolved));
        has_task && !self.admin_tasks.lock().heal_signals.contains_key(&number)
    }

    pub(crate) fn has_tasks(&self) -> bool {
        self.cluster.scheduler.lock().active_faults().iter().any(|fault| runs_as_task(&fault.resolved))
    }

    /// Waits until all tasks have ended. Every step of a task has a time limit, but its heal must be due or requested.
    pub(crate) async fn wait_for_tasks(&self) {
        while self.has_tasks() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Cancels all tasks, which leaves their faults unverified.
    pub(crate) async fn cancel_tasks(&self) {
        // Don't cancel a task while it executes the scheduler's commands.
        let _state = self.state.lock().await;
        self.admin_tasks.lock().running.abort_all();
    }

    /// Waits until no fault is active. Returns at once after a harness error, which may have left one half injected.
    pub(crate) async fn wait_until_idle(&self) -> Result<(), RunError> {
        loop {
            self.state.lock().await.error.take().map_or(Ok(()), Err)?;
            if self.cluster.scheduler.lock().activity() == FaultActivity::Idle {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts a node as soon as no other fault holds it down, and waits until it is ready.
    async fn start_and_wait(&self, node: usize, deadline: &mut Deadline<'_>) -> Result<(), StartFailure> {
        let cluster = &self.cluster;
        let exits = cluster.exits(node);
        while !cluster.is_ready(node) && cluster.members.status(node) != MemberStatus::Absent {
            if !cluster.is_up(node) {
                if cluster.exits(node) > exits {
                    let log = format!("nodes/{}/log", cluster.node_names[node]);
                    return Err(StartFailure::Exited(format!("exited before it was ready; see {log}")));
                }
                let cluster = cluster.clone();
                let started = blocking(move || cluster.start_node(node)).await.and_then(|started| started);
                started.map_err(|error| StartFailure::Exited(format!("cannot be started: {error}")))?;
            }
            if deadline.has_passed() {
                return Err(StartFailure::TimedOut);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Like [`start_and_wait`](Self::start_and_wait), with the target's time limit for readiness.
    async fn restart(&self, node: usize) -> Result<(), StartFailure> {
        self.start_and_wait(node, &mut Deadline::after(&self.cluster, self.cluster.timeouts.ready)).await
    }

    async fn kill(&self, node: usize) -> Result<(), String> {
        let cluster = self.cluster.clone();
        blocking(move || cluster.kill_node(node))
            .await
            .and_then(|killed| killed.map(drop))
            .map_err(|error| error.to_string())
    }
}

//! The nemesis executes the commands of the [fault scheduler](duress_scheduler): it injects, verifies and heals faults.

mod addresses;
mod admin;
mod clocks;
mod crash_loop;
mod data;
mod deadline;
pub(crate) mod disks;
mod links;
mod preemption;
mod processes;
mod quiet_periods;
mod requests;
mod silence;
mod stall;
mod suspend;
mod throttle;

use std::collections::{HashMap, VecDeque};
use std::future::ready;
use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_core::seed::Seed;
use duress_deploy_api::ProcessId;
use duress_fault::{AdminFault, Effect, Fault, HostFault, ResolvedFault};
use duress_scheduler::{ClusterSnapshot, FaultCommand, FaultFindings, FaultScheduler, FaultTimer};
use smol_str::SmolStr;
use tokio::sync::{Mutex, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cluster::log_errors;
use crate::cluster::quiet;
use crate::cluster::traps;
use crate::commands::Commands;
use crate::tasks::{BoxFuture, blocking, boxed};
use crate::{Progress, RunError, RunPlan};
use deadline::Interrupted;

/// The maximum number of network problems listed in an error.
const MAX_REPORTED_PROBLEMS: usize = 5;

/// Applies faults to a cluster.
pub(crate) struct Nemesis {
    cluster: Arc<Cluster>,
    clients: Arc<Clients>,
    progress: Progress,
    seed: Seed,
    sabotage: Vec<SmolStr>,
    is_simulated: bool,
    /// Held while a command and its follow-up commands run, so that a measurement sees one state and nothing intervenes
    /// between choosing a fault's targets and injecting it.
    state: Mutex<FaultState>,
    /// Held while links are probed. Probes that a heal has interrupted run to their end in the background, and
    /// must not mix with the next ones.
    probing: parking_lot::Mutex<()>,
    admin_tasks: parking_lot::Mutex<admin::AdminTasks>,
    /// Held during a membership change or a rolling upgrade, so that they happen one at a time.
    reconfiguring: Mutex<()>,
    /// The workload's commands, once they are set up. A rollout runs their tests between its steps.
    pub(crate) commands: OnceLock<Weak<Commands>>,
    /// Whether any fault has been injected. Receivers are notified of each injection.
    pub(crate) injected: watch::Sender<bool>,
}

/// The state of the active faults. Faults may overlap, so effects are reference-counted.
#[derive(Default)]
struct FaultState {
    links: links::LinkFaultState,
    processes: processes::ProcessFaultState,
    disks: disks::DiskFaultState,
    data: data::DataFaultState,
    stalls: stall::StallState,
    preemptions: preemption::PreemptionState,
    requests: requests::RequestFaultState,
    /// The process of each host that was suspended last, and the lead of its monotonic clock then, in nanoseconds.
    suspended: HashMap<Host, (ProcessId, i64)>,
    /// The number of faults that keep each node's machine suspended.
    suspended_machines: HashMap<Host, usize>,
    /// The number of connections that the hosts of each power loss forgot.
    forgotten_connections: HashMap<u64, Result<usize, duress_deploy_api::Error>>,
    /// The old and the new address of nodes that have come back under another one.
    moved: HashMap<Host, (Ipv4Addr, Ipv4Addr)>,
    /// The number of the fault that is being injected or healed.
    current: u64,
    faults: HashMap<u64, Arc<InjectedFault>>,
    /// The outage that each node's interrupted repair was to end.
    repairs: HashMap<usize, Option<u64>>,
    /// The first harness error.
    error: Option<RunError>,
}

/// An injected fault, with its frame count from before the injection.
struct InjectedFault {
    number: u64,
    resolved: ResolvedFault,
    affected_before: u64,
    /// For a fault of one port, the time at which its probes ended, and the frame count then.
    probed: OnceLock<(Instant, u64)>,
}

impl Nemesis {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        clients: Arc<Clients>,
        progress: Progress,
        plan: &RunPlan,
        is_simulated: bool,
    ) -> Arc<Nemesis> {
        Arc::new(Nemesis {
            cluster,
            clients,
            progress,
            seed: plan.config.seed.derive("nemesis"),
            sabotage: plan.sabotage.clone(),
            is_simulated,
            state: Mutex::default(),
            probing: Default::default(),
            admin_tasks: Default::default(),
            reconfiguring: Mutex::default(),
            commands: OnceLock::new(),
            injected: watch::Sender::new(false),
        })
    }

    /// Checks that all hosts can reach each other before any fault is injected.
    pub(crate) async fn check_network(self: &Arc<Self>) -> Result<(), RunError> {
        let problems = self.link_problems(&FaultState::default()).await?;
        let more = match problems.len().saturating_sub(MAX_REPORTED_PROBLEMS) {
            0 => String::new(),
            more => format!(", and {more} more"),
        };
        let summary = problems.iter().take(MAX_REPORTED_PROBLEMS).map(String::as_str).collect::<Vec<_>>().join(", ");
        if problems.is_empty() { Ok(()) } else { Err(RunError::Network(summary + &more)) }
    }

    /// Handles the fault scheduler's timers until the channel closes.
    pub(crate) async fn handle_timers(self: Arc<Self>, mut wakeups: mpsc::UnboundedReceiver<FaultTimer>) {
        while let Some(wake) = wakeups.recv().await {
            let mut state = self.state.lock().await;
            if let Some(wake) = self.cluster.scheduler.claim(wake) {
                self.dispatch(&mut state, |scheduler, _| scheduler.wake(wake)).await;
            }
        }
    }

    /// Ends the main phase, after which no scheduled fault is injected. If `hold` is true, the nodes outside the quorum
    /// that heals first are kept unavailable.
    pub(crate) async fn end_main_phase(self: &Arc<Self>, hold: bool) {
        let mut state = self.state.lock().await;
        self.dispatch(&mut state, |scheduler, now| scheduler.end_main_phase(hold, now)).await;
        self.discard_unused_copies(&mut state).await;
    }

    /// Heals all active faults except those that hold nodes outside the quorum. Returns the first harness error so far.
    pub(crate) async fn heal_all(self: &Arc<Self>) -> Result<(), RunError> {
        let mut state = self.state.lock().await;
        self.dispatch(&mut state, |scheduler, _| scheduler.heal_all()).await;
        self.dispatch(&mut state, |scheduler, _| scheduler.repair_quorum()).await;
        state.error.take().map_or(Ok(()), Err)
    }

    /// Injects a manual fault and returns its number.
    pub(crate) async fn inject(self: &Arc<Self>, fault: Fault, duration: Duration) -> u64 {
        let copies = self.copy_and_wait(&fault).await;
        let mut state = self.state.lock().await;
        let number = self.cluster.scheduler.lock().next_number();
        state.data.copies.add(number, copies);
        self.dispatch(&mut state, |scheduler, now| scheduler.add(number, fault, duration, now)).await;
        number
    }

    /// Heals the given faults, or all if the list is empty. Returns those that were active.
    pub(crate) async fn heal_selected(self: &Arc<Self>, faults: &[u64]) -> Vec<u64> {
        let mut state = self.state.lock().await;
        let active: Vec<u64> = self.cluster.scheduler.lock().active_faults().iter().map(|one| one.number).collect();
        let wanted: Vec<u64> =
            active.into_iter().filter(|number| faults.is_empty() || faults.contains(number)).collect();
        for number in &wanted {
            self.dispatch(&mut state, |scheduler, _| scheduler.heal(*number)).await;
        }
        wanted
    }

    /// Heals the faults that hold nodes outside the quorum.
    pub(crate) async fn end_hold(self: &Arc<Self>) -> Result<(), RunError> {
        let mut state = self.state.lock().await;
        self.dispatch(&mut state, |scheduler, _| scheduler.end_hold()).await;
        state.error.take().map_or(Ok(()), Err)
    }

    /// Restarts the nodes that the cluster itself shut down, as an operator would.
    pub(crate) async fn repair(self: &Arc<Self>) -> Result<(), RunError> {
        let mut state = self.state.lock().await;
        self.dispatch(&mut state, |scheduler, _| scheduler.repair()).await;
        state.error.take().map_or(Ok(()), Err)
    }

    /// Stops the tasks that handle timers and requests.
    pub(crate) async fn end(&self, tasks: &[JoinHandle<()>]) {
        // Don't abort in the middle of a command.
        let _force = self.state.lock().await;
        tasks.iter().for_each(JoinHandle::abort);
    }

    /// Passes an event to the fault scheduler and executes the resulting commands. A failed command does not stop the
    /// rest, so that other faults are still healed.
    fn dispatch<'a>(
        self: &'a Arc<Self>,
        state: &'a mut FaultState,
        event: impl FnOnce(&mut FaultScheduler, u64) -> Vec<FaultCommand>,
    ) -> BoxFuture<'a, ()> {
        self.execute_all(self.cluster.scheduler.step(event).into(), state)
    }

    fn execute_all<'a>(
        self: &'a Arc<Self>,
        mut commands: VecDeque<FaultCommand>,
        state: &'a mut FaultState,
    ) -> BoxFuture<'a, ()> {
        boxed(async move {
            while let Some(command) = commands.pop_front() {
                let more = match self.execute(command.clone(), state).await {
                    Ok(more) => more,
                    Err(Interrupted::HealDue(number)) => {
                        commands.push_front(command);
                        self.cluster.scheduler.step(|scheduler, _| scheduler.heal(number))
                    }
                    Err(Interrupted::TimerDue(timer)) => {
                        commands.push_front(command);
                        self.cluster.scheduler.step(|scheduler, _| scheduler.wake(timer))
                    }
                    Err(Interrupted::Failed(error)) => {
                        state.error.get_or_insert(error);
                        continue;
                    }
                };
                // Follow-up commands run before the next command, except for the verification of a heal, which may wait for
                // a node to start and must not delay other heals.
                for command in more.into_iter().rev() {
                    match command {
                        FaultCommand::Measure { stage: Stage::End, .. } => commands.push_back(command),
                        _ => commands.push_front(command),
                    }
                }
            }
        })
    }

    /// Executes one command and returns its follow-up commands.
    async fn execute(
        self: &Arc<Self>,
        command: FaultCommand,
        state: &mut FaultState,
    ) -> Result<Vec<FaultCommand>, Interrupted> {
        let handle = &self.cluster.scheduler;
        match command {
            FaultCommand::Observe { number } => {
                let view = ClusterSnapshot { nodes: self.cluster.node_views(), holder: self.clients.holder() };
                Ok(handle.step(|scheduler, now| scheduler.choose(number, &view, now)))
            }
            FaultCommand::Inject { number, resolved } => {
                if let Some(why) = self.refusal(&resolved) {
                    return Ok(handle.step(|scheduler, now| scheduler.refused(number, why, now)));
                }
                self.injected.send_replace(true);
                self.cluster.disturb(number, &resolved);
                // The state that the fault is to cause must not exist already.
                let before = self.until_heal(boxed(self.measure_before(&resolved, state))).await?;
                boxed(self.apply(number, resolved, state)).await?;
                let commands = handle.step(|scheduler, now| scheduler.applied(number, before, now));
                self.note(state, number, Stage::Start);
                Ok(commands)
            }
            FaultCommand::Measure { number, stage } => {
                let active = active_fault(state, number)?;
                if admin::runs_as_task(&active.resolved) {
                    if stage == Stage::Start {
                        self.spawn_task(active);
                        return Ok(Vec::new());
                    }
                    state.faults.remove(&number);
                    self.cluster.end_disturbance(number);
                    let findings = self.take_heal_findings(number);
                    return Ok(handle.step(|scheduler, now| scheduler.measured(number, stage, findings, now)));
                }
                let probes = self.measure(&active, state, stage);
                let mut findings = match stage {
                    Stage::Start => self.until_heal(boxed(self.verify_in_time(&active, state, probes))).await?,
                    Stage::End => self.until_heal_or_strike(probes).await?,
                };
                boxed(self.measure_silence(&active, state, stage, &mut findings)).await?;
                if stage == Stage::End {
                    state.faults.remove(&number);
                    self.cluster.end_disturbance(number);
                }
                Ok(handle.step(|scheduler, now| scheduler.measured(number, stage, findings, now)))
            }
            FaultCommand::Heal { number } => {
                let active = active_fault(state, number)?;
                if admin::runs_as_task(&active.resolved) {
                    self.signal_heal(number);
                    return Ok(Vec::new());
                }
                let booting = self.machines_off(&active.resolved);
                if !booting.is_empty() {
                    let boot = move || booting.iter().try_for_each(|disk| disk.wait_until_up());
                    self.until_heal(boxed(async { Ok(blocking(boot).await??) })).await?;
                }
                // A host that is reachable at its old address resets the connections that a failover must leave hanging.
                boxed(self.forget_connections(&active, state)).await?;
                boxed(self.move_hosts(&active.resolved, state)).await?;
                boxed(self.end_silence(&active, state)).await?;
                self.undo(&active, state).await?;
                // The following measurement waits for starting nodes.
                let commands = handle.step(|scheduler, now| scheduler.healed(number, Vec::new(), now));
                self.note(state, number, Stage::End);
                Ok(commands)
            }
            FaultCommand::Start { node } => {
                // If the node has exited again during an interruption, that outage has a repair of its own, after a delay.
                let outage = handle.lock().outage(node);
                if *state.repairs.entry(node).or_insert(outage) == outage {
                    let repair = self.cluster.repair_node(node, self.cluster.timeouts.ready);
                    self.until_heal_or_strike(boxed(repair)).await?;
                }
                state.repairs.remove(&node);
                Ok(Vec::new())
            }
            FaultCommand::SetTrap { .. } | FaultCommand::ClearTrap { .. } => {
                traps::change(&self.cluster, command)?;
                Ok(Vec::new())
            }
            // Crash loops run their own timers.
            FaultCommand::Repeat { .. } => Ok(Vec::new()),
            command => {
                handle.execute(&command);
                Ok(Vec::new())
            }
        }
    }

    /// The reason why a fault cannot be injected into this cluster, if there is one.
    fn refusal(&self, resolved: &ResolvedFault) -> Option<&'static str> {
        match resolved.effect {
            Effect::Hosts(HostFault::NewAddress) if !self.can_move(resolved) => {
                Some("this target does not support address changes")
            }
            Effect::Hosts(HostFault::Recreate) if !self.cluster.site.replaces_containers() => {
                Some("the nodes have no containers that this backend can replace")
            }
            Effect::Hosts(HostFault::DnsFailure(_)) if self.cluster.dns.is_none() => Some("the target has no `dns`"),
            Effect::Hosts(fault) if fault.disk_model().is_some_and(|model| model != self.cluster.disks.model) => {
                Some("the disks were mounted with another `model`; only the faults of the scenario can select it")
            }
            _ => None,
        }
    }

    /// Reports a fault's start or end to the site and the progress display.
    fn note(&self, state: &FaultState, number: u64, stage: Stage) {
        let Some(description) = state.faults.get(&number).map(|one| &one.resolved.description) else { return };
        let (verb, now) = if stage == Stage::Start { ("starts", Some(description.to_owned())) } else { ("ends", None) };
        self.cluster.site.note(&format!("fault {number} {verb}: {description}"));
        self.progress.fault(number, now);
    }

    /// Applies a fault.
    async fn apply(
        self: &Arc<Self>,
        number: u64,
        resolved: ResolvedFault,
        state: &mut FaultState,
    ) -> Result<(), RunError> {
        let affected_before = self.affected_frames(self.isolation(&resolved).as_ref().unwrap_or(&resolved)).await?;
        let active = Arc::new(InjectedFault { number, resolved, affected_before, probed: OnceLock::new() });
        state.faults.insert(number, active.clone());
        state.current = number;
        let resolved = &active.resolved;
        log_errors::end_healthy_logs(&self.cluster);
        if self.is_simulated {
            quiet::end_healthy_work(&self.cluster);
        }
        let real = !self.sabotage.iter().any(|kind| kind == resolved.kind);
        if let Effect::Hosts(
            HostFault::Disk(_)
            | HostFault::ScopedDisk(..)
            | HostFault::Memory { .. }
            | HostFault::Descriptors { .. }
            | HostFault::DnsFailure(_),
        )
        | Effect::Admin(AdminFault::Data(_)) = resolved.effect
        {
            // These faults may explain a crash message, but not one that is already in the log.
            for host in &resolved.hosts {
                self.cluster.record_log_position(self.node(host)?, Some(number));
            }
        }
        self.silence(resolved, state, real).await?;
        let unstalled = self.lift_stalls(resolved, state).await?;
        let injection = match resolved.effect {
            Effect::Links(fault) => boxed(self.inject_link_fault(resolved, fault, state, real)),
            Effect::Hosts(HostFault::Clock { clocks, change }) => {
                boxed(self.skew_clocks(resolved, (clocks, change), real))
            }
            Effect::Hosts(HostFault::Suspend) => boxed(self.suspend(resolved, state, real)),
            Effect::Hosts(HostFault::StallThread) => boxed(self.stall_threads(&active, state, real)),
            Effect::Hosts(HostFault::Preempt(fault)) => boxed(ready(self.start_preempting(&active, fault, real))),
            Effect::Hosts(fault @ (HostFault::LostReply(_) | HostFault::DnsFailure(_))) => {
                boxed(ready(self.fail_requests(&active, fault, &mut state.requests, real)))
            }
            Effect::Hosts(fault) if fault.needs_disk() => boxed(self.inject_disk_fault(&active, fault, state, real)),
            Effect::Hosts(HostFault::NewAddress | HostFault::Failover) => {
                boxed(self.inject_process_fault(resolved, HostFault::Kill, state, real))
            }
            Effect::Hosts(fault) => boxed(self.inject_process_fault(resolved, fault, state, real)),
            Effect::Admin(AdminFault::Data(ref fault)) => boxed(self.inject_data_fault(&active, fault, state, real)),
            // A task does the work once the start is recorded.
            Effect::Admin(_) => infallible(ready(())),
        };
        injection.await?;
        self.restore_stalls(unstalled, state).await
    }

    fn undo<'a>(
        self: &'a Arc<Self>,
        active: &'a InjectedFault,
        state: &'a mut FaultState,
    ) -> BoxFuture<'a, Result<(), RunError>> {
        state.current = active.number;
        let resolved = &active.resolved;
        match resolved.effect {
            Effect::Links(fault) => boxed(self.heal_link_fault(resolved, fault, state)),
            Effect::Hosts(HostFault::Clock { clocks, change }) => boxed(self.heal_clocks(resolved, (clocks, change))),
            Effect::Hosts(HostFault::Suspend) => boxed(self.resume(resolved, state)),
            Effect::Hosts(HostFault::StallThread) => boxed(self.release_threads(active, state)),
            Effect::Hosts(HostFault::Preempt(_)) => boxed(ready(self.stop_preempting(active, &mut state.preemptions))),
            Effect::Hosts(fault @ (HostFault::LostReply(_) | HostFault::DnsFailure(_))) => {
                boxed(ready(self.heal_requests(active, fault, &mut state.requests)))
            }
            Effect::Hosts(fault) if fault.needs_disk() => boxed(self.heal_disk_fault(active, fault, state)),
            Effect::Hosts(HostFault::NewAddress | HostFault::Failover) => {
                boxed(self.heal_process_fault(resolved, HostFault::Kill, state))
            }
            Effect::Hosts(fault) => boxed(self.heal_process_fault(resolved, fault, state)),
            Effect::Admin(AdminFault::Data(ref fault)) => boxed(self.heal_data_fault(active, fault, state)),
            Effect::Admin(_) => infallible(ready(())),
        }
    }

    /// Lists the problems that exist before a fault is injected.
    async fn measure_before(
        self: &Arc<Self>,
        resolved: &ResolvedFault,
        state: &FaultState,
    ) -> Result<Vec<String>, RunError> {
        match resolved.effect {
            Effect::Links(_) => {
                let mut problems = self.link_problems(state).await?;
                problems.extend(self.burst_problems(resolved, state).await?);
                Ok(problems)
            }
            Effect::Hosts(HostFault::Clock { clocks, .. }) => Ok(self.clock_problems(resolved, clocks).await),
            Effect::Hosts(fault) if fault.needs_disk() => self.disk_problems(resolved, fault, state).await,
            Effect::Hosts(HostFault::Preempt(_)) | Effect::Admin(_) => Ok(Vec::new()),
            Effect::Hosts(_) => Ok(self.process_problems(resolved, state).await),
        }
    }

    /// Runs work on links or disks, which blocks only on a real machine. In the simulator, another thread would cost more
    /// than the work.
    async fn on_site<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, RunError> {
        if self.is_simulated { Ok(work()) } else { blocking(work).await }
    }

    fn node(&self, host: &str) -> Result<usize, RunError> {
        let node = self.cluster.node_index(host);
        node.ok_or_else(|| RunError::Harness(format!("cannot kill {host}: not a node")))
    }

    /// Verifies one stage of a fault.
    fn measure<'a>(
        self: &'a Arc<Self>,
        active: &'a InjectedFault,
        state: &'a FaultState,
        stage: Stage,
    ) -> BoxFuture<'a, Result<FaultFindings, RunError>> {
        match active.resolved.effect {
            Effect::Links(fault) => boxed(self.measure_links(active, fault, state, stage)),
            Effect::Hosts(HostFault::Clock { clocks, .. }) => infallible(self.measure_clocks(active, clocks, stage)),
            Effect::Hosts(HostFault::Suspend) => infallible(self.measure_suspended(active, state, stage)),
            Effect::Hosts(HostFault::StallThread) => infallible(ready(self.measure_stalls(active, state, stage))),
            Effect::Hosts(HostFault::Preempt(fault)) => {
                infallible(ready(preemption::measure(active, fault, &state.preemptions, stage)))
            }
            Effect::Hosts(fault @ (HostFault::LostReply(_) | HostFault::DnsFailure(_))) => {
                boxed(ready(self.measure_requests(active, fault, &state.requests, stage)))
            }
            Effect::Hosts(fault) if fault.needs_disk() => boxed(self.measure_disks(active, fault, state, stage)),
            Effect::Hosts(HostFault::NewAddress | HostFault::Failover) => {
                boxed(self.measure_moves(active, state, stage))
            }
            Effect::Hosts(fault) => infallible(self.measure_processes(active, fault, state, stage)),
            Effect::Admin(AdminFault::Data(ref fault)) => infallible(self.measure_data(active, fault, state, stage)),
            Effect::Admin(_) => infallible(ready(FaultFindings::default())),
        }
    }
}

fn infallible<'a, T>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, Result<T, RunError>> {
    boxed(async { Ok(future.await) })
}

/// Looks up an active fault.
fn active_fault(state: &FaultState, number: u64) -> Result<Arc<InjectedFault>, RunError> {
    let known = state.faults.get(&number).cloned();
    known.ok_or_else(|| RunError::Harness(format!("fault {number} is not active")))
}

fn release(counted: &mut HashMap<Host, usize>, key: &Host) {
    if let Some(count) = counted.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counted.remove(key);
        }
    }
}

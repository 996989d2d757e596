//! The processes of a run: nodes, client hosts, their control channels and their state.
//!
//! A [`Cluster`] supervises the nodes. It has a part of its own for each of [`members`], [`client_hosts`], [`disks`] and
//! [`timeouts`]. The other modules act on the state of the nodes:
//!
//! - [`incarnations`]: starting and stopping nodes.
//! - [`prerequisites`]: nodes that need others.
//! - [`restarts`]: restart policies.
//! - [`unscheduled`]: fencing, unexpected exits and repair.
//! - [`excuses`]: which faults explain an exit.
//! - [`messages`]: messages from nodes.
//! - [`monitors`]: the monitors of nodes that do not report for themselves.
//! - [`containers`]: replacing containers, and their releases.
//! - [`steps`]: the commands of actions, membership changes and final checks.
//! - [`logs`]: log lines that show roles and values, or trigger faults.
//! - [`log_writes`]: waiting for writes to the logs.
//! - [`log_errors`]: errors in the logs of nodes that exit or loop.
//!
//! Lock order: `power`, then one node, then one of `addresses`, `members`, the skews and the fault scheduler.

mod client_hosts;
mod containers;
mod disks;
mod excuses;
mod incarnations;
pub(crate) mod last_polls;
pub(crate) mod log_errors;
mod log_writes;
mod logs;
mod members;
mod messages;
mod monitors;
mod prerequisites;
pub(crate) mod private_tmp;
pub(crate) mod quiet;
mod restarts;
mod steps;
mod timeouts;
pub(crate) mod traps;
mod unscheduled;
mod unusable_data;

use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use duress_core::history::fault_details::NodeExit;
use duress_core::history::{Host, NodeReport};
use duress_core::plugin::admin::{Prerequisite, Rollout};
use duress_core::seed::Seed;
use duress_deploy_api::{Deployment, DutyCycle, Process, ProcessId, ProcessSpec, ProcessState, Resource};
use duress_fault::HostFault;
use duress_scheduler::{FaultScheduler, FaultTimer};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use crate::clock_skew::Skews;
use crate::dns::{self, Resolvers};
use crate::frames::Sender;
use crate::scheduler::SchedulerHandle;
use crate::{GracefulStop, ProcessPlan, Recorder, RunError, RunPlan, Tampered, Target};
use client_hosts::ClientHosts;
use disks::NodeDisks;
pub(crate) use excuses::{DataChange, Hazard};
pub(crate) use members::MemberStatus;
use members::Members;
use timeouts::Timeouts;
use traps::Traps;

/// The time that a hung program gets to print the stacks of its threads.
pub(crate) const STACKS_TIME: Duration = Duration::from_millis(500);

/// The deployed target.
pub(crate) struct Cluster {
    pub(crate) site: Box<dyn Deployment>,
    pub(crate) target: Arc<dyn Target>,
    pub(crate) recorder: Recorder,
    pub(crate) scheduler: SchedulerHandle,
    /// The active clock faults.
    pub(crate) skews: Skews,
    pub(crate) node_names: Vec<Host>,
    pub(crate) members: Members,
    pub(crate) client_hosts: ClientHosts,
    pub(crate) disks: NodeDisks,
    pub(crate) timeouts: Timeouts,
    baseline: Baseline,
    traps: Traps,
    /// For each node, the nodes for which its first start waits.
    prerequisites: Vec<Vec<Prerequisite>>,
    /// Present if the run has started with the target's previous release.
    pub(crate) rollout: Option<Rollout>,
    /// Present if names resolve through DNS.
    pub(crate) dns: Option<Arc<Mutex<Resolvers>>>,
    disturbances: Mutex<restarts::Disturbances>,
    /// Whether the closing self-test has begun, whose operations the history does not show.
    pub(crate) is_closing: AtomicBool,
    pub(crate) directory: PathBuf,
    /// The addresses of the nodes, followed by those of the client hosts.
    pub(crate) addresses: Mutex<Vec<Ipv4Addr>>,
    nodes: Vec<Mutex<Node>>,
    /// Whether a user, rather than a workload, decides what the nodes do.
    pub(crate) is_manual: bool,
    /// For each node, the latest incarnation that became ready.
    ready: Vec<watch::Sender<u64>>,
    /// Held while a node is fenced or started. If two nodes fence each other, one must win, and the winner must be
    /// notified before the loser restarts.
    power: Mutex<()>,
    /// The latest node whose process or sidecar has exited without an excuse.
    pub(crate) last_crashed: Mutex<Option<Host>>,
    /// Whether the nodes' logs are being followed.
    follows_logs: AtomicBool,
}

/// The behaviour of the nodes before the first fault, with which [`quiet`] and [`log_errors`] compare a healed cluster.
#[derive(Default)]
struct Baseline {
    /// In a simulation, the start of the workload, and the CPU time of each node until then.
    startup_work: OnceLock<(tokio::time::Instant, Vec<Duration>)>,
    /// In a simulation, the share of the time for which the busiest node has run.
    healthy_work: OnceLock<f64>,
    /// The length of each node's log.
    log_lengths: OnceLock<Vec<u64>>,
}

#[derive(Default)]
struct Node {
    process: Option<Arc<dyn Process>>,
    /// The process while it shuts down gracefully. It can still be killed, and no other can start.
    stopping: Option<Arc<dyn Process>>,
    /// The number of faults that keep the node from starting.
    holds: usize,
    restarts: restarts::Restarts,
    /// The length of the log when the current incarnation started.
    log_start: u64,
    /// The number of incarnations that ended on their own.
    exits: u64,
    /// The latest of those exits, if a hazard has excused it.
    excused_exit: Option<NodeExit>,
    /// Whether the node's container has done its work, as a job does, and is idle.
    has_completed: bool,
    /// The monitor that reports for the node, if that is a process.
    monitor: Option<Arc<dyn Process>>,
    /// The test commands that run on the node. They pause and end with it.
    commands: Vec<Weak<dyn Process>>,
    control: Option<Sender>,
    /// How to stop the node gracefully.
    stop: GracefulStop,
    /// The number of starts so far.
    incarnation: u64,
    first_started: Option<std::time::Instant>,
    /// Whether the node has passed its health check.
    was_healthy: bool,
    log: logs::NodeLog,
    /// Whether this incarnation has polls that it must answer at the end of the run.
    awaits_last_poll: bool,
    /// The node's latest report.
    report: Option<NodeReport>,
    /// When that report arrived.
    reported_at: Option<std::time::Instant>,
    /// How far the setup commands of this incarnation have come.
    setup: SetupState,
    /// The disk's count of failed calls when this incarnation started or last recovered.
    failed_before: u64,
    /// The lasting change that a fault has made to the node's data.
    data_change: Option<DataChange>,
    /// The active faults that may end the node's process.
    hazards: Vec<Hazard>,
    /// The number of exits attributed to such faults.
    deaths: u64,
    /// The active resource limits, applied to every incarnation.
    limits: Vec<(Resource, u64)>,
    /// The active CPU throttle, applied to every incarnation.
    slowness: Option<DutyCycle>,
    /// Whether the node is paused. An incarnation that starts meanwhile is paused too.
    paused: bool,
    /// The latest command to tamper with messages, sent to every incarnation.
    tamper: Option<Vec<u8>>,
    tamper_orders: u64,
    tampered: Tampered,
}

/// The state of a node's setup commands.
#[derive(Clone, Default)]
enum SetupState {
    /// No command has started.
    #[default]
    Pending,
    /// A command is being retried until this deadline.
    Running(std::time::Instant),
    /// A command never succeeded, for this reason.
    Failed(String),
}

impl Node {
    /// Whether `incarnation` is the current one and has not been stopped.
    fn is_running(&self, incarnation: u64) -> bool {
        self.incarnation == incarnation && self.process.is_some()
    }

    /// Takes the process and clears the state of its incarnation.
    fn take_process(&mut self) -> Option<Arc<dyn Process>> {
        self.control = None;
        self.report = None;
        self.setup = SetupState::Pending;
        // Dropping the last handle stops the monitor.
        self.monitor = None;
        // Their owners notice a failure, because they wait for them.
        self.commands.drain(..).filter_map(|command| command.upgrade()).for_each(|command| _ = command.kill());
        self.process.take()
    }
}

impl Cluster {
    /// Starts the processes of the target on existing hosts, except for the nodes that wait for others.
    pub(crate) fn start(
        site: Box<dyn Deployment>,
        target: Arc<dyn Target>,
        recorder: Recorder,
        plan: &RunPlan,
        client_frames: mpsc::Sender<Vec<u8>>,
        wakeups: mpsc::UnboundedSender<FaultTimer>,
        is_simulated: bool,
    ) -> Result<Arc<Cluster>, RunError> {
        let mut addresses = Vec::new();
        for name in plan.config.nodes.iter().chain(&plan.config.clients) {
            addresses.push(site.address(name).ok_or_else(|| RunError::Harness(format!("host {name} has no address")))?);
        }
        let dns = target.dns_ttl().map(|ttl| dns::start(&*site, ttl)).transpose()?;
        let disks = NodeDisks::mount(&*site, plan, is_simulated)?;
        let timeouts = Timeouts::new(plan, site.timeout_scale());
        let skews = Skews::new(plan.may_skew_clocks());
        let fault_scheduler = FaultScheduler::new(&plan.config).in_rounds(plan.rounds);
        let initial_traps = fault_scheduler.initial_traps();
        let is_precise = plan.config.schedule.iter().any(duress_scheduler::is_precise);
        let scheduler = SchedulerHandle::new(fault_scheduler, recorder.clone(), wakeups, is_precise);
        let cluster = Arc::new(Cluster {
            prerequisites: (0..plan.config.nodes.len()).map(|node| target.prerequisites(node)).collect(),
            rollout: target.rollout().filter(|_| plan.may_upgrade()),
            disturbances: Mutex::default(),
            members: Members::new(plan.config.nodes.clone(), plan.config.serving_nodes, recorder.clone()),
            client_hosts: ClientHosts::new(plan.config.clients.clone(), &plan.directory, client_frames),
            disks,
            timeouts,
            baseline: Baseline::default(),
            traps: Traps::default(),
            dns,
            site,
            target,
            recorder,
            scheduler,
            skews,
            node_names: plan.config.nodes.clone(),
            directory: plan.directory.clone(),
            addresses: Mutex::new(addresses),
            nodes: plan.config.nodes.iter().map(|_| Mutex::default()).collect(),
            is_closing: false.into(),
            is_manual: plan.control.is_some(),
            ready: plan.config.nodes.iter().map(|_| watch::Sender::new(0)).collect(),
            power: Mutex::default(),
            last_crashed: Mutex::default(),
            follows_logs: false.into(),
        });
        if cluster.rollout.is_some() {
            cluster.select_previous_release()?;
        }
        (0..cluster.client_hosts.names.len()).try_for_each(|client| cluster.start_client_host(client))?;
        initial_traps.into_iter().try_for_each(|trap| traps::change(&cluster, trap))?;
        for node in plan.config.absent.iter().filter_map(|name| cluster.node_index(name)) {
            cluster.members.set_status(node, MemberStatus::Absent);
            // The node may never start, and a missing log would count as unsearched.
            let log = cluster.log(node);
            log.parent().map_or(Ok(()), std::fs::create_dir_all)?;
            std::fs::write(log, "")?;
        }
        cluster.start_waiting_nodes(false)?;
        Ok(cluster)
    }

    /// Stops or continues a host's process, and returns when the kernel shows it.
    pub(crate) fn set_paused(&self, host: &str, paused: bool) -> Result<(), RunError> {
        if let Some(node) = self.node_index(host) {
            let mut state = self.nodes[node].lock();
            state.paused = paused;
            for command in state.commands.iter().filter_map(Weak::upgrade) {
                // The command may have just ended.
                let _ = if paused { command.pause() } else { command.resume() };
            }
        }
        self.with_process(host, |process| match (process, paused) {
            (Some(process), true) => process.pause().map_err(RunError::from),
            (Some(process), false) => process.resume().map_err(RunError::from),
            // The node was either fenced just now, which the evidence will show, or killed while paused, so there is
            // nothing to resume.
            (None, _) => Ok(()),
        })
    }

    /// A host's process, if it has one.
    pub(crate) fn process(&self, host: &str) -> Option<Arc<dyn Process>> {
        if let Some(node) = self.node_index(host) {
            return self.nodes[node].lock().process.clone();
        }
        self.client_hosts.process(self.client_hosts.index(host)?)
    }

    /// The site's ID for a host's process, if it has one.
    pub(crate) fn process_id(&self, host: &str) -> Option<ProcessId> {
        self.process(host).map(|process| process.id())
    }

    /// Sets or removes the CPU throttle for the current and future incarnations on a host.
    pub(crate) fn set_slowness(&self, host: &str, slowness: Option<DutyCycle>) -> Result<(), RunError> {
        if let Some(node) = self.node_index(host) {
            self.nodes[node].lock().slowness = slowness;
        }
        // This can be slow, so the host's lock is not held.
        self.process(host).map_or(Ok(()), |process| Ok(process.slow(slowness)?))
    }

    /// Makes the current and future incarnations of a node tamper with their messages. Returns the command's sequence
    /// number, or `None` if the target does not support tampering.
    pub(crate) fn tamper(&self, node: usize, faults: &[HostFault], seed: Seed) -> Option<u64> {
        let mut state = self.nodes[node].lock();
        let order = state.tamper_orders + 1;
        let frame = self.target.tamper(order, faults, seed.derive(&self.node_names[node]))?;
        state.tamper_orders = order;
        if let Some(control) = &state.control {
            control.send(frame.clone());
        }
        state.tamper = Some(frame).filter(|_| !faults.is_empty());
        Some(order)
    }

    /// The tampering statistics that a node last reported.
    pub(crate) fn tampered(&self, node: usize) -> Tampered {
        self.nodes[node].lock().tampered
    }

    /// A host's process as the kernel shows it.
    pub(crate) fn process_state(&self, host: &str) -> ProcessState {
        self.with_process(host, |process| process.map_or(ProcessState::Gone, |process| process.state()))
    }

    /// Calls `f` with a host's process, if any, under the host's lock.
    pub(crate) fn with_process<R>(&self, host: &str, f: impl FnOnce(Option<&dyn Process>) -> R) -> R {
        if let Some(node) = self.node_index(host) {
            return f(self.nodes[node].lock().process.as_deref());
        }
        f(self.process(host).as_deref())
    }

    /// Whether every node is a running member. The peers of a missing node are right to retry.
    fn is_whole(&self) -> bool {
        (0..self.nodes.len()).all(|node| self.is_up(node) && self.members.status(node) == MemberStatus::Member)
    }

    /// The index of a node.
    pub(crate) fn node_index(&self, host: &str) -> Option<usize> {
        self.node_names.iter().position(|name| name == host)
    }

    /// CPU time of the nodes that run, and of the client hosts.
    pub(crate) fn cpu_times(&self) -> (Duration, Duration) {
        let nodes =
            self.nodes.iter().filter_map(|node| node.lock().process.as_ref().map(|process| process.cpu_time())).sum();
        let clients = (0..self.client_hosts.names.len())
            .filter_map(|client| Some(self.client_hosts.process(client)?.cpu_time()))
            .sum();
        (nodes, clients)
    }

    /// A node's data directory.
    pub(crate) fn data_path(&self, host: &Host) -> PathBuf {
        data_directory(&self.directory, host)
    }

    /// Periodically records the counters of the disks, until the future is dropped.
    pub(crate) async fn sample_disks(self: Arc<Self>) {
        self.disks.sample(&self.node_names, &self.recorder).await;
    }

    /// Kills every process and unmounts the disks.
    pub(crate) fn stop(&self) -> Result<(), RunError> {
        for node in 0..self.nodes.len() {
            self.kill_node(node)?;
        }
        for client in 0..self.client_hosts.names.len() {
            self.client_hosts.kill(client)?;
        }
        self.disks.unmount();
        Ok(())
    }
}

/// The data directory of a node.
pub(crate) fn data_directory(directory: &Path, name: &Host) -> PathBuf {
    directory.join("nodes").join(name.as_str()).join("data")
}

/// Starts a process, with a control channel unless it has a monitor.
fn spawn(
    site: &dyn Deployment,
    host: &str,
    plan: &ProcessPlan,
    log: &Path,
    data_dir: Option<PathBuf>,
) -> Result<Arc<dyn Process>, RunError> {
    let spec = ProcessSpec {
        program: plan.program.clone(),
        args: plan.args.clone(),
        env: plan.env.clone(),
        log: log.into(),
        control: plan.monitor.is_none(),
        working_dir: plan.working_dir.clone(),
        data_dir,
    };
    Ok(site.spawn(host, spec)?)
}

fn control(host: &str, process: &dyn Process) -> Result<UnixStream, RunError> {
    let none = || RunError::Harness(format!("the process on {host} has no control channel"));
    process.take_control().ok_or_else(none)
}

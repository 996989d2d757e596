//! The main phase of an interactive run, in which a user invokes operations and injects and heals faults.
//!
//! Manual requests go through the same clients, fault scheduler and nemesis as a scenario does, so they are measured,
//! recorded and checked in the same way.

use std::collections::{HashMap, VecDeque};
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use duress_core::history::{Evidence, Host, Stage};
use duress_core::seed::Seed;
use duress_deploy_api::clocks::Clock;
use duress_deploy_api::{Backend, ProcessSpec};
use duress_fault::{Fault, TimedFault};
use duress_lifecycle::Session;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use crate::capabilities::{self, needs_disk};
use crate::clients::{Clients, SharedGenerator, run_slot};
use crate::cluster::{Cluster, MemberStatus};
use crate::control::{ControlChannel, ControlRequest, FaultEvidence, FaultStatus, LiveNodeStatus, RunStatus};
use crate::nemesis::Nemesis;
use crate::{Progress, RunPlan, availability, tasks};

/// A running workload.
struct RunningWorkload {
    rate: f64,
    halt: watch::Sender<bool>,
    slots: JoinSet<Session>,
}

/// Serves the requests of the control channel.
pub(crate) struct ControlHandler {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) nemesis: Arc<Nemesis>,
    pub(crate) generator: SharedGenerator,
    pub(crate) progress: Progress,
    pub(crate) main: Instant,
    /// Set when the user ends the run, to kill programs that are still running.
    pub(crate) stopping: AtomicBool,
}

/// How long to wait for a fault's evidence. An injection may wait for a leader, and a heal for nodes to start.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to poll for evidence.
const EVIDENCE_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How often to check that the requester is still waiting for a program.
const PROGRAM_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time limit of a manually run program.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(600);

impl ControlHandler {
    /// Serves requests until the user ends the main phase.
    pub(crate) async fn serve(self, plan: &RunPlan, backend: &dyn Backend, channel: &mut ControlChannel) {
        let handler = Arc::new(self);
        let mut load: Option<RunningWorkload> = None;
        let mut sessions: HashMap<String, Arc<tokio::sync::Mutex<Session>>> = HashMap::new();
        while let Some(request) = channel.recv().await {
            // Slow requests are spawned so that they don't block the next one. The requester may be gone, so send
            // errors are ignored.
            match request {
                ControlRequest::End => {
                    handler.stopping.store(true, Ordering::Relaxed);
                    break;
                }
                ControlRequest::Status(reply) => {
                    let handler = handler.clone();
                    let load = load.as_ref().map(|load| load.rate);
                    tasks::blocking(move || reply.send(handler.status(load)));
                }
                ControlRequest::Availability(reply) => {
                    let clients = handler.clients.clone();
                    tasks::spawn(async move {
                        let _ = reply.send(availability::examine(&clients).await);
                    });
                }
                ControlRequest::Elapsed(reply) => {
                    let _ = reply.send(handler.main.elapsed());
                }
                ControlRequest::TimeoutScale(reply) => {
                    let _ = reply.send(handler.cluster.timeouts.scale);
                }
                ControlRequest::Invoke { op, session_name, client, node, reply } => {
                    let new = || Arc::new(tokio::sync::Mutex::new(handler.clients.sessions().open(0, 0)));
                    let session = sessions.entry(session_name).or_insert_with(new).clone();
                    let handler = handler.clone();
                    tasks::spawn(async move {
                        let mut session = session.lock().await;
                        session.client = client;
                        session.assign(node);
                        let completion = handler.clients.perform_manually(&mut session, op).await;
                        handler.cluster.scheduler.operation();
                        let _ = reply.send(completion);
                    });
                }
                ControlRequest::Inject { fault, duration, reply } => {
                    if let Err(why) = handler.check_supported(plan, backend, &fault) {
                        let _ = reply.send(Err(why));
                        continue;
                    }
                    let handler = handler.clone();
                    tasks::spawn(async move {
                        let number = handler.nemesis.inject(fault, duration).await;
                        let mut evidence = handler.evidence(number, Stage::Start).await;
                        // Without a duration the heal is part of the step, such as the second half of a replacement.
                        if duration.is_zero() && evidence.proven {
                            let end = handler.evidence(number, Stage::End).await;
                            evidence = FaultEvidence { what: format!("{}; {}", evidence.what, end.what), ..end };
                        }
                        let _ = reply.send(Ok(evidence));
                    });
                }
                ControlRequest::Heal { faults, reply } => {
                    let handler = handler.clone();
                    tasks::spawn(async move {
                        let healed = handler.nemesis.heal_selected(&faults).await;
                        let mut evidence = Vec::new();
                        for number in healed {
                            evidence.push(handler.evidence(number, Stage::End).await);
                        }
                        let _ = reply.send(evidence);
                    });
                }
                ControlRequest::Load { rate, reply } => {
                    if let Some(load) = load.take() {
                        load.end().await;
                    }
                    load = rate.map(|rate| handler.load(plan.config.concurrency, rate));
                    let _ = reply.send(());
                }
                ControlRequest::Execute { host, command, reply } => {
                    let handler = handler.clone();
                    let folder = plan.directory.join("by-hand");
                    tasks::blocking(move || {
                        let done = handler.execute(&host, command, &folder, &|| reply.is_closed());
                        reply.send(done)
                    });
                }
            }
        }
        if let Some(load) = load {
            load.end().await;
        }
    }

    /// Starts the workload with fresh client processes.
    fn load(&self, concurrency: usize, rate: f64) -> RunningWorkload {
        let (halt, halted) = watch::channel(false);
        let mut slots = JoinSet::new();
        let every = (rate > 0.0).then(|| Duration::from_secs_f64(concurrency as f64 / rate));
        for slot in 0..concurrency {
            let session = self.clients.sessions().open(slot, slot);
            // Stagger the slots, so that a short fault can't fall into a gap between operations.
            let pace = every.map(|every| {
                let first = Instant::now() + every.mul_f64(slot as f64 / concurrency as f64);
                let mut pace = tokio::time::interval_at(first, every);
                // Don't catch up in a burst after a fault.
                pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
                pace
            });
            slots.spawn(tasks::boxed(run_slot(
                self.clients.clone(),
                self.generator.clone(),
                slot,
                session,
                pace,
                self.main,
                halted.clone(),
            )));
        }
        RunningWorkload { rate, halt, slots }
    }

    /// Checks that this deployment supports the fault.
    fn check_supported(&self, plan: &RunPlan, backend: &dyn Backend, fault: &Fault) -> Result<(), String> {
        let timed = TimedFault::new(0, Duration::ZERO, Duration::ZERO, fault.clone());
        capabilities::check(backend, &plan.placement, &[timed], false).map_err(|refusal| refusal.to_string())?;
        if let Fault::Links { .. } = fault {
            // The deployed site has the final say.
            self.cluster.site.links().map_err(|unsupported| unsupported.to_string())?;
        }
        if needs_disk(fault)
            && let Some(reason) = &self.cluster.disks.mount_error
        {
            return Err(format!("this cluster does not support disk faults: {reason}"));
        }
        if let Fault::Hosts { effect: action, .. } = fault
            && action.tampers()
            && self.cluster.target.tamper(0, &[], Seed(0)).is_none()
        {
            return Err("this target does not support message tampering".into());
        }
        Ok(())
    }

    /// Waits for a fault's evidence.
    async fn evidence(&self, number: u64, stage: Stage) -> FaultEvidence {
        let began = Instant::now();
        loop {
            if let Some(Evidence { proven, what, .. }) = self.cluster.scheduler.evidence(number, stage) {
                return FaultEvidence { number, proven, what };
            }
            // An action or a membership change has time limits of its own.
            if began.elapsed() > self.cluster.timeouts.scaled(EVIDENCE_TIMEOUT) && !self.nemesis.is_task_busy(number) {
                return FaultEvidence { number, proven: false, what: "timed out waiting for evidence".into() };
            }
            tokio::time::sleep(EVIDENCE_POLL_INTERVAL).await;
        }
    }

    fn status(&self, load: Option<f64>) -> RunStatus {
        let seen = self.progress.snapshot();
        let reports = self.cluster.reports();
        let furthest = reports.iter().flatten().filter_map(|report| report.index).max();
        let scheduler = self.cluster.scheduler.lock();
        let active: Vec<_> = scheduler.active_faults().iter().map(|one| (one.number, one.resolved.clone())).collect();
        drop(scheduler);
        let node = |(name, report): (&Host, &Option<duress_core::history::NodeReport>)| {
            let from = active.iter().flat_map(|(_, resolved)| &resolved.links).filter(|(_, to)| to == name);
            let mut faulty_from: Vec<Host> = from.map(|(from, _)| from.clone()).collect();
            faulty_from.sort_unstable();
            faulty_from.dedup();
            let clocks = self.cluster.site.clocks().ok().filter(|_| !self.cluster.skews.active_on(name).is_empty());
            let clock_state = clocks.and_then(|clocks| clocks.read(name, self.cluster.process_id(name)?).ok());
            let report = report.as_ref();
            let index = report.and_then(|report| report.index);
            LiveNodeStatus {
                name: name.clone(),
                address: self.cluster.site.address(name),
                state: match self.cluster.node_index(name).map(|node| self.cluster.members.status(node)) {
                    Some(MemberStatus::Absent) => LiveNodeStatus::ABSENT.into(),
                    _ => self.cluster.process_state(name).to_string(),
                },
                role: report.and_then(|report| report.role.as_ref().map(ToString::to_string)),
                leads: report.is_some_and(|report| report.leads),
                term: report.and_then(|report| report.term),
                index,
                behind: furthest.zip(index).map(|(furthest, index)| furthest - index),
                ahead_ns: clock_state.map_or(0, |state| state.reading(Clock::Realtime).ahead_ns),
                faulty_from,
            }
        };
        let fault = |(number, resolved): &(u64, duress_fault::ResolvedFault)| FaultStatus {
            number: *number,
            kind: resolved.kind.into(),
            what: resolved.description.clone(),
            hosts: resolved.hosts.clone(),
        };
        RunStatus {
            seconds: self.main.elapsed().as_secs_f64(),
            ok: seen.ok,
            fail: seen.fail,
            info: seen.info,
            busy_seconds: seen.busy.as_secs_f64(),
            load,
            nodes: self.cluster.node_names.iter().zip(&reports).map(node).collect(),
            faults: active.iter().map(fault).collect(),
        }
    }

    /// Runs a program, killing it if the requester stops waiting.
    fn execute(
        &self,
        host: &str,
        command: Vec<OsString>,
        folder: &std::path::Path,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<(i32, PathBuf), String> {
        static COUNT: AtomicU64 = AtomicU64::new(1);
        let mut command = VecDeque::from(command);
        let program = command.pop_front().ok_or("no program was given")?;
        std::fs::create_dir_all(folder).map_err(|e| e.to_string())?;
        let log = folder.join(format!("{}.log", COUNT.fetch_add(1, Ordering::Relaxed)));
        let spec = ProcessSpec::program(program, command, &log);
        let process = self.cluster.site.spawn(host, spec).map_err(|e| e.to_string())?;
        let began = Instant::now();
        loop {
            if let Some(exit) = process.wait(PROGRAM_POLL_INTERVAL).map_err(|e| e.to_string())? {
                return Ok((exit.0, log));
            }
            if began.elapsed() >= self.cluster.timeouts.scaled(PROGRAM_TIMEOUT)
                || is_cancelled()
                || self.stopping.load(Ordering::Relaxed)
            {
                let _ = process.kill();
                let after = began.elapsed().as_secs();
                return Err(format!("the program was killed after {after} s; its output is in {}", log.display()));
            }
        }
    }
}

impl RunningWorkload {
    async fn end(mut self) {
        self.halt.send_replace(true);
        while self.slots.join_next().await.is_some() {}
    }
}

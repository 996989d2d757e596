//! The main phase of an interactive run, in which a user invokes operations and injects and heals faults.
//!
//! Manual requests go through the same clients, fault scheduler and nemesis as a scenario does, so they are measured,
//! recorded and checked in the same way.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use duress_core::history::{Evidence, Host, Stage};
use duress_core::seed::Seed;
use duress_deploy_api::clocks::Clock;
use duress_deploy_api::{Backend, ProcessSpec};
use duress_fault::{Fault, Timed};
use duress_lifecycle::Session;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use crate::capabilities::{self, needs_disk};
use crate::clients::{Clients, SharedGenerator, work};
use crate::cluster::Cluster;
use crate::control::{FaultLook, Hand, Look, NodeLook, Shown, Wish};
use crate::nemesis::Nemesis;
use crate::{Plan, Progress};

/// A running workload.
struct Load {
    rate: f64,
    halt: watch::Sender<bool>,
    slots: JoinSet<()>,
}

/// Serves the requests of the control channel.
pub(crate) struct Hands {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) nemesis: Arc<Nemesis>,
    pub(crate) generator: SharedGenerator,
    pub(crate) progress: Progress,
    pub(crate) main: Instant,
    /// Set when the user ends the run, to kill programs that are still running.
    pub(crate) over: AtomicBool,
}

/// How long to wait for a fault's evidence. An injection may wait for a primary, and a heal for nodes to start.
const EVIDENCE: Duration = Duration::from_secs(30);
/// How often to poll for evidence.
const GLANCE: Duration = Duration::from_millis(5);
/// How often to check that the requester is still waiting for a program.
const WAITS: Duration = Duration::from_millis(250);
/// The time limit of a manually run program.
const PROGRAM: Duration = Duration::from_secs(600);

impl Hands {
    /// Serves requests until the user ends the main phase.
    pub(crate) async fn attend(self, plan: &Plan, backend: &dyn Backend, hand: &mut Hand) {
        let hands = Arc::new(self);
        let mut load: Option<Load> = None;
        let mut sessions: BTreeMap<String, Arc<tokio::sync::Mutex<Session>>> = BTreeMap::new();
        while let Some(wish) = hand.recv().await {
            // Slow requests are spawned so that they don't block the next one. The requester may be gone, so send
            // errors are ignored.
            match wish {
                Wish::End => {
                    hands.over.store(true, Ordering::Relaxed);
                    break;
                }
                Wish::Look(answer) => {
                    let (hands, load) = (hands.clone(), load.as_ref().map(|load| load.rate));
                    tokio::task::spawn_blocking(move || answer.send(hands.look(load)));
                }
                Wish::Ask { op, who, node, answer } => {
                    let first = match &node {
                        None => Ok(0),
                        Some(name) => hands.cluster.node_index(name).ok_or_else(|| format!("there is no node {name}")),
                    };
                    let first = match first {
                        Ok(first) => first,
                        Err(why) => {
                            let _ = answer.send(Err(why));
                            continue;
                        }
                    };
                    let new = || Arc::new(tokio::sync::Mutex::new(hands.clients.sessions().open(0, 0)));
                    let (session, hands) = (sessions.entry(who).or_insert_with(new).clone(), hands.clone());
                    let asked = node.is_some();
                    tokio::spawn(async move {
                        let mut session = session.lock().await;
                        if asked {
                            session.assign(first);
                        }
                        let completion = hands.clients.perform_manually(&mut session, op).await;
                        hands.cluster.conducting.operation();
                        let _ = answer.send(Ok(completion));
                    });
                }
                Wish::Harm { fault, lasts, answer } => {
                    if let Err(why) = hands.can(plan, backend, &fault) {
                        let _ = answer.send(Err(why));
                        continue;
                    }
                    let hands = hands.clone();
                    tokio::spawn(async move {
                        let number = hands.nemesis.harm(fault, lasts).await;
                        let _ = answer.send(Ok(hands.shown(number, Stage::Start).await));
                    });
                }
                Wish::Heal { faults, answer } => {
                    let hands = hands.clone();
                    tokio::spawn(async move {
                        let healed = hands.nemesis.heal_these(&faults).await;
                        let mut shown = Vec::new();
                        for number in healed {
                            shown.push(hands.shown(number, Stage::End).await);
                        }
                        let _ = answer.send(shown);
                    });
                }
                Wish::Load { rate, answer } => {
                    if let Some(load) = load.take() {
                        load.end().await;
                    }
                    load = rate.map(|rate| hands.load(plan.course.concurrency, rate));
                    let _ = answer.send(());
                }
                Wish::Execute { host, command, answer } => {
                    let (hands, folder) = (hands.clone(), plan.directory.join("by-hand"));
                    tokio::task::spawn_blocking(move || {
                        let done = hands.execute(&host, command, &folder, &|| answer.is_closed());
                        answer.send(done)
                    });
                }
            }
        }
        if let Some(load) = load {
            load.end().await;
        }
    }

    /// Starts the workload with fresh client processes.
    fn load(&self, concurrency: usize, rate: f64) -> Load {
        let (halt, halted) = watch::channel(false);
        let mut slots = JoinSet::new();
        let every = (rate > 0.0).then(|| Duration::from_secs_f64((concurrency as f64 / rate).min(3600.0)));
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
            slots.spawn(work(
                self.clients.clone(),
                self.generator.clone(),
                slot,
                session,
                pace,
                self.main,
                halted.clone(),
            ));
        }
        Load { rate, halt, slots }
    }

    /// Checks that this deployment supports the fault.
    fn can(&self, plan: &Plan, backend: &dyn Backend, fault: &Fault) -> Result<(), String> {
        let timed = Timed::new(0, Duration::ZERO, Duration::ZERO, fault.clone());
        capabilities::check(backend, &plan.places, &[timed], false).map_err(|refusal| refusal.to_string())?;
        if let Fault::Links { .. } = fault {
            // The deployed site has the final say.
            self.cluster.site.links().map_err(|lacking| lacking.to_string())?;
        }
        if needs_disk(fault) && self.cluster.disk(0).is_none() {
            return Err("the nodes' disks are plain directories here, to which nothing can be done".into());
        }
        if let Fault::Hosts { harm, .. } = fault
            && harm.tampers()
            && self.cluster.target.tamper(0, &[], Seed(0)).is_none()
        {
            return Err("nobody here understands what these programs say to each other".into());
        }
        Ok(())
    }

    /// Waits for a fault's evidence.
    async fn shown(&self, number: u64, stage: Stage) -> Shown {
        let began = Instant::now();
        loop {
            if let Some(Evidence { proven, what, .. }) = self.cluster.conducting.evidence(number, stage) {
                return Shown { number, proven, what };
            }
            if began.elapsed() > EVIDENCE {
                return Shown { number, proven: false, what: "nothing was measured yet".into() };
            }
            tokio::time::sleep(GLANCE).await;
        }
    }

    fn look(&self, load: Option<f64>) -> Look {
        let seen = self.progress.snapshot();
        let reports = self.cluster.reports();
        let furthest = reports.iter().flatten().filter_map(|report| report.index).max();
        let conductor = self.cluster.conducting.lock();
        let standing: Vec<_> = conductor.in_force().iter().map(|one| (one.number, one.resolved.clone())).collect();
        drop(conductor);
        let node = |(name, report): (&Host, &Option<duress_core::history::NodeReport>)| {
            let from = standing.iter().flat_map(|(_, resolved)| &resolved.links).filter(|(_, to)| to == name);
            let mut harmed_from: Vec<Host> = from.map(|(from, _)| from.clone()).collect();
            harmed_from.sort_unstable();
            harmed_from.dedup();
            let clocks = self.cluster.site.clocks().ok().filter(|_| !self.cluster.skews.of(name).is_empty());
            let told = clocks.and_then(|clocks| clocks.read(name, self.cluster.process_id(name)?).ok());
            let report = report.as_ref();
            let index = report.and_then(|report| report.index);
            NodeLook {
                name: name.clone(),
                address: self.cluster.site.address(name),
                state: self.cluster.process_state(name).to_string(),
                role: report.and_then(|report| report.role.as_ref().map(ToString::to_string)),
                leads: report.is_some_and(|report| report.leads),
                term: report.and_then(|report| report.term),
                index,
                behind: furthest.zip(index).map(|(furthest, index)| furthest - index),
                ahead_ns: told.map_or(0, |state| state.of(Clock::Realtime).ahead_ns),
                harmed_from,
            }
        };
        let fault = |(number, resolved): &(u64, duress_fault::Resolved)| FaultLook {
            number: *number,
            kind: resolved.kind.into(),
            what: resolved.what.clone(),
            hosts: resolved.hosts.clone(),
        };
        Look {
            seconds: self.main.elapsed().as_secs_f64(),
            ok: seen.ok,
            fail: seen.fail,
            info: seen.info,
            busy_seconds: seen.busy.as_secs_f64(),
            load,
            nodes: self.cluster.node_names.iter().zip(&reports).map(node).collect(),
            faults: standing.iter().map(fault).collect(),
        }
    }

    /// Runs a program, killing it if the requester stops waiting.
    fn execute(
        &self,
        host: &str,
        command: Vec<OsString>,
        folder: &std::path::Path,
        forsaken: &dyn Fn() -> bool,
    ) -> Result<(i32, PathBuf), String> {
        static COUNT: AtomicU64 = AtomicU64::new(1);
        let mut command = VecDeque::from(command);
        let program = command.pop_front().ok_or("there is no program to run")?;
        std::fs::create_dir_all(folder).map_err(|e| e.to_string())?;
        let log = folder.join(format!("{}.log", COUNT.fetch_add(1, Ordering::Relaxed)));
        let spec = ProcessSpec::program(program, command, &log);
        let process = self.cluster.site.spawn(host, spec).map_err(|e| e.to_string())?;
        let began = Instant::now();
        loop {
            if let Some(exit) = process.wait(WAITS).map_err(|e| e.to_string())? {
                return Ok((exit.0, log));
            }
            if began.elapsed() >= PROGRAM || forsaken() || self.over.load(Ordering::Relaxed) {
                let _ = process.kill();
                let after = began.elapsed().as_secs();
                return Err(format!("it was ended after {after} s; what it said is in {}", log.display()));
            }
        }
    }
}

impl Load {
    async fn end(mut self) {
        self.halt.send_replace(true);
        while self.slots.join_next().await.is_some() {}
    }
}

//! Drives the [`Lifecycle`] on real processes: executes each task and reports how it ended.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use duress_core::history::{EventKind, Phase};
use duress_deploy_api::Backend;
use duress_lifecycle::{Ending, Lifecycle, Milestone, Task, Transition};
use duress_scheduler::Wake;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::clients::{Clients, SharedGenerator, work};
use crate::cluster::Cluster;
use crate::error::End;
use crate::interactive::Hands;
use crate::nemesis::Nemesis;
use crate::probes::Answering::{All, Any};
use crate::probes::serves;
use crate::read_back::{read_back, wait_for_replicas};
use crate::{Ended, Hand, Plan, Progress, RunError, Stop};

/// The pause between two checks of the operation limit.
const LIMIT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A run whose processes have been started.
pub(crate) struct Driver<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) backend: &'a dyn Backend,
    pub(crate) lifecycle: Lifecycle<'a>,
    /// The start of the deployment, which is the lifecycle's time zero.
    pub(crate) began: Instant,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) nemesis: Arc<Nemesis>,
    pub(crate) generator: SharedGenerator,
    /// The control channel of an interactive run. It is closed when the main phase ends.
    pub(crate) control: Option<Hand>,
    pub(crate) progress: Progress,
    pub(crate) stop: Stop,
    pub(crate) ended: Ended,
}

/// The slots of the main phase, and the clock and CPU readings at its start.
struct MainPhase {
    slots: JoinSet<()>,
    halt: watch::Sender<bool>,
    began: Instant,
    harness_cpu: Duration,
    clients_cpu: Duration,
}

impl MainPhase {
    fn begin(cluster: &Cluster) -> MainPhase {
        MainPhase {
            slots: JoinSet::new(),
            halt: watch::Sender::new(false),
            harness_cpu: cluster.site.cpu_time(),
            clients_cpu: cluster.cpu_times().1,
            began: Instant::now(),
        }
    }

    async fn join_slots(&mut self) {
        while self.slots.join_next().await.is_some() {}
    }
}

impl Driver<'_> {
    /// Runs all phases and shuts the cluster down. `wakeups` delivers the fault scheduler's timers.
    pub(crate) async fn run(mut self, woken: mpsc::UnboundedReceiver<Wake>) -> Result<Ended, RunError> {
        let booted = self.boot().await?;
        let mut next = self.advance(booted);
        if let Task::Finish(_) = next.task {
            self.cluster.stop()?;
            self.cluster.site.down()?;
            return Ok(Ended { interrupted: true, ..self.ended });
        }
        self.record(next.phase);
        let mut main = MainPhase::begin(&self.cluster);
        let follower = tokio::spawn(self.nemesis.clone().follow(woken));
        let samples = tokio::spawn(self.cluster.clone().sample_disks());
        let ending = loop {
            let milestone = self.execute(next.task, &mut main).await?;
            next = self.advance(milestone);
            if let Task::Finish(ending) = next.task {
                break ending;
            }
            self.record(next.phase);
        };
        self.nemesis.end(follower).await;
        samples.abort();
        self.progress.phase(Phase::End);
        // A history is marked as complete only if no host was lost.
        self.cluster.site.is_whole()?;
        self.record(next.phase);
        self.shut_down(ending)
    }

    fn advance(&mut self, milestone: Milestone) -> Transition {
        self.lifecycle.advance(milestone, self.began.elapsed()).expect("every task ends with a milestone of its stage")
    }

    fn record(&self, phase: Option<Phase>) {
        if let Some(phase) = phase {
            self.progress.phase(phase);
            self.cluster.recorder.record(EventKind::Phase { phase });
        }
    }

    /// Waits until the cluster serves, and tests the network and the client. A real cluster that never serves is a
    /// setup error, not a finding.
    async fn boot(&mut self) -> Result<Milestone, RunError> {
        let Driver { plan, began, cluster, clients, nemesis, stop, ended, .. } = self;
        let ready = async {
            for node in 0..plan.course.nodes.len() {
                cluster.wait_ready(node, plan.ready).await?;
            }
            Ok::<_, RunError>(())
        };
        // A node may be waiting for a later one that has failed to start.
        let ready = async {
            tokio::select! {
                biased;
                ready = ready => ready,
                failed = cluster.failed_start() => Err(failed),
            }
        };
        let Some(ready) = unless_stopped(stop, ready).await else { return Ok(Milestone::Interrupted) };
        ready?;
        ended.deployed = began.elapsed();
        // A backend without link faults cannot probe links. There, a broken network fails the probes below.
        if cluster.site.links().is_ok() {
            nemesis.check_network().await?;
        }
        let nodes: Vec<usize> = (0..plan.course.asked).collect();
        match unless_stopped(stop, serves(clients, &nodes, plan.ready, Any)).await {
            None => return Ok(Milestone::Interrupted),
            Some(false) => {
                let (last, log) = (clients.last_error(), cluster.client_log(0));
                return Err(RunError::NeverServed { within: plan.ready, last, end: End::of(&log), log });
            }
            Some(true) => ended.serving = began.elapsed(),
        }
        if let Some(self_test) = plan.self_test {
            let Some(tested) = unless_stopped(stop, self_test.run(clients, nodes.len(), plan.ready)).await else {
                return Ok(Milestone::Interrupted);
            };
            tested?;
        }
        nemesis.prepare_disks().await?;
        Ok(Milestone::Serving)
    }

    async fn execute(&mut self, task: Task, main: &mut MainPhase) -> Result<Milestone, RunError> {
        let timed_out = Milestone::TimedOut(self.lifecycle.stage());
        let milestone = match task {
            Task::RunWorkload => Some(self.run_workload(main).await),
            Task::Heal { quorum_first } => Some(self.heal(main, quorum_first).await?),
            Task::HealRemaining => {
                self.nemesis.end_hold().await?;
                Some(Milestone::Healed)
            }
            Task::Drain => {
                self.nemesis.repair().await?;
                unless_stopped(&mut self.stop, main.join_slots()).await.map(|()| Milestone::Drained)
            }
            Task::Probe { nodes, timeout } => {
                let served = unless_stopped(&mut self.stop, serves(&self.clients, &nodes, timeout, All)).await;
                served.map(|served| if served { Milestone::Serving } else { timed_out })
            }
            Task::Converge { timeout } => {
                let agree = unless_stopped(&mut self.stop, wait_for_replicas(self.plan, &self.cluster, timeout)).await;
                agree.map(|agree| if agree { Milestone::Converged } else { timed_out })
            }
            Task::ReadBack => {
                let nodes = self.plan.course.asked;
                let reads = read_back(&self.lifecycle, self.began, &self.clients, &self.generator, nodes);
                unless_stopped(&mut self.stop, reads).await.map(|()| Milestone::ReadBackOver)
            }
            Task::Finish(_) => unreachable!("the caller ends the run"),
        };
        Ok(milestone.unwrap_or(Milestone::Interrupted))
    }

    async fn run_workload(&mut self, main: &mut MainPhase) -> Milestone {
        self.cluster.conducting.begin();
        if let Some(control) = self.control.take() {
            return self.run_interactively(control, main.began).await;
        }
        for slot in 0..self.plan.course.concurrency {
            let session = self.clients.sessions().slot(slot);
            let (clients, generator) = (self.clients.clone(), self.generator.clone());
            main.slots.spawn(work(clients, generator, slot, session, None, main.began, main.halt.subscribe()));
        }
        let idle = async {
            main.join_slots().await;
            sleep(self.lifecycle.remaining_when_idle(self.began.elapsed()).unwrap_or(self.plan.course.time)).await;
        };
        tokio::select! {
            () = sleep(self.plan.course.time) => {}
            () = idle => {}
            () = history_full(&self.lifecycle, &self.progress) => self.ended.history_full = true,
            () = self.cluster.recorder.seen_enough() => self.ended.seen_enough = true,
            () = stopped(&mut self.stop) => return Milestone::Interrupted,
        }
        if self.ended.seen_enough { Milestone::ViolationFound } else { Milestone::MainOver }
    }

    async fn run_interactively(&mut self, mut control: Hand, main: Instant) -> Milestone {
        let handler = Hands {
            cluster: self.cluster.clone(),
            clients: self.clients.clone(),
            nemesis: self.nemesis.clone(),
            generator: self.generator.clone(),
            progress: self.progress.clone(),
            main,
            over: AtomicBool::new(false),
        };
        tokio::select! {
            () = handler.attend(self.plan, self.backend, &mut control) => {}
            // The stop signal is also a regular way to end the main phase of a long-running cluster.
            () = stopped(&mut self.stop) => {}
        }
        Milestone::MainOver
    }

    async fn heal(&mut self, main: &MainPhase, quorum_first: bool) -> Result<Milestone, RunError> {
        // This precedes all heals, so that the nodes outside the quorum are never reachable in between.
        self.nemesis.main_over(quorum_first).await;
        main.halt.send_replace(true);
        self.ended.main = main.began.elapsed();
        self.ended.harness_cpu = self.cluster.site.cpu_time().saturating_sub(main.harness_cpu);
        self.ended.clients_cpu = self.cluster.cpu_times().1.saturating_sub(main.clients_cpu);
        self.nemesis.heal_all().await?;
        let held = self.cluster.conducting.lock().held().cloned();
        Ok(held.map_or(Milestone::Healed, |held| Milestone::QuorumHealed(Box::new(held))))
    }

    fn shut_down(self, ending: Ending) -> Result<Ended, RunError> {
        let Driver { cluster, lifecycle, mut ended, .. } = self;
        ended.interrupted = ending == Ending::Interrupted;
        ended.away = lifecycle.outside_failed_quorum().to_vec();
        if let Ending::Complete { recovery } = ending {
            ended.recovery = Some(recovery);
        }
        cluster.write_statuses()?;
        cluster.stop()?;
        ended.mishaps = cluster.site.mishaps();
        ended.captured = cluster.site.captured().map(|captured| (captured.frames, captured.missed));
        cluster.site.down()?;
        Ok(ended)
    }
}

/// Waits until the history has reached its operation limit.
async fn history_full(lifecycle: &Lifecycle<'_>, progress: &Progress) {
    loop {
        sleep(LIMIT_POLL_INTERVAL).await;
        let counts = progress.snapshot();
        if lifecycle.is_history_full(counts.ok + counts.fail + counts.info) {
            return;
        }
    }
}

/// Waits for the stop signal, which may never come.
async fn stopped(stop: &mut Stop) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Awaits `work`, or returns `None` if the run is stopped first.
async fn unless_stopped<T>(stop: &mut Stop, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = stopped(stop) => None,
        done = work => Some(done),
    }
}

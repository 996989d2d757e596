//! Drives the [`Lifecycle`] on real processes: executes each task and reports how it ended.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use duress_core::history::{EventKind, Fact, Phase, Value};
use duress_deploy_api::Backend;
use duress_lifecycle::{Ending, Lifecycle, Milestone, Task, Transition};
use duress_scheduler::FaultTimer;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::capabilities::is_simulated;
use crate::clients::{Clients, SharedGenerator};
use crate::cluster::last_polls;
use crate::cluster::log_errors;
use crate::cluster::private_tmp;
use crate::cluster::quiet;
use crate::cluster::{Cluster, MemberStatus, STACKS_TIME};
use crate::commands::Commands;
use crate::error::LogTail;
use crate::final_checks::run_final_checks;
use crate::interactive::ControlHandler;
use crate::main_phase::MainPhase;
use crate::nemesis::Nemesis;
use crate::probes::RequiredReplies::{All, Any};
use crate::probes::wait_until_serving;
use crate::read_back::{read_back, wait_for_redelivery, wait_for_replicas};
use crate::self_test::closing;
use crate::tasks;
use crate::{CommandPlan, ControlChannel, Progress, RealRunSummary, RunError, RunPlan, StopSignal};

/// How long actions and membership changes may continue after the stop signal.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// A run whose processes have been started.
pub(crate) struct Driver<'a> {
    pub(crate) plan: &'a RunPlan,
    pub(crate) backend: &'a dyn Backend,
    pub(crate) lifecycle: Lifecycle<'a>,
    /// The start of the deployment, which is the lifecycle's time zero.
    pub(crate) began: Instant,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) nemesis: Arc<Nemesis>,
    pub(crate) generator: SharedGenerator,
    /// The workload's test commands, once the first ones have run.
    pub(crate) commands: Option<Arc<Commands>>,
    /// The control channel of an interactive run. It is closed when the main phase ends.
    pub(crate) control: Option<ControlChannel>,
    pub(crate) progress: Progress,
    pub(crate) stop: StopSignal,
    pub(crate) summary: RealRunSummary,
}

impl Driver<'_> {
    /// Runs all phases and shuts the cluster down. `wakeups` delivers the fault scheduler's timers.
    pub(crate) async fn run(
        mut self,
        wakeups: mpsc::UnboundedReceiver<FaultTimer>,
    ) -> Result<RealRunSummary, RunError> {
        let mut nemesis_tasks = vec![tasks::spawn(self.nemesis.clone().handle_timers(wakeups))];
        if self.plan.commands.as_ref().is_some_and(CommandPlan::has_templates) {
            nemesis_tasks.push(tasks::spawn(self.nemesis.clone().grant_quiet_periods()));
        }
        let booted = match self.boot_under_faults().await? {
            Milestone::Serving => self.set_up_commands().await?,
            other => other,
        };
        let mut next = self.advance(booted);
        if let Task::Finish(_) = next.task {
            self.nemesis.cancel_tasks().await;
            self.nemesis.end(&nemesis_tasks).await;
            self.cluster.stop()?;
            self.cluster.site.down()?;
            return Ok(RealRunSummary { interrupted: true, ..self.summary });
        }
        self.nemesis.schedule_copies(&self.plan.config.schedule).await;
        self.record(next.phase);
        let mut main = MainPhase::begin(&self.cluster);
        let samples = tasks::spawn(self.cluster.clone().sample_disks());
        let ending = loop {
            let milestone = self.execute(next.task, &mut main).await?;
            next = self.advance(milestone);
            if let Task::Finish(ending) = next.task {
                break ending;
            }
            self.record(next.phase);
        };
        if let Some(commands) = &self.commands {
            commands.abandon_holds().await;
        }
        self.nemesis.end(&nemesis_tasks).await;
        tasks::boxed(self.nemesis.check_outside_state()).await?;
        samples.abort();
        if ending == Ending::Unavailable {
            self.request_stacks().await;
        }
        self.progress.phase(Phase::End);
        self.cluster.finish_logs();
        // A history is marked as complete only if no host was lost.
        self.cluster.site.is_whole()?;
        self.record(next.phase);
        self.shut_down(ending)
    }

    /// Lets the nodes log the stacks that only their runtimes know.
    async fn request_stacks(&self) {
        let mut was_asked = false;
        for process in self.cluster.node_names.iter().filter_map(|node| self.cluster.process(node)) {
            was_asked |= process.request_stacks(false);
        }
        if was_asked {
            sleep(STACKS_TIME).await;
        }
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

    /// Boots the cluster. A fault that is triggered meanwhile runs its course, and the wait then starts again.
    async fn boot_under_faults(&mut self) -> Result<Milestone, RunError> {
        let mut injected = self.nemesis.injected.subscribe();
        loop {
            let Some(idle) = unless_stopped(&mut self.stop, self.nemesis.wait_until_idle()).await else {
                return Ok(Milestone::Interrupted);
            };
            idle?;
            let after_fault = *injected.borrow_and_update();
            tokio::select! {
                biased;
                _ = injected.changed() => {}
                booted = self.boot() => return match booted {
                    // A node that cannot recover from the fault is a finding, so the run goes on.
                    Err(
                        RunError::Ended { .. }
                        | RunError::NotReady { .. }
                        | RunError::NeverServed { .. }
                        | RunError::SelfTest(_),
                    ) if after_fault => {
                        self.cluster.start_waiting_nodes(true)?;
                        Ok(Milestone::Serving)
                    }
                    booted => booted,
                },
            }
        }
    }

    /// Waits until the cluster serves, and tests the network and the client. A real cluster that never serves is a
    /// setup error, not a finding.
    async fn boot(&mut self) -> Result<Milestone, RunError> {
        let Driver { plan, began, cluster, clients, nemesis, generator, stop, summary, .. } = self;
        let ready = async {
            for node in cluster.start_order() {
                cluster.start_waiting_nodes(false)?;
                cluster.wait_ready(node, cluster.timeouts.ready).await?;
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
        summary.deployed = began.elapsed();
        // A backend without link faults cannot probe links. There, a broken network fails the probes below.
        if cluster.site.links().is_ok() {
            nemesis.check_network().await?;
        }
        let nodes = cluster.members.serving();
        match unless_stopped(stop, wait_until_serving(clients, &nodes, cluster.timeouts.ready, Any)).await {
            None => return Ok(Milestone::Interrupted),
            Some(false) => {
                let last = clients.last_error();
                let log = cluster.client_hosts.log(0);
                return Err(RunError::NeverServed {
                    within: cluster.timeouts.ready,
                    last,
                    end: LogTail::read(&log),
                    log,
                    note: private_tmp::hidden_socket_note(cluster),
                });
            }
            Some(true) => summary.serving = began.elapsed(),
        }
        cluster.last_crashed.lock().take();
        for self_test in &plan.self_tests {
            let Some(tested) = unless_stopped(stop, tasks::boxed(self_test.run(clients, generator))).await else {
                return Ok(Milestone::Interrupted);
            };
            tested?;
        }
        nemesis.note_startup_writes().await;
        // The cluster had started and served, so the checkers must not take this exit for a failed start.
        let crashed = cluster.last_crashed.lock().take();
        if let Some(node) = crashed {
            cluster.recorder.record(EventKind::Fact(Fact {
                node,
                what: "exit-in-self-test".into(),
                value: Value::Nil,
            }));
        } else {
            cluster.record_startup_logs();
        }
        Ok(Milestone::Serving)
    }

    async fn set_up_commands(&mut self) -> Result<Milestone, RunError> {
        let Some(plan) = self.plan.commands.clone().filter(|_| self.control.is_none()) else {
            return Ok(Milestone::Serving);
        };
        let commands =
            tasks::boxed(Commands::set_up(plan, self.clients.clone(), self.progress.clone(), self.plan.config.seed));
        let Some(commands) = unless_stopped(&mut self.stop, commands).await.transpose()? else {
            return Ok(Milestone::Interrupted);
        };
        let commands = self.commands.insert(Arc::new(commands));
        self.nemesis.commands.get_or_init(|| Arc::downgrade(commands));
        // After a fault in the start-up, the cluster may not be healthy.
        if !self.cluster.was_disturbed()
            && unless_stopped(&mut self.stop, tasks::boxed(commands.hold_tests(0))).await.is_none()
        {
            return Ok(Milestone::Interrupted);
        }
        Ok(Milestone::Serving)
    }

    async fn execute(&mut self, task: Task, main: &mut MainPhase) -> Result<Milestone, RunError> {
        let timed_out = Milestone::TimedOut(self.lifecycle.stage());
        let milestone = match task {
            Task::RunWorkload if self.plan.commands.as_ref().is_some_and(CommandPlan::is_single) => {
                self.run_single_test().await?
            }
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
            Task::Probe { mut nodes, timeout } => {
                nodes.retain(|node| self.cluster.members.contains(*node));
                let probes = async {
                    self.cluster.wait_for_delayed_starts().await;
                    wait_until_serving(&self.clients, &nodes, timeout, All).await
                };
                let served = tokio::select! {
                    biased;
                    never = self.cluster.exclude_refusing_nodes() => match never {},
                    served = unless_stopped(&mut self.stop, probes) => served,
                };
                served.map(|served| if served { Milestone::Serving } else { timed_out })
            }
            Task::Converge { timeout } => {
                let settle = async {
                    let agree = wait_for_replicas(self.plan, &self.cluster, timeout).await;
                    // The final reads can end a loop, so they come later. Idle time is cheap only in the simulator.
                    if is_simulated(self.backend) {
                        let logs = tasks::boxed(log_errors::watch_for_retry_loops(&self.cluster, timeout));
                        let work = tasks::boxed(quiet::watch_for_heavy_work(&self.cluster, timeout));
                        let (keeps_logging, keeps_working) = tokio::join!(logs, work);
                        if keeps_logging || keeps_working {
                            return Milestone::ViolationFound;
                        }
                    }
                    if agree { Milestone::Converged } else { timed_out }
                };
                unless_stopped(&mut self.stop, settle).await
            }
            Task::CheckRound { timeout } => {
                let mut stop = self.stop.clone();
                unless_stopped(&mut stop, Box::pin(self.check_round(main, timeout))).await
            }
            Task::ReadBack => {
                let reads = async {
                    let clients = &self.clients;
                    let generator = &self.generator;
                    let config = &self.plan.config;
                    let late = wait_for_redelivery(self.plan, &self.cluster, is_simulated(self.backend)).await;
                    let late = late.max(Instant::now() + self.plan.expiry.unwrap_or_default());
                    let is_current = read_back(&self.lifecycle, self.began, late, clients, generator, config).await;
                    if let Some(commands) = &self.commands {
                        tasks::boxed(commands.repeat_fallible_drivers(config.recovery)).await;
                        tasks::boxed(commands.finish()).await;
                    }
                    tasks::boxed(run_final_checks(&self.cluster)).await;
                    tasks::boxed(closing::run(clients, generator, config, is_current, self.began)).await;
                    tasks::boxed(self.cluster.wait_for_crash_loops()).await;
                    tasks::boxed(last_polls::await_last_polls(&self.cluster, self.plan.config.recovery)).await;
                };
                unless_stopped(&mut self.stop, reads).await.map(|()| Milestone::ReadBackOver)
            }
            Task::Finish(_) => unreachable!("the caller ends the run"),
        };
        Ok(milestone.unwrap_or(Milestone::Interrupted))
    }

    async fn run_workload(&mut self, main: &mut MainPhase) -> Milestone {
        if is_simulated(self.backend) {
            quiet::begin_healthy_work(&self.cluster);
        }
        let round = self.lifecycle.round();
        let over = self.cluster.scheduler.begin(self.plan.rounds.duration(round));
        if let Some(control) = self.control.take() {
            return self.run_interactively(control, main.began).await;
        }
        if round == 0 {
            main.start_slots(&self.clients, &self.generator, self.plan.config.concurrency);
        }
        if let Some(commands) = self.commands.clone() {
            main.start_commands(commands, round);
        }
        let idle = async {
            main.join_slots().await;
            sleep(self.lifecycle.remaining_when_idle(self.began.elapsed()).unwrap_or(self.plan.config.time)).await;
        };
        tokio::select! {
            _ = over => {}
            () = idle => {}
            () = self.progress.wait_for_completed(self.plan.config.max_operations) => self.summary.history_full = true,
            () = self.cluster.recorder.stop_requested() => self.summary.seen_enough = true,
            () = stopped(&mut self.stop) => return Milestone::Interrupted,
        }
        if self.summary.history_full {
            self.lifecycle.skip_later_rounds();
        }
        if self.summary.seen_enough { Milestone::ViolationFound } else { Milestone::MainOver }
    }

    /// The main phase lasts as long as the test, whatever the scenario's duration.
    async fn run_single_test(&mut self) -> Result<Option<Milestone>, RunError> {
        let Some(commands) = self.commands.clone() else { return Ok(Some(Milestone::MainOver)) };
        let _over = self.cluster.scheduler.begin(self.plan.rounds.duration(0));
        let ended = unless_stopped(&mut self.stop, tasks::boxed(commands.run_single())).await;
        Ok(ended.transpose()?.map(|()| Milestone::MainOver))
    }

    async fn run_interactively(&mut self, mut control: ControlChannel, main: Instant) -> Milestone {
        let handler = ControlHandler {
            cluster: self.cluster.clone(),
            clients: self.clients.clone(),
            nemesis: self.nemesis.clone(),
            generator: self.generator.clone(),
            progress: self.progress.clone(),
            main,
            stopping: AtomicBool::new(false),
        };
        tokio::select! {
            () = handler.serve(self.plan, self.backend, &mut control) => {}
            // The stop signal is also a regular way to end the main phase of a long-running cluster.
            () = stopped(&mut self.stop) => {}
        }
        Milestone::MainOver
    }

    async fn heal(&mut self, main: &mut MainPhase, quorum_first: bool) -> Result<Milestone, RunError> {
        // A quorum is defined only while the membership is known and no task may restart a node.
        let is_known = |node| self.cluster.members.status(node) != MemberStatus::Unconfirmed;
        let quorum_first =
            quorum_first && !self.nemesis.has_tasks() && (0..self.cluster.members.serving_nodes).all(is_known);
        // A node that has lost data need not count towards a quorum.
        let quorum_first =
            quorum_first && !(0..self.cluster.members.serving_nodes).any(|n| self.cluster.has_data_fault(n));
        // This precedes all heals, so that the nodes outside the quorum are never reachable in between.
        self.nemesis.end_main_phase(quorum_first).await;
        main.halt();
        self.summary.main = main.began.elapsed();
        self.summary.harness_cpu = self.cluster.site.cpu_time().saturating_sub(main.harness_cpu);
        self.summary.clients_cpu = self.cluster.cpu_times().1.saturating_sub(main.clients_cpu);
        self.heal_and_finish_tasks().await?;
        // A change of address is not healed while a resolver still hands out the old one.
        if let Some(expiry) = self.cluster.dns.as_ref().and_then(|dns| dns.lock().stale_until()) {
            unless_stopped(&mut self.stop, tokio::time::sleep_until(expiry.into())).await;
        }
        let held = self.cluster.scheduler.lock().held().cloned();
        Ok(held.map_or(Milestone::Healed, |held| Milestone::QuorumHealed(Box::new(held))))
    }

    async fn heal_and_finish_tasks(&mut self) -> Result<(), RunError> {
        self.nemesis.heal_all().await?;
        if unless_stopped(&mut self.stop, self.nemesis.wait_for_tasks()).await.is_none()
            && tokio::time::timeout(STOP_GRACE, self.nemesis.wait_for_tasks()).await.is_err()
        {
            self.nemesis.cancel_tasks().await;
        }
        Ok(())
    }

    fn shut_down(self, ending: Ending) -> Result<RealRunSummary, RunError> {
        let Driver { cluster, lifecycle, mut summary, .. } = self;
        summary.interrupted = ending == Ending::Interrupted;
        summary.away = lifecycle.outside_failed_quorum().to_vec();
        if let Ending::Complete { recovery } = ending {
            summary.recovery = Some(recovery);
        }
        cluster.write_statuses()?;
        cluster.stop()?;
        summary.incidents = cluster.site.incidents();
        summary.captured = cluster.site.captured().map(|captured| (captured.frames, captured.missed));
        cluster.site.down()?;
        Ok(summary)
    }
}

/// Waits for the stop signal, which may never come.
async fn stopped(stop: &mut StopSignal) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Awaits `work`, or returns `None` if the run is stopped first.
async fn unless_stopped<T>(stop: &mut StopSignal, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = stopped(stop) => None,
        done = work => Some(done),
    }
}

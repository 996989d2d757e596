//! The client slots of the main phase, and the checks between two of its rounds.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{EventKind, Fact};
use duress_lifecycle::{LAST_ROUND_FACT, Milestone, Session, Stage};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::clients::run_slot;
use crate::cluster::Cluster;
use crate::commands::Commands;
use crate::phases::Driver;
use crate::read_back::read_after_round;
use crate::tasks;

/// How often a resumed workload is checked for operations that do not work yet.
const RESUMPTION_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The tasks of the main phase, and the clock and CPU readings at its start.
pub(crate) struct MainPhase {
    /// A client slot returns its number and its session.
    tasks: JoinSet<Option<(usize, Session)>>,
    /// The sessions of the slots that have stopped.
    stopped: Vec<(usize, Session)>,
    halt: watch::Sender<bool>,
    pub(crate) began: Instant,
    pub(crate) harness_cpu: Duration,
    pub(crate) clients_cpu: Duration,
}

impl MainPhase {
    pub(crate) fn begin(cluster: &Cluster) -> MainPhase {
        MainPhase {
            tasks: JoinSet::new(),
            stopped: Vec::new(),
            halt: watch::Sender::new(false),
            harness_cpu: cluster.site.cpu_time(),
            clients_cpu: cluster.cpu_times().1,
            began: Instant::now(),
        }
    }

    pub(crate) fn start_commands(&mut self, commands: Arc<Commands>, round: usize) {
        let halt = self.halt.subscribe();
        self.tasks.spawn(tasks::boxed(async move {
            commands.drive(round, halt).await;
            None
        }));
    }

    /// Lets all tasks end after their current operations.
    pub(crate) fn halt(&self) {
        self.halt.send_replace(true);
    }

    pub(crate) async fn join_slots(&mut self) {
        while let Some(ended) = self.tasks.join_next().await {
            self.stopped.extend(ended.ok().flatten());
        }
    }
}

impl Driver<'_> {
    /// Starts the client slots. After a round, each continues its session.
    pub(crate) fn start_slots(&self, main: &mut MainPhase) {
        assert!(main.tasks.is_empty(), "the slots of the previous round are still running");
        main.halt.send_replace(false);
        let stopped = std::mem::take(&mut main.stopped);
        for slot in 0..self.plan.config.concurrency {
            let session = match stopped.iter().find(|(number, _)| *number == slot) {
                Some((_, session)) => *session,
                None => self.clients.sessions().slot(slot),
            };
            let (clients, generator) = (self.clients.clone(), self.generator.clone());
            let run = run_slot(clients, generator, slot, session, None, main.began, main.halt.subscribe());
            main.tasks.spawn(tasks::boxed(async move { Some((slot, run.await)) }));
        }
    }

    /// Decides whether the next round may begin. If not, the end of the run finds and reports the cause.
    pub(crate) async fn check_round(&self, main: &mut MainPhase, timeout: Duration) -> Milestone {
        if !read_after_round(&self.lifecycle, self.began, &self.clients, &self.generator, &self.plan.config).await {
            return self.give_up("the reads after it failed");
        }
        if self.has_violation().await {
            self.record_last_round("its history seemed to have a violation");
            return Milestone::ViolationFound;
        }
        if let Some(commands) = &self.commands
            && !commands.pass_after_round().await
        {
            return self.give_up("a final command failed after it");
        }
        self.clients.working.lock().resume();
        self.start_slots(main);
        let deadline = Instant::now() + timeout;
        while !self.clients.working.lock().all_work_again() {
            if Instant::now() >= deadline {
                return self.give_up("a kind of operation failed after it");
            }
            sleep(RESUMPTION_POLL_INTERVAL).await;
        }
        Milestone::Serving
    }

    fn give_up(&self, failure: &str) -> Milestone {
        self.record_last_round(&format!("{failure} for all of `limits.recovery`"));
        Milestone::TimedOut(Stage::Checking)
    }

    fn record_last_round(&self, reason: &str) {
        let (node, what) = ("controller".into(), LAST_ROUND_FACT.into());
        self.cluster.recorder.record(EventKind::Fact(Fact { node, what, value: reason.into() }));
    }

    async fn has_violation(&self) -> bool {
        let Some(check) = self.plan.round_check.clone() else { return false };
        self.cluster.recorder.flush().await;
        tasks::blocking(move || check()).await.unwrap_or(false)
    }
}

//! The tasks that drive the workload. They stop at the end of each round, and the client slots keep their sessions.

use std::sync::Arc;
use std::time::Duration;

use duress_lifecycle::Session;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::clients::{Clients, SharedGenerator, run_slot};
use crate::cluster::Cluster;
use crate::commands::Commands;
use crate::tasks;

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

    /// Starts the client slots. After a round, each continues its session.
    pub(crate) fn start_slots(&mut self, clients: &Arc<Clients>, generator: &SharedGenerator, concurrency: usize) {
        assert!(self.tasks.is_empty(), "the slots of the previous round are still running");
        self.halt.send_replace(false);
        let stopped = std::mem::take(&mut self.stopped);
        for slot in 0..concurrency {
            let session = match stopped.iter().find(|(number, _)| *number == slot) {
                Some((_, session)) => *session,
                None => clients.sessions().slot(slot),
            };
            let clients = clients.clone();
            let generator = generator.clone();
            let run = run_slot(clients, generator, slot, session, None, self.began, self.halt.subscribe());
            self.tasks.spawn(tasks::boxed(async move { Some((slot, run.await)) }));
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

//! One execution of a project's tests that is held, makes one request on command, and finishes later.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use duress_core::history::commands::{CommandRecord, CommandStatus};
use duress_deploy_api::ProcessId;
use duress_deploy_api::requests::{Request, RequestCommand, RequestStatus};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use crate::cluster::Cluster;
use crate::commands::Commands;
use crate::tasks;

/// The time at which a held execution makes its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    /// Just early enough for its reply. The fault then meets the work that follows it, such as a job or a flush.
    Before,
    /// So late that the fault meets the request itself.
    Across,
    /// While the fault is active. A usual reply then claims that the request has worked nevertheless.
    During,
    /// So that a graceful stop meets the request halfway, when a server has read it.
    InProgress,
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// `None` on real processes.
pub(super) fn control(cluster: &Cluster, process: ProcessId, command: RequestCommand) -> Option<RequestStatus> {
    cluster.site.direct_access()?.control_requests(process, command).ok()
}

pub(super) struct HeldExecution {
    task: JoinHandle<CommandRecord>,
    /// Kills it, and gives it this status.
    end: oneshot::Sender<CommandStatus>,
    pub(super) process: ProcessId,
    /// The index of the request before which it was held at first.
    pub(super) request: usize,
    /// Whether that request may have met a fault.
    pub(super) is_exposed: bool,
}

/// An execution that has run to its end.
pub(super) struct Finished {
    pub(super) record: CommandRecord,
    pub(super) moment: Moment,
    pub(super) request: usize,
    pub(super) status: RequestStatus,
    is_exposed: bool,
}

impl Finished {
    /// Whether the tests can have noticed a fault, given the `usual` form of their requests.
    pub(super) fn has_seen_fault(&self, usual: &[Request]) -> bool {
        if !self.is_exposed {
            return false;
        }
        let (Some(own), Some(expected)) = (self.status.requests.get(self.request), usual.get(self.request)) else {
            return true;
        };
        // A request without a reply merges with the next one, and so shows only in the number of calls. One that replaces a
        // closed connection has those of the first request.
        let is_single = own.sends == expected.sends && [expected.connects, usual[0].connects].contains(&own.connects);
        own.reply.is_none() || own.reply != expected.reply || !is_single
    }
}

impl HeldExecution {
    /// Runs the `tests` until they are about to begin the `request` with this index. `None` if they do not get there.
    pub(super) async fn start(commands: &Arc<Commands>, tests: usize, request: usize) -> Option<HeldExecution> {
        let deadline = Instant::now() + commands.time_limit_of_tests()?;
        let started = Arc::new(OnceLock::new());
        let (end, ended) = oneshot::channel();
        let owner = commands.clone();
        let process = started.clone();
        let task = tokio::spawn(tasks::boxed(async move {
            let on_start = |id| {
                control(&owner.cluster, id, RequestCommand::Watch { hold_after: Some(request) });
                let _ = process.set(id);
            };
            owner.record_execution(tests, async { ended.await.unwrap_or(CommandStatus::Killed) }, &on_start).await
        }));
        while !task.is_finished() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            let Some(&process) = started.get() else { continue };
            if control(&commands.cluster, process, RequestCommand::Inspect).is_some_and(|status| status.is_held) {
                return Some(HeldExecution { task, end, process, request, is_exposed: false });
            }
        }
        debug!(request, "the tests made fewer requests than before, so they are not held");
        drop(end);
        let _ = task.await;
        None
    }

    pub(super) async fn kill(self, status: CommandStatus) -> Option<CommandRecord> {
        // An execution that has just ended keeps its own status.
        let _ = self.end.send(status);
        self.task.await.ok()
    }

    /// Releases the execution, and waits for its end.
    pub(super) async fn finish(mut self, commands: &Commands, moment: Moment) -> Option<Finished> {
        let HeldExecution { process, request, is_exposed, .. } = self;
        control(&commands.cluster, process, RequestCommand::Release);
        let record = match timeout(commands.time_limit_of_tests()?, &mut self.task).await {
            Ok(ended) => ended.ok()?,
            Err(_) => self.kill(CommandStatus::Failed).await?,
        };
        let status = control(&commands.cluster, process, RequestCommand::Inspect)?;
        Some(Finished { record, moment, request, status, is_exposed })
    }
}

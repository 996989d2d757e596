//! Lets a project's ordinary tests check that data survives a fault.
//!
//! Before each round, one execution of the tests is held between two of its requests, and its clocks stop. It continues once
//! the other executions pass again. It has seen no outage, so it must pass too. Only a simulator can hold a program.

use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use duress_core::history::TypedFact;
use duress_core::history::commands::{CommandRecord, CommandStatus, HeldTest, HoldOutcome};
use duress_deploy_api::ProcessId;
use duress_deploy_api::requests::{RequestCommand, RequestStatus};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::debug;

use super::Commands;
use crate::tasks;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A run holds no further execution after this many have proved unfit for it, because each costs several more.
const MAX_UNFIT: u32 = 2;

/// The holds of one run.
#[derive(Default)]
pub(super) struct Holds {
    /// The latest execution of the tests before the faults, whose requests have been counted.
    counted: Option<ProcessId>,
    current: Option<Hold>,
    unfit: u32,
}

/// An execution of the tests in a task of its own.
struct Execution {
    task: JoinHandle<CommandRecord>,
    /// Kills it, and gives it this status.
    end: oneshot::Sender<CommandStatus>,
}

impl Execution {
    async fn kill(self, status: CommandStatus) -> Option<CommandRecord> {
        // An execution that has just ended keeps its own status.
        let _ = self.end.send(status);
        self.task.await.ok()
    }
}

/// An execution that waits at a gap between its requests, and the state of the run when it got there.
struct Hold {
    execution: Execution,
    process: ProcessId,
    gap: u32,
    since: Instant,
    /// The number of other executions that had passed.
    passes: usize,
    /// The number of faults that had begun.
    faults: usize,
    addresses: Vec<Ipv4Addr>,
}

impl Commands {
    /// The tests as they run under faults. `None` if they need fresh data.
    fn holdable_tests(&self) -> Option<usize> {
        (0..self.all.len()).find(|command| self.all[*command].kind.meets_faults() && self.is_project_test(*command))
    }

    /// `None` on real processes, and if the process has just ended.
    fn request_status(&self, process: ProcessId, command: RequestCommand) -> Option<RequestStatus> {
        self.cluster.site.direct_access()?.control_requests(process, command).ok()
    }

    /// Starts to count the requests of an execution before the faults.
    pub(super) fn count_requests(&self, process: ProcessId) {
        if self.request_status(process, RequestCommand::Watch { hold_at: None }).is_some() {
            self.holds.lock().counted = Some(process);
        }
    }

    /// Holds an execution of the tests for the `round` that follows. The cluster must be healthy.
    pub(crate) async fn hold_tests(self: &Arc<Self>, round: usize) {
        let counted = self.holds.lock().counted;
        let Some(status) = counted.and_then(|process| self.request_status(process, RequestCommand::Inspect)) else {
            return;
        };
        if status.gaps == 0 || self.holds.lock().unfit >= MAX_UNFIT {
            return;
        }
        let gap = 1 + self.seed.derive("hold").decide(&[round as u64]).below(status.gaps.into()) as u32;
        let faults = self.cluster.scheduler.begun_faults();
        let Some(hold) = self.start_hold(gap).await else { return };
        // The execution may have a lock, a port or a server's only connection, and so starve the round's other tests.
        let lets_others_pass = self.tests_pass().await;
        let has_met_fault = self.cluster.scheduler.begun_faults() != faults;
        self.holds.lock().current = Some(hold);
        if has_met_fault {
            self.abandon_hold().await;
        } else if !lets_others_pass {
            self.end_hold(HoldOutcome::BlocksOthers).await;
        }
    }

    /// Runs the tests up to a gap. `None` if they do not get there.
    async fn start_hold(self: &Arc<Self>, gap: u32) -> Option<Hold> {
        let tests = self.holdable_tests()?;
        let deadline = Instant::now() + self.time_limit_of_tests()?;
        let process = Arc::new(OnceLock::new());
        let (end, ended) = oneshot::channel();
        let (commands, started) = (self.clone(), process.clone());
        let task = tokio::spawn(tasks::boxed(async move {
            let on_start = |process| {
                commands.request_status(process, RequestCommand::Watch { hold_at: Some(gap) });
                let _ = started.set(process);
            };
            commands.record_execution(tests, async { ended.await.unwrap_or(CommandStatus::Killed) }, &on_start).await
        }));
        let execution = Execution { task, end };
        while !execution.task.is_finished() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            let Some(&process) = process.get() else { continue };
            if self.request_status(process, RequestCommand::Inspect).is_some_and(|status| status.is_held) {
                return Some(Hold {
                    execution,
                    process,
                    gap,
                    since: Instant::now(),
                    passes: self.results.lock().passes_of_tests,
                    faults: self.cluster.scheduler.begun_faults(),
                    addresses: self.cluster.addresses.lock().clone(),
                });
            }
        }
        debug!(gap, "the tests made fewer requests than before, so none is held");
        execution.kill(CommandStatus::Killed).await;
        None
    }

    /// Kills the held execution, and returns whether there was one.
    pub(crate) async fn abandon_hold(&self) -> bool {
        self.end_hold(HoldOutcome::Abandoned).await
    }

    async fn end_hold(&self, outcome: HoldOutcome) -> bool {
        let Some(hold) = self.holds.lock().current.take() else { return false };
        if let Some(record) = hold.execution.kill(CommandStatus::Killed).await {
            self.record_hold(&record, hold.gap, outcome);
        }
        true
    }

    /// Lets the held execution finish on the recovered cluster. Returns whether it has shown a violation.
    pub(crate) async fn release_tests(self: &Arc<Self>) -> bool {
        let Some(hold) = self.holds.lock().current.take() else { return false };
        let Hold { process, gap, .. } = hold;
        let duration = hold.since.elapsed();
        let passes = self.results.lock().passes_of_tests - hold.passes;
        let has_met_fault = self.cluster.scheduler.begun_faults() != hold.faults;
        // The tests may have looked up a name before the hold.
        let has_stale_address = *self.cluster.addresses.lock() != hold.addresses;
        let Some(record) = self.release(hold).await else { return false };
        let status = self.request_status(process, RequestCommand::Inspect).unwrap_or_default();
        let outcome = match record.status {
            CommandStatus::Succeeded => HoldOutcome::Passed,
            CommandStatus::Failed if status.has_lost_connection || has_stale_address => HoldOutcome::LostConnection,
            CommandStatus::Failed if has_met_fault && self.passes_control(gap, duration, passes).await => {
                HoldOutcome::Failed
            }
            CommandStatus::Failed => HoldOutcome::FailsWithoutFault,
            // It has ended with its node.
            _ => HoldOutcome::Abandoned,
        };
        self.record_hold(&record, gap, outcome);
        outcome == HoldOutcome::Failed
    }

    async fn release(&self, hold: Hold) -> Option<CommandRecord> {
        let Hold { mut execution, process, .. } = hold;
        self.request_status(process, RequestCommand::Release);
        match timeout(self.time_limit_of_tests()?, &mut execution.task).await {
            Ok(ended) => ended.ok(),
            Err(_) => execution.kill(CommandStatus::Failed).await,
        }
    }

    /// Repeats a hold without a fault: at the same gap, for as long, and with as many other executions meanwhile. Tests
    /// fail this if they count all rows, or if a token expires.
    async fn passes_control(self: &Arc<Self>, gap: u32, duration: Duration, passes: usize) -> bool {
        let Some(hold) = self.start_hold(gap).await else { return false };
        for _ in 0..passes {
            // Tests that also fail now and then on a healthy cluster prove nothing by one failure.
            if !self.tests_pass().await {
                hold.execution.kill(CommandStatus::Killed).await;
                return false;
            }
        }
        sleep_until(hold.since + duration).await;
        self.release(hold).await.is_some_and(|record| record.status == CommandStatus::Succeeded)
    }

    fn record_hold(&self, record: &CommandRecord, gap: u32, outcome: HoldOutcome) {
        debug!(gap, ?outcome, "a held execution of the tests has ended");
        self.holds.lock().unfit +=
            u32::from(matches!(outcome, HoldOutcome::BlocksOthers | HoldOutcome::FailsWithoutFault));
        self.cluster.recorder.record(HeldTest::new(record.started, gap, outcome).about(&record.host));
    }

    async fn tests_pass(&self) -> bool {
        self.passes_unrecorded(0, "beside-held.log").await
    }
}

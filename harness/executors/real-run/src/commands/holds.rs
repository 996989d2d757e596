//! Lets a project's ordinary tests check that data survives a fault.
//!
//! Before each round, some executions of the tests are held just before a request, and their clocks stop. Each makes that one
//! request [around the round's first fault](timing), and continues once the project has recovered. An execution that has got
//! its usual reply has seen no outage, so it must pass. Only a simulator can hold a program.

mod draining;
mod execution;
mod timing;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::commands::{CommandRecord, CommandStatus, DroppedRequest, HeldTest, HoldOutcome};
use duress_core::history::{Host, TypedFact};
use duress_core::seed::Seed;
use duress_deploy_api::ProcessId;
use duress_deploy_api::requests::{Request, RequestCommand};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use self::execution::Moment;
use self::execution::{Finished, HeldExecution, control};
use super::Commands;

/// A run holds no further execution after this many rounds have proved unfit for it, because each costs several more.
const MAX_UNFIT: u32 = 2;
/// After the faults, a queue has this many times `limits.recovery` to deliver a job again, or to deliver it twice.
const RECOVERIES_PER_HOLD: u32 = 2;

/// The holds of one run.
#[derive(Default)]
pub(super) struct Holds {
    /// The requests of the latest execution that has passed before the faults. Empty on real processes.
    usual: Vec<Request>,
    /// The requests at which a hold fails without a fault too.
    unfit_requests: BTreeSet<usize>,
    round: Option<HeldRound>,
    /// Whether the tests have passed beside held executions.
    is_proven: bool,
    unfit: u32,
}

/// The held executions of one round, and the state of the run when they were held.
struct HeldRound {
    executions: Vec<(Moment, HeldExecution)>,
    /// The moments that have come, in order.
    sent: Vec<Moment>,
    since: Instant,
    /// The number of other executions that had ended.
    other_executions: usize,
    begun_faults: usize,
    addresses: Vec<Ipv4Addr>,
    /// The node that has [dropped a request](draining) at its graceful stop.
    dropping_node: Option<Host>,
}

/// All that a round did to its held executions, apart from the faults.
struct Control {
    requests: Vec<(Moment, usize)>,
    sent: Vec<Moment>,
    duration: Duration,
    other_executions: usize,
}

impl Commands {
    /// The tests as they run under faults. `None` if they need fresh data.
    fn holdable_tests(&self) -> Option<usize> {
        (0..self.all.len()).find(|command| self.all[*command].kind.meets_faults() && self.is_project_test(*command))
    }

    /// Starts to follow the requests of an execution before the faults.
    pub(super) fn watch_requests(&self, process: ProcessId) {
        control(&self.cluster, process, RequestCommand::Watch { hold_after: None });
    }

    /// Takes the requests of a watched execution that has passed as the usual ones.
    pub(super) fn learn_requests(&self, process: ProcessId) {
        if let Some(status) = control(&self.cluster, process, RequestCommand::Inspect) {
            self.holds.lock().usual = status.requests;
        }
    }

    /// Holds executions of the tests for the `round` that follows. The cluster must be healthy.
    pub(crate) async fn hold_tests(self: &Arc<Self>, round: usize) {
        if self.holds.lock().unfit >= MAX_UNFIT {
            return;
        }
        let seed = Seed(self.seed.derive("hold").decide(&[round as u64]).bits());
        let mut requests = timing::choose(&self.holds.lock(), seed);
        requests.extend(self.requests_to_drain());
        let begun_faults = self.cluster.scheduler.begun_faults();
        if !self.hold_before(&requests).await {
            return;
        }
        // An execution may have a lock, a port or a server's only connection, and so starve the round's other tests.
        let is_proven = self.holds.lock().is_proven || self.passes_beside_held(round).await;
        self.holds.lock().is_proven = is_proven;
        if self.cluster.scheduler.begun_faults() != begun_faults {
            self.abandon_holds().await;
        } else if !is_proven {
            self.holds.lock().unfit = MAX_UNFIT;
            self.end_holds(Some(HoldOutcome::BlocksOthers)).await;
        }
    }

    /// Holds one execution before each of these requests. Returns whether any has got there.
    async fn hold_before(self: &Arc<Self>, requests: &[(Moment, usize)]) -> bool {
        let Some(tests) = self.holdable_tests() else { return false };
        let since = Instant::now();
        let mut executions = Vec::new();
        for &(moment, request) in requests {
            executions.extend(HeldExecution::start(self, tests, request).await.map(|execution| (moment, execution)));
        }
        if executions.is_empty() {
            return false;
        }
        let round = HeldRound {
            executions,
            sent: Vec::new(),
            since,
            other_executions: self.results.lock().executions_of_tests,
            begun_faults: self.cluster.scheduler.begun_faults(),
            addresses: self.cluster.addresses.lock().clone(),
            dropping_node: None,
        };
        self.holds.lock().round = Some(round);
        true
    }

    /// Before the first round, this is also the first execution that finds the project's connections open. So it has the
    /// usual requests, and the usual jobs for a hunt to aim at.
    async fn passes_beside_held(&self, round: usize) -> bool {
        if round > 0 { self.tests_pass().await } else { self.repeat_first_tests().await }
    }

    /// Kills the held executions, because they may be in the way of the others. Returns whether there were any.
    pub(crate) async fn abandon_holds(&self) -> bool {
        let had_any = self.end_holds(Some(HoldOutcome::Abandoned)).await;
        self.holds.lock().unfit += u32::from(had_any);
        had_any
    }

    async fn end_holds(&self, outcome: Option<HoldOutcome>) -> bool {
        let Some(round) = self.holds.lock().round.take() else { return false };
        for (_, execution) in round.executions {
            let request = execution.request;
            if let Some((record, outcome)) = execution.kill(CommandStatus::Killed).await.zip(outcome) {
                self.record_hold(&record, request, outcome);
            }
        }
        true
    }

    /// Lets the held executions finish on a cluster that has recovered since it was `healed`. Returns whether one has shown a
    /// violation.
    pub(crate) async fn release_tests(self: &Arc<Self>, healed: Instant) -> bool {
        let Some(begun_faults) = self.holds.lock().round.as_ref().map(|round| round.begun_faults) else { return false };
        if self.cluster.scheduler.begun_faults() == begun_faults {
            self.end_holds(None).await;
            return false;
        }
        sleep_until(healed + self.cluster.timeouts.recovery * RECOVERIES_PER_HOLD).await;
        let Some(round) = self.holds.lock().round.take() else { return false };
        let control = Control {
            requests: round.executions.iter().map(|(moment, execution)| (*moment, execution.request)).collect(),
            sent: round.sent.clone(),
            duration: round.since.elapsed(),
            other_executions: self.results.lock().executions_of_tests - round.other_executions,
        };
        let has_new_address = *self.cluster.addresses.lock() != round.addresses;
        let dropping_node = round.dropping_node.clone();
        let finished = self.finish_all(round).await;
        let mut outcomes: Vec<HoldOutcome> = finished.iter().map(|one| self.outcome(one, has_new_address)).collect();
        for (one, outcome) in finished.iter().zip(&mut outcomes) {
            if let (Some(node), Moment::InProgress, HoldOutcome::SawFault) = (&dropping_node, one.moment, *outcome) {
                *outcome = HoldOutcome::Dropped;
                self.cluster.recorder.record(DroppedRequest { started: one.record.started }.about(node));
            }
        }
        if outcomes.contains(&HoldOutcome::Failed) {
            let failing = self.run_control(control).await;
            for (one, outcome) in finished.iter().zip(&mut outcomes) {
                if *outcome == HoldOutcome::Failed && failing.as_ref().is_none_or(|all| all.contains(&one.request)) {
                    *outcome = HoldOutcome::FailsWithoutFault;
                }
            }
            let mut holds = self.holds.lock();
            holds.unfit += u32::from(failing.is_none());
            holds.unfit_requests.extend(failing.unwrap_or_default());
        }
        for (one, outcome) in finished.iter().zip(&outcomes) {
            self.record_hold(&one.record, one.request, *outcome);
        }
        outcomes.into_iter().any(HoldOutcome::is_violation)
    }

    async fn finish_all(&self, round: HeldRound) -> Vec<Finished> {
        let mut all = Vec::new();
        for (moment, execution) in round.executions {
            all.extend(execution.finish(self, moment).await);
        }
        all
    }

    /// The outcome of an execution, if its control passes.
    fn outcome(&self, finished: &Finished, has_new_address: bool) -> HoldOutcome {
        // The tests may have looked up a name before the hold.
        let has_stale_address = has_new_address && finished.status.unused_connections > 0;
        match finished.record.status {
            CommandStatus::Succeeded => HoldOutcome::Passed,
            CommandStatus::Failed if finished.has_seen_fault(&self.holds.lock().usual) => HoldOutcome::SawFault,
            CommandStatus::Failed if finished.status.has_lost_connection || has_stale_address => {
                HoldOutcome::LostConnection
            }
            CommandStatus::Failed => HoldOutcome::Failed,
            // It has ended with its node.
            _ => HoldOutcome::Abandoned,
        }
    }

    /// Repeats a round's holds without a fault: at the same requests, for as long, and with as many other executions
    /// meanwhile. Returns the requests at which they fail, as when a test counts all rows or a token expires. `None` if the
    /// tests are not reliable enough to tell.
    async fn run_control(self: &Arc<Self>, control: Control) -> Option<BTreeSet<usize>> {
        let release = Instant::now() + control.duration;
        if !self.hold_before(&control.requests).await {
            return None;
        }
        for moment in control.sent {
            self.send(moment).await;
        }
        self.leave_data_behind(&control.requests).await;
        for _ in 0..control.other_executions {
            // Tests that also fail now and then on a healthy cluster prove nothing by one failure.
            if !self.tests_pass().await {
                self.end_holds(None).await;
                return None;
            }
        }
        sleep_until(release).await;
        let round = self.holds.lock().round.take()?;
        let finished = self.finish_all(round).await;
        let failed = finished.iter().filter(|one| one.record.status != CommandStatus::Succeeded);
        (finished.len() == control.requests.len()).then(|| failed.map(|one| one.request).collect())
    }

    /// Kills an execution after each request that comes before a fault. Those that fail under faults do not clean up either.
    async fn leave_data_behind(self: &Arc<Self>, requests: &[(Moment, usize)]) {
        let Some(tests) = self.holdable_tests() else { return };
        for (_, request) in requests.iter().filter(|(moment, _)| *moment == Moment::Before) {
            if let Some(execution) = HeldExecution::start(self, tests, request + 1).await {
                execution.kill(CommandStatus::Killed).await;
            }
        }
    }

    fn record_hold(&self, record: &CommandRecord, request: usize, outcome: HoldOutcome) {
        debug!(request, ?outcome, "a held execution of the tests has ended");
        self.cluster.recorder.record(HeldTest::new(record.started, request as u32 + 1, outcome).about(&record.host));
    }

    async fn tests_pass(&self) -> bool {
        self.passes_unrecorded(0, "beside-held.log").await
    }
}

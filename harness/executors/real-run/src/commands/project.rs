//! Runs a project's ordinary tests before the faults and after them. They do not expect an outage, so they get several
//! attempts: a service may still be starting, or may first have to notice each of its broken connections.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::commands::{CommandKind, CommandRecord, CommandStatus, UnrepeatableTests};
use duress_core::history::{Host, TypedFact};
use duress_core::plugin::admin::Step;
use tokio::time::{Instant, sleep, timeout};

use super::drivers::MIN_RETRY_DELAY;
use super::{Commands, log_name};
use crate::error::LogTail;
use crate::{CommandPlan, RunError, TestCommand, tasks};

/// Even tests that take longer than `limits.recovery` get this many attempts.
const MIN_ATTEMPTS: u32 = 3;
/// Before the faults, only a slow start can fail an attempt. So the attempts are fewer, and begin with this pause.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Tests hang if they take this many times as long as before the faults, and `limits.recovery` more.
const MAX_SLOWDOWN: u32 = 5;
/// The parts of their duration after which a trial kills the tests.
const INTERRUPTIONS: [f64; 4] = [0.25, 0.5, 0.75, 0.9];
/// After faults, repeatable tests must pass this many times in a row, because each execution may meet only one replica or one
/// slot of a pool. The larger number applies once they have failed again after passing.
const STREAKS: [u32; 2] = [4, 8];
const AFTER_ROUND_LOG: &str = "after-round.log";
const SHOWN_LINES: usize = 40;

/// The result of the tests between two steps of an upgrade.
pub(crate) enum StepVerdict {
    Passed,
    /// They have failed for all of `limits.recovery`. The text names their log, and has its last line.
    Failed(String),
    /// They cannot run now, or have met another fault.
    Unknown,
}

/// The passes in a row of a command that is repeated until it works.
struct Streak {
    passes: u32,
    required: u32,
}

impl Streak {
    /// Counts a pass, and returns whether the streak is long enough.
    fn pass(&mut self) -> bool {
        self.passes += 1;
        self.passes == self.required
    }

    fn fail(&mut self) {
        if std::mem::take(&mut self.passes) > 0 {
            self.required = STREAKS[1];
        }
    }
}

/// The pauses between the failed attempts of a final command.
#[derive(Default)]
struct Backoff {
    /// The last line of the previous attempt of an audit.
    last_line: Option<String>,
}

impl Backoff {
    /// An audit that keeps printing the same `last_line` waits for nothing, so it gets few attempts until the `limit`.
    fn next(&mut self, elapsed: Duration, limit: Duration, last_line: Option<String>) -> Duration {
        let is_unchanged = last_line.is_some() && last_line == self.last_line;
        self.last_line = last_line;
        let pause = if is_unchanged { (elapsed * 3).min(limit.saturating_sub(elapsed)) } else { elapsed / 4 };
        pause.max(MIN_RETRY_DELAY)
    }
}

impl Commands {
    /// Shows that the first commands pass without faults.
    pub(super) async fn begin_project(&self, is_trial: bool) -> Result<(), RunError> {
        for command in self.of_kind(|kind| kind == CommandKind::First) {
            let first_execution = self.results.lock().executions + 1;
            let record = self.attempt_until_passed(command).await;
            self.require_tests(&record)?;
            // After a fault in the start-up, the final commands decide.
            if record.status != CommandStatus::Succeeded && !self.cluster.was_disturbed() {
                return Err(self.setup_error(&record, first_execution));
            }
        }
        if is_trial && let Err(finding) = self.try_repeating().await {
            self.cluster.recorder.record(finding.about(&"controller".into()));
        }
        Ok(())
    }

    fn setup_error(&self, record: &CommandRecord, first_execution: usize) -> RunError {
        let last_execution = self.results.lock().executions;
        let log = self.cluster.directory.join(log_name(&record.host, last_execution));
        RunError::Commands(format!(
            "`{}` does not pass{} without any fault (attempt {}), so the test is set up wrongly: {}{}",
            record.name,
            if self.cluster.rollout.is_some() { " on the previous release" } else { "" },
            last_execution + 1 - first_execution,
            record.description,
            LogTail::read(&log).indented(SHOWN_LINES)
        ))
    }

    /// Under faults, the tests meet the data of earlier executions, including those that could not clean up.
    async fn try_repeating(&self) -> Result<(), UnrepeatableTests> {
        let firsts = self.of_kind(|kind| kind == CommandKind::First);
        let Some(&tests) = firsts.first() else { return Ok(()) };
        if !self.passes_again(&firsts).await {
            return Err(UnrepeatableTests::AfterSuccess);
        }
        let duration = self.results.lock().succeeded[&tests];
        for part in INTERRUPTIONS {
            self.execute(tests, status_after(duration.mul_f64(part), CommandStatus::Killed)).await;
        }
        if !self.passes_again(&firsts).await {
            return Err(UnrepeatableTests::AfterInterruption);
        }
        Ok(())
    }

    /// Runs the tests once more before the faults, and returns whether they have passed.
    pub(super) async fn repeat_first_tests(&self) -> bool {
        let Some(limit) = self.time_limit_of_tests() else { return false };
        self.execute(0, status_after(limit, CommandStatus::Killed)).await.status == CommandStatus::Succeeded
    }

    async fn passes_again(&self, commands: &[usize]) -> bool {
        for command in commands {
            if self.attempt_until_passed(*command).await.status != CommandStatus::Succeeded {
                return false;
            }
        }
        true
    }

    /// Runs the final commands in order. After one has failed, the others would only show the same outage.
    pub(super) async fn finish_project(self: &Arc<Self>) {
        let finals = self.of_kind(CommandKind::is_final);
        for command in &finals {
            self.record(&self.planned(*command));
        }
        let healed = Instant::now();
        if self.passes_again(&finals).await {
            self.release_tests(healed).await;
        }
    }

    /// Whether the final commands pass between two rounds. Only their last executions decide the verdict, so these are
    /// not recorded. They need the same streak as at the end, because a fault of a later round may repair a partial outage.
    pub(crate) async fn pass_after_round(&self) -> bool {
        let cluster = &self.cluster;
        let began = Instant::now();
        let mut limit = cluster.timeouts.scaled(cluster.timeouts.recovery);
        for command in self.of_kind(CommandKind::is_final) {
            let mut streak = self.streak(command);
            let mut backoff = Backoff::default();
            loop {
                cluster.wait_for_delayed_starts().await;
                if self.passes_unrecorded(command, AFTER_ROUND_LOG).await {
                    if streak.pass() {
                        break;
                    }
                    continue;
                }
                streak.fail();
                limit = self.limit_without_holds(began).await.unwrap_or(limit);
                if began.elapsed() > limit {
                    return false;
                }
                let log = format!("actions/{}/{AFTER_ROUND_LOG}", self.unrecorded_host(command));
                sleep(backoff.next(began.elapsed(), limit, self.last_line_of_audit(command, &log))).await;
            }
        }
        true
    }

    /// Repeats the tests until they pass as they must after healing, once an upgrade has deployed the node `deployed`.
    pub(crate) async fn test_step(&self, deployed: &Host) -> StepVerdict {
        let is_final_test = |command: &usize| self.is_project_test(*command) && self.all[*command].kind.is_final();
        let Some(tests) = (0..self.all.len()).find(is_final_test) else { return StepVerdict::Unknown };
        let name = format!("after-{deployed}.log");
        let began = Instant::now();
        let mut limit = self.cluster.timeouts.scaled(self.cluster.timeouts.recovery);
        let mut streak = self.streak(tests);
        let mut backoff = Backoff::default();
        let mut is_late = false;
        while self.cluster.scheduler.begun_faults() == 1 {
            if is_late {
                let log = format!("actions/{}/{name}", self.unrecorded_host(tests));
                let last = LogTail::read(&self.cluster.directory.join(&log)).last_line();
                return StepVerdict::Failed(format!("{log} ends with: {}", last.unwrap_or_default()));
            }
            if self.passes_unrecorded(tests, &name).await {
                if streak.pass() {
                    return StepVerdict::Passed;
                }
                continue;
            }
            streak.fail();
            limit = self.limit_without_holds(began).await.unwrap_or(limit);
            is_late = began.elapsed() > limit;
            if !is_late {
                sleep(backoff.next(began.elapsed(), limit, None)).await;
            }
        }
        StepVerdict::Unknown
    }

    /// Whether a node's container has the project's tests.
    pub(crate) fn runs_tests_on(&self, node: usize) -> bool {
        self.all.first().is_some_and(|tests| !tests.step.runs_on_client() && tests.nodes.contains(&node))
    }

    /// Executes a command once, without a trace in the history. Its output goes to the `log` of its host.
    pub(super) async fn passes_unrecorded(&self, command: usize, log: &str) -> bool {
        let cluster = &self.cluster;
        let limit = self.time_limit_of_tests().unwrap_or(cluster.timeouts.scaled(self.plan.timeout));
        let TestCommand { step, nodes, .. } = &self.all[command];
        let host = self.unrecorded_host(command);
        let log = format!("actions/{host}/{log}");
        let result = timeout(limit, tasks::boxed(cluster.run_test(step.clone(), nodes[0], host, &log, &|_| {}))).await;
        self.results.lock().executions_of_tests += usize::from(self.is_project_test(command));
        matches!(result, Ok(Some(result)) if result.is_success())
    }

    fn unrecorded_host(&self, command: usize) -> &Host {
        let TestCommand { step, nodes, .. } = &self.all[command];
        if step.runs_on_client() { &self.cluster.client_hosts.names[0] } else { &self.cluster.node_names[nodes[0]] }
    }

    /// `None` unless the command is the audit, which runs only once the health checks and the tests pass.
    fn last_line_of_audit(&self, command: usize, log: &str) -> Option<String> {
        let is_audit = self.all[command].name == CommandPlan::AUDIT;
        is_audit.then(|| LogTail::read(&self.cluster.directory.join(log)).last_line()).flatten()
    }

    /// Whether a command executes the tests of a project, which are the first command if they run before the faults.
    pub(super) fn is_project_test(&self, command: usize) -> bool {
        self.plan.is_for_project()
            && self.all[0].kind == CommandKind::First
            && self.all[command].step == self.all[0].step
    }

    /// The duration of the tests before the faults, if they have passed then.
    pub(super) fn duration_of_tests(&self) -> Option<Duration> {
        if !self.plan.is_for_project() || self.all.first()?.kind != CommandKind::First {
            return None;
        }
        self.results.lock().succeeded.get(&0).copied()
    }

    /// The time after which the tests hang.
    pub(super) fn time_limit_of_tests(&self) -> Option<Duration> {
        Some(self.duration_of_tests()? * MAX_SLOWDOWN + self.cluster.timeouts.scaled(self.cluster.timeouts.recovery))
    }

    /// One pass is enough, except for the final execution of tests that have also run under a fault.
    fn streak(&self, command: usize) -> Streak {
        let own = &self.all[command];
        let has_met_faults = self.all.iter().any(|other| other.kind.meets_faults() && other.step == own.step);
        let needs_several = own.kind.is_final() && has_met_faults && self.cluster.was_disturbed();
        Streak { passes: 0, required: if needs_several { STREAKS[0] } else { 1 } }
    }

    /// Held executions may be in the way of a slow recovery. If so, ends them, and returns the time since the recovery
    /// `began` that gives the target its whole limit without them.
    async fn limit_without_holds(&self, began: Instant) -> Option<Duration> {
        let recovery = self.cluster.timeouts.scaled(self.cluster.timeouts.recovery);
        (began.elapsed() > recovery / 2 && self.abandon_holds().await).then(|| began.elapsed() + recovery)
    }

    /// Returns the last attempt. Unless that has passed or has no result, it began after `limits.recovery`.
    async fn attempt_until_passed(&self, command: usize) -> CommandRecord {
        let own = &self.all[command];
        let hangs_after = self.time_limit_of_tests().filter(|_| self.is_project_test(command));
        let began = Instant::now();
        let mut limit = self.cluster.timeouts.scaled(self.cluster.timeouts.recovery);
        let mut streak = self.streak(command);
        let mut backoff = Backoff::default();
        let mut failures = 0;
        loop {
            self.cluster.wait_for_delayed_starts().await;
            let is_last = began.elapsed() > limit && failures + 1 >= MIN_ATTEMPTS;
            let record = match hangs_after {
                Some(limit) => self.execute(command, status_after(limit, CommandStatus::Failed)).await,
                None => self.execute_alone(command).await,
            };
            if record.status == CommandStatus::Succeeded {
                if streak.pass() {
                    return record;
                }
                continue;
            }
            streak.fail();
            failures += 1;
            if let Some(longer) = self.limit_without_holds(began).await {
                limit = longer;
                continue;
            }
            let is_retried = match record.status {
                // The service may be exiting, to be restarted. After a fault in the start-up, it may have only just begun.
                CommandStatus::Unfinished => {
                    own.step == Step::Health || (own.kind == CommandKind::First && self.cluster.was_disturbed())
                }
                _ => true,
            };
            if is_last || !is_retried {
                return record;
            }
            if own.kind == CommandKind::First {
                sleep(began.elapsed().clamp(FIRST_RETRY_DELAY, FIRST_RETRY_DELAY + self.cluster.timeouts.recovery / 3))
                    .await;
            } else {
                let log = log_name(&record.host, self.results.lock().executions);
                sleep(backoff.next(began.elapsed(), limit, self.last_line_of_audit(command, &log))).await;
            }
        }
    }
}

async fn status_after(delay: Duration, status: CommandStatus) -> CommandStatus {
    sleep(delay).await;
    status
}

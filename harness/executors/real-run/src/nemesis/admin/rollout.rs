//! Deploys the current release of a project over its previous one: runs its jobs again, and replaces its containers one at
//! a time.
//!
//! A deployment must work, so a container that does not start is a finding. So are tests that fail between two steps, if
//! the upgrade is the only fault and a change of the tests themselves cannot be the reason.

use std::sync::{Arc, Weak};
use std::time::Duration;

use duress_core::history::TypedFact;
use duress_core::history::commands::BrokenRollout;
use duress_core::plugin::admin::Rollout;
use duress_scheduler::FaultFindings;
use tokio::time::{Instant, sleep};

use super::{Deadline, Outcome, StartFailure, record};
use crate::RunError;
use crate::commands::{Commands, StepVerdict};
use crate::nemesis::{Nemesis, blocking, boxed};

/// The shortest pause before a container that has failed under another fault is started again.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The checks between the steps of one rollout.
struct StepChecks {
    /// `None` once the tests can show nothing more.
    commands: Option<Arc<Commands>>,
    /// The server after whose deployment the tests began to fail. They may simply be too old for it.
    suspect: Option<(usize, BrokenRollout)>,
}

impl Nemesis {
    /// Deploys those of the `selected` nodes that have changed or are jobs. Stops at the first that fails.
    pub(super) async fn roll_out(&self, rollout: &Rollout, selected: &[usize]) -> FaultFindings {
        let mut findings = FaultFindings::default();
        let _turn = self.reconfiguring.lock().await;
        let mut checks = StepChecks { commands: self.commands.get().and_then(Weak::upgrade), suspect: None };
        for &node in rollout.order.iter().filter(|node| selected.contains(node)) {
            let host = &self.cluster.node_names[node];
            if !rollout.changed.contains(&node) && !self.cluster.has_completed(node) {
                findings.confirmed.push(format!("{host} is the same in both releases"));
                continue;
            }
            let began = Instant::now();
            self.cluster.set_maintenance(node, true);
            record(&mut findings, self.deploy(node).await);
            self.cluster.set_maintenance(node, false);
            findings.add_metric("restart_ms", host, began.elapsed().as_millis() as f64);
            if !findings.problems.is_empty() {
                break;
            }
            boxed(self.check_step(rollout, node, &mut checks)).await;
        }
        findings
    }

    async fn deploy(&self, node: usize) -> Outcome {
        let host = &self.cluster.node_names[node];
        // The heal of another fault must not start the node in between.
        self.cluster.set_held(node, true);
        let replaced = self.stop_and_replace(node).await;
        self.cluster.set_held(node, false);
        let stopped = replaced.map_err(|error| format!("cannot replace {host}: {error}"))?;
        let began = Instant::now();
        if let Err(failure) = self.start_deployed(node).await {
            self.cluster.withdraw_excuse(node);
            return Err(format!("the current release failed: {}", failure.describe(host)));
        }
        let elapsed = began.elapsed().as_millis();
        Ok(match self.cluster.has_completed(node) {
            true => format!("{host} ran in the current release, and completed after {elapsed} ms"),
            false => format!("{stopped} and was ready in the current release after {elapsed} ms"),
        })
    }

    async fn stop_and_replace(&self, node: usize) -> Result<String, RunError> {
        let stopped = self.stop_gracefully(node).await?;
        let cluster = self.cluster.clone();
        blocking(move || cluster.deploy_container(node)).await??;
        Ok(stopped)
    }

    /// An operator repeats a deployment that another fault may have disturbed, until it fails on a healthy cluster too.
    async fn start_deployed(&self, node: usize) -> Result<(), StartFailure> {
        let began = Instant::now();
        let mut healthy = Deadline::after(&self.cluster, self.cluster.timeouts.scaled(self.cluster.timeouts.recovery));
        loop {
            let is_last = self.cluster.scheduler.begun_faults() == 1 || healthy.has_passed();
            let begun_faults = self.cluster.scheduler.begun_faults();
            match self.restart(node).await {
                Err(StartFailure::Exited(_)) if !is_last || self.cluster.scheduler.begun_faults() != begun_faults => {
                    sleep((began.elapsed() / 4).max(MIN_RETRY_DELAY)).await;
                }
                result => return result,
            }
        }
    }

    /// Runs the tests after the deployment of `node`, and records a violation if they show one.
    async fn check_step(&self, rollout: &Rollout, node: usize, checks: &mut StepChecks) {
        let cluster = &self.cluster;
        // From here on they are the new tests, which may need the nodes that are still to come.
        checks.commands.take_if(|commands| commands.runs_tests_on(node));
        let Some(commands) = checks.commands.clone() else { return };
        let violation = match commands.test_step(&cluster.node_names[node]).await {
            StepVerdict::Unknown => return checks.commands = None,
            StepVerdict::Passed => checks.suspect.take(),
            StepVerdict::Failed(_) if checks.suspect.is_some() => None,
            StepVerdict::Failed(description) => {
                let is_outdated = |other: &usize| {
                    cluster.is_previous_release(*other)
                        && !cluster.has_completed(*other)
                        && !commands.runs_tests_on(*other)
                };
                let outdated = rollout.changed.iter().copied().filter(is_outdated);
                let outdated = outdated.map(|other| cluster.node_names[other].clone()).collect();
                let is_job = cluster.has_completed(node);
                checks.suspect = Some((node, BrokenRollout { is_job, outdated, description: description.into() }));
                // A job changes no server, so the same tests must still pass.
                checks.suspect.take_if(|_| is_job)
            }
        };
        if let Some((culprit, fact)) = violation {
            cluster.recorder.record(fact.about(&cluster.node_names[culprit]));
            checks.commands = None;
        }
    }
}

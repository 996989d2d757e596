//! Runs, verifies and undoes the user's own actions.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::EventKind;
use duress_core::history::admin::ProvokedCrash;
use duress_core::plugin::admin::{ActionPlan, Step, StepResult, StepStatus};
use duress_scheduler::{ActiveFault, FaultFindings};
use smol_str::SmolStr;
use tokio::time::{Instant, sleep};

use super::{Deadline, Outcome, POLL_INTERVAL, RETRY_DELAY, record};
use crate::cluster::Hazard;
use crate::nemesis::{InjectedFault, Nemesis};

/// How long the last lines of a crashed node may take to reach its log from a remote host.
const LOG_GRACE: Duration = Duration::from_millis(100);

/// An action that has been run on one node.
struct Execution {
    node: usize,
    result: StepResult,
    /// The node's number of exits before the action.
    exits: u64,
    /// The length of the node's log before the action.
    log_length: u64,
}

impl Nemesis {
    /// Runs a command from the schedule. Returns the evidence of its heal.
    pub(super) async fn run_inline(self: &Arc<Self>, fault: &InjectedFault, command: &[SmolStr]) -> FaultFindings {
        let step = Step::Inline(command.iter().map(ToString::to_string).collect());
        self.perform(fault, &"run".into(), step, ActionPlan::default()).await
    }

    /// Runs a declared action. Returns the evidence of its heal.
    pub(super) async fn run_action(self: &Arc<Self>, fault: &InjectedFault, name: &SmolStr) -> FaultFindings {
        // The step of an undeclared action fails, and says why.
        self.perform(fault, name, Step::Run(name.clone()), self.cluster.target.action(name).unwrap_or_default()).await
    }

    async fn perform(
        self: &Arc<Self>,
        fault: &InjectedFault,
        name: &SmolStr,
        run: Step,
        plan: ActionPlan,
    ) -> FaultFindings {
        let cluster = &self.cluster;
        let mut executions = Vec::new();
        let mut findings = FaultFindings::default();
        for node in self.nodes_of(fault) {
            self.wait_while_restarting(node).await;
            if plan.crashes {
                cluster.set_maintenance(node, true);
                cluster.set_hazard(node, Hazard::CrashAction, true);
            }
            let exits = cluster.exits(node);
            let log_length = cluster.log_length(node);
            let began = Instant::now();
            let result = cluster.run_step(&cluster.step_request(run.clone(), node, plan.timeout)).await;
            findings.add_metric("run_ms", &cluster.node_names[node], began.elapsed().as_millis() as f64);
            executions.push(Execution { node, result, exits, log_length });
        }
        for execution in &executions {
            record(&mut findings, self.verify_action(fault, name, plan, execution).await);
        }
        self.report_and_wait_for_heal(fault, findings).await;

        let mut findings = FaultFindings::default();
        for execution in &executions {
            if plan.has_undo && (plan.crashes || !fault.resolved.permanent) {
                record(&mut findings, self.undo_action(name, plan, execution).await);
            }
        }
        if plan.crashes {
            self.restart_crashed(name, &executions, &mut findings).await;
        } else if findings == FaultFindings::default() && !fault.resolved.permanent {
            findings.confirmed.push("nothing to undo".into());
        }
        findings
    }

    /// An action runs only once, so it waits for a node that is restarting. During start-up it is meant to run early.
    async fn wait_while_restarting(&self, node: usize) {
        let cluster = &self.cluster;
        let mut deadline = Deadline::after(cluster, cluster.timeouts.ready);
        while cluster.scheduler.has_begun()
            && cluster.members.contains(node)
            && !cluster.is_ready(node)
            && !deadline.has_passed()
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn has_crashed(&self, execution: &Execution) -> bool {
        self.cluster.exits(execution.node) > execution.exits
    }

    async fn verify_action(
        &self,
        fault: &InjectedFault,
        name: &SmolStr,
        plan: ActionPlan,
        execution: &Execution,
    ) -> Outcome {
        let cluster = &self.cluster;
        let Execution { node, result, .. } = execution;
        let host = &cluster.node_names[*node];
        let mut evidence = format!("{host}: {}", result.description);
        if plan.crashes && result.status != StepStatus::NotStarted {
            // The crash itself may have made the step fail, so only the exit counts.
            let due = cluster.scheduler.lock().fault(fault.number).and_then(ActiveFault::due);
            let due = due.filter(|_| !cluster.is_manual).map(|due| cluster.scheduler.instant_at(due));
            let deadline =
                (Instant::now() + cluster.timeouts.scaled(plan.timeout)).max(due.unwrap_or_else(Instant::now));
            while !self.has_crashed(execution) {
                if Instant::now() >= deadline {
                    return Err(format!("{evidence}; {host} did not exit, although the action has `crashes: true`"));
                }
                sleep(POLL_INTERVAL).await;
            }
            evidence += &format!("; {host} exited as expected");
        } else if !result.is_success() {
            return Err(evidence);
        }
        if plan.has_verify {
            let verified = self.retry_step(Step::Verify(name.clone()), *node, plan.timeout).await;
            evidence += &format!("; verification: {}", verified.description);
            if !verified.is_success() {
                return Err(evidence);
            }
        }
        Ok(evidence)
    }

    async fn undo_action(&self, name: &SmolStr, plan: ActionPlan, execution: &Execution) -> Outcome {
        let cluster = &self.cluster;
        let node = execution.node;
        let step = Step::Undo(name.clone());
        // A failpoint that lives in the process has ended with it, so a request to disable it may fail.
        let may_fail = plan.crashes || !cluster.members.contains(node);
        let result = if may_fail {
            cluster.run_step(&cluster.step_request(step, node, plan.timeout)).await
        } else {
            self.retry_step(step, node, plan.timeout).await
        };
        let evidence = format!("{}: {}", cluster.node_names[node], result.description);
        if result.is_success() || may_fail && result.status != StepStatus::NotStarted {
            Ok(evidence)
        } else {
            Err(evidence)
        }
    }

    /// Ends the period in which exits are expected, and restarts the nodes. A node that has not crashed is killed first,
    /// so that its failpoint cannot fire later.
    async fn restart_crashed(&self, name: &SmolStr, executions: &[Execution], findings: &mut FaultFindings) {
        let cluster = &self.cluster;
        for execution in executions.iter().filter(|execution| !self.has_crashed(execution)) {
            findings.problems.extend(self.kill(execution.node).await.err());
        }
        sleep(cluster.timeouts.scaled(LOG_GRACE)).await;
        for execution @ &Execution { node, log_length, .. } in executions {
            if self.has_crashed(execution) {
                let host = cluster.node_names[node].clone();
                let log = log_length..cluster.log_length(node);
                cluster
                    .recorder
                    .record(EventKind::Fact(ProvokedCrash { node: host, action: name.clone(), log }.to_fact()));
            }
            cluster.set_hazard(node, Hazard::CrashAction, false);
            cluster.set_maintenance(node, false);
            // All nodes start before any is waited for, because readiness may need a quorum.
            findings.problems.extend(cluster.start_node(node).err().map(|error| error.to_string()));
        }
        for Execution { node, .. } in executions {
            let host = &cluster.node_names[*node];
            let ready = self.restart(*node).await;
            record(
                findings,
                ready.map(|()| format!("{host} is ready again")).map_err(|failure| failure.describe(host)),
            );
        }
    }

    /// Repeats a step until it succeeds or its time is up, and returns the last result.
    async fn retry_step(&self, step: Step, node: usize, limit: Duration) -> StepResult {
        let request = self.cluster.step_request(step, node, limit);
        let mut deadline = Deadline::after(&self.cluster, request.timeout);
        loop {
            let result = self.cluster.run_step(&request).await;
            if matches!(result.status, StepStatus::Succeeded | StepStatus::NotStarted) || deadline.has_passed() {
                return result;
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

//! Runs the target's administrative steps on the nodes' hosts.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Host;
use duress_core::plugin::admin::{Step, StepRequest, StepResult, StepStatus};
use duress_deploy_api::{Process, ProcessId};
use duress_logs::assertions::Writer;

use super::{Cluster, control, spawn};
use crate::tasks;
use crate::{ProcessPlan, RunError, frames};

/// How long after a step's time limit its result may arrive.
const RESULT_GRACE: Duration = Duration::from_secs(5);
/// The time limit of a step whose caller has its own.
const UNLIMITED: Duration = Duration::from_hours(7 * 24);

/// Receives the process of a step.
type OnStart<'a> = &'a (dyn Fn(&Arc<dyn Process>) + Sync);

impl Cluster {
    /// A request to run a step about a node on that node's own host.
    pub(crate) fn step_request(&self, step: Step, node: usize, timeout: Duration) -> StepRequest {
        StepRequest {
            step,
            node,
            host: node,
            id: None,
            state: self.members.node_state(node),
            timeout: self.timeouts.scaled(timeout),
        }
    }

    /// Executes a step once. The processes that it leaves behind are killed.
    pub(crate) async fn run_step(self: &Arc<Self>, request: &StepRequest) -> StepResult {
        let host = &self.node_names[request.host];
        let result = self.run_step_on(request, host, &format!("actions/{host}/runner.log"), &|_| {}).await;
        tracing::info!(%host, "{}", result.description);
        result
    }

    /// Whether a test command can start on a node.
    pub(crate) fn accepts_commands(&self, node: usize) -> bool {
        self.is_ready(node) && !self.nodes[node].lock().paused
    }

    /// Executes a test command about `node` on `host`, which is that node or a client host. Returns `None` if the command
    /// ended with its node. Dropping the future kills the command.
    pub(crate) async fn run_test(
        self: &Arc<Self>,
        step: Step,
        node: usize,
        host: &Host,
        log: &str,
        on_start: &(dyn Fn(ProcessId) + Sync),
    ) -> Option<StepResult> {
        let incarnation = (*host == self.node_names[node]).then(|| self.nodes[node].lock().incarnation);
        let has_ended = || incarnation.is_some_and(|own| !self.nodes[node].lock().is_running(own));
        let adopt = |process: &Arc<dyn Process>| {
            on_start(process.id());
            let (Some(incarnation), mut state) = (incarnation, self.nodes[node].lock()) else { return };
            state.commands.retain(|command| command.strong_count() > 0);
            state.commands.push(Arc::downgrade(process));
            // A fault may have struck during the start.
            if !state.is_running(incarnation) {
                let _ = process.kill();
            } else if state.paused {
                let _ = process.pause();
            }
        };
        let result = self.run_step_on(&self.step_request(step, node, UNLIMITED), host, log, &adopt).await;
        Some(result).filter(|result| result.is_success() || !has_ended())
    }

    /// The process that runs the latest test command on a node.
    pub(crate) fn test_process(&self, node: usize) -> Option<Arc<dyn Process>> {
        self.nodes[node].lock().commands.last()?.upgrade()
    }

    /// `log` is relative to the run directory.
    async fn run_step_on(
        self: &Arc<Self>,
        request: &StepRequest,
        host: &Host,
        log: &str,
        started: OnStart<'_>,
    ) -> StepResult {
        let data = self.data_path(&self.node_names[request.node]);
        let addresses = self.addresses.lock().clone();
        match self.target.step(request, &addresses, &data) {
            Err(error) => StepResult::new(StepStatus::NotStarted, error.0),
            // A fault may have switched the host off.
            Ok(plan) => tasks::boxed(self.run_step_process(plan, request, (host, log), started))
                .await
                .unwrap_or_else(|error| StepResult::new(StepStatus::NoReply, error.to_string())),
        }
    }

    async fn run_step_process(
        self: &Arc<Self>,
        plan: ProcessPlan,
        request: &StepRequest,
        (name, log): (&Host, &str),
        on_start: OnStart<'_>,
    ) -> Result<StepResult, RunError> {
        let directory = self.directory.join("actions").join(name.as_str());
        std::fs::create_dir_all(&directory)?;
        let no_result = RunError::Harness(format!("the step reported no result; see {log}"));
        let log = self.directory.join(log);
        let plan = plan.reporting_as(&Writer::Command, &directory);
        let cluster = self.clone();
        let host = name.clone();
        let plan = ProcessPlan { working_dir: Some(directory), ..plan };
        let started = tasks::blocking(move || spawn(&*cluster.site, &host, &plan, &log, None));
        let process = started.await??;
        on_start(&process);
        let (_sender, mut receiver) = frames::open(control(name, &*process)?)?;
        let frame = tokio::time::timeout(request.timeout + self.timeouts.scaled(RESULT_GRACE), receiver.next()).await;
        // A remote host sends the command's assertions before it replies.
        let asked = process.clone();
        tasks::blocking(move || asked.state()).await?;
        // Dropping the handle kills the process and waits for it.
        tasks::blocking(move || drop(process));
        match frame {
            Ok(Ok(Some(frame))) => Ok(self.target.step_result(&frame)?),
            _ => Err(no_result),
        }
    }
}

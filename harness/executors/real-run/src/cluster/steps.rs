//! Runs the target's administrative steps on the nodes' hosts.

use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::admin::{Step, StepRequest, StepResult, StepStatus};
use duress_logs::assertions::Writer;

use super::{Cluster, control, spawn};
use crate::tasks;
use crate::{ProcessPlan, RunError, frames};

/// How long after a step's time limit its result may arrive.
const RESULT_GRACE: Duration = Duration::from_secs(5);

impl Cluster {
    /// A request to run a step about a node on that node's own host.
    pub(crate) fn step_request(&self, step: Step, node: usize, timeout: Duration) -> StepRequest {
        StepRequest { step, node, host: node, id: None, state: self.node_state(node), timeout: self.scaled(timeout) }
    }

    /// Executes a step once. The processes that it leaves behind are killed.
    pub(crate) async fn run_step(self: &Arc<Self>, request: &StepRequest) -> StepResult {
        let data = self.data_path(&self.node_names[request.node]);
        let addresses = self.addresses.lock().clone();
        let result = match self.target.step(request, &addresses, &data) {
            Err(error) => StepResult::new(StepStatus::NotStarted, error.0),
            // A fault may have switched the host off.
            Ok(plan) => tasks::boxed(self.run_step_process(plan, request))
                .await
                .unwrap_or_else(|error| StepResult::new(StepStatus::NoReply, error.to_string())),
        };
        tracing::info!(host = %self.node_names[request.host], "{}", result.description);
        result
    }

    async fn run_step_process(
        self: &Arc<Self>,
        plan: ProcessPlan,
        request: &StepRequest,
    ) -> Result<StepResult, RunError> {
        let name = &self.node_names[request.host];
        let directory = self.directory.join("actions").join(name.as_str());
        std::fs::create_dir_all(&directory)?;
        let log = directory.join("runner.log");
        let no_result = RunError::Harness(format!("the step reported no result; see actions/{name}/runner.log"));
        let plan = plan.reporting_as(&Writer::Command, &directory);
        let (cluster, host, plan) = (self.clone(), name.clone(), ProcessPlan { working_dir: Some(directory), ..plan });
        let started = tasks::blocking(move || spawn(&*cluster.site, &host, &plan, &log, None));
        let process = started.await??;
        let (_sender, mut receiver) = frames::open(control(name, &*process)?)?;
        let frame = tokio::time::timeout(request.timeout + self.scaled(RESULT_GRACE), receiver.next()).await;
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

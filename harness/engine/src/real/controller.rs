//! The part of a real run that executes inside the backend's sandbox.

use std::time::Duration;

use duress_deploy_api::Backend;
use duress_real_run::{ControlRequest, OnlineCheck, Progress, RunError, RunPlan, SelfTest};
use duress_scenario::Scenario;
use duress_secrets::Mask;
use tokio::sync::{mpsc, watch};

use super::plan::{self, RunInputs};
use super::{LaunchOptions, online_checker};
use crate::{ControllerFailure, Engine, Failure, RunDir, SIM, assemble, scenario, script};

/// A real run that is ready to start.
pub struct Controller {
    directory: RunDir,
    scenario: Scenario,
    assembled: RunInputs,
}

impl Controller {
    /// Prepares the run of the scenario, and of the script if there is one, that is stored in `directory`.
    pub fn new(engine: &Engine, directory: &RunDir, options: LaunchOptions<'_>) -> Result<Controller, Failure> {
        let scenario = scenario::with_secrets(engine, directory)?;
        let mut assembled = plan::assemble(engine, &scenario, directory.path())?;
        if directory.script().exists() {
            assembled.generator = script::read(engine, &directory.script())?.generator();
            keep_generator_unused(&mut assembled.plan);
            assembled.plan.closing_tests.clear();
            // The script decides when the run ends.
            assembled.plan.config.min_time = Duration::ZERO;
        }
        assembled.plan.capture = options.pcap.then(|| directory.capture());
        if options.stop_on_violation {
            assembled.plan.online_checker = online_checker::for_scenario(&scenario);
        }
        Ok(Controller { directory: directory.clone(), scenario, assembled })
    }

    /// The scenario of the run.
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Makes the run interactive and returns its control channel. `checker` sees every event of the history.
    pub fn control_channel(&mut self, checker: Option<OnlineCheck>) -> mpsc::Sender<ControlRequest> {
        let (sender, receiver) = mpsc::channel(1);
        self.assembled.plan.control = Some(receiver);
        keep_generator_unused(&mut self.assembled.plan);
        self.assembled.plan.online_checker = checker;
        sender
    }

    /// Removes `workload.rate` from the generator. An interactive run paces its load itself, and may exceed that rate.
    pub fn remove_rate_limit(&mut self, engine: &Engine) {
        let seed = self.assembled.plan.config.seed;
        let directory = Some(self.directory.path());
        self.assembled.generator = assemble::unpaced_generator(engine, &self.scenario, seed, directory);
    }

    /// Runs only the commands that prepare the nodes' directories.
    #[doc(hidden)]
    pub fn prepare_nodes(self, backend: &dyn Backend) -> Result<(), Failure> {
        let RunInputs { plan, target, .. } = self.assembled;
        duress_real_run::prepare_nodes(&plan, backend, &*target)
            .map_err(|error| record_failure(&self.directory, backend, &error))
    }

    /// Executes the run and writes `run.json`. Setting `stop` ends the run early.
    pub async fn run(
        self,
        backend: &'static dyn Backend,
        progress: Progress,
        stop: watch::Receiver<bool>,
    ) -> Result<(), Failure> {
        let RunInputs { plan, target, generator } = self.assembled;
        let ended = duress_real_run::run(plan, backend, target, generator, progress, stop).await;
        let ended = ended.map_err(|error| record_failure(&self.directory, backend, &error))?;
        let text = serde_json::to_string_pretty(&ended).map_err(std::io::Error::from);
        text.and_then(|text| std::fs::write(self.directory.run_summary(), text + "\n"))
            .map_err(|e| Failure::infrastructure("cannot write run.json", e))
    }
}

/// Logs and stores the error of a run. It may quote logs and commands, so it is masked.
fn record_failure(directory: &RunDir, backend: &dyn Backend, error: &RunError) -> Failure {
    // A simulated controller must not depend on the machine's files, so its supervisor masks its output.
    let mask = if backend.name() == SIM { Mask::for_scenario("") } else { directory.mask() };
    let (message, _) = mask.text(&error.to_string());
    // A cluster in the background has no visible standard error, so the log must have the reason too.
    tracing::error!("the run failed: {message}");
    ControllerFailure { message: error.summary(), not_formed: error.not_formed() }.store(directory);
    match error {
        RunError::SelfTest(_) | RunError::Commands(_) => Failure::Usage(message),
        _ => Failure::infrastructure("the run failed", message),
    }
}

/// Removes the self-tests that take operations from the generator, for a run whose user says when it generates any.
fn keep_generator_unused(plan: &mut RunPlan) {
    plan.self_tests.retain(|test| !matches!(test, SelfTest::FirstUpdate(_)));
}

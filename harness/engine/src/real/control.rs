//! Control runs, which show how a run's programs behave without faults.

use std::fs;

use duress_deploy_api::Backend;
use duress_scenario::{Faults, Scenario};

use crate::assemble::Scope;
use crate::{Failure, RunDir, RunResults};

/// The directory of a control run within that of its run, so that a time limit stops both.
const CONTROL: &str = "control";

/// A finished control run.
pub(super) struct ControlRun {
    pub(super) directory: RunDir,
    /// `None` if the run has failed.
    pub(super) results: Option<RunResults>,
}

/// Carries out a scenario in a directory, with these obligations. Only an interruption is an error.
pub(super) type Execute<'a> =
    &'a dyn Fn(&dyn Backend, &RunDir, &Scenario, Scope) -> Result<Option<RunResults>, Failure>;

/// A finished run that may need control runs.
pub(super) struct Subject<'a> {
    pub(super) engine: &'a crate::Engine,
    pub(super) backend: &'a dyn Backend,
    pub(super) directory: &'a RunDir,
    pub(super) scenario: &'a Scenario,
    pub(super) execute: Execute<'a>,
}

impl Subject<'_> {
    /// The scenario without faults, in one round.
    pub(super) fn calm_scenario(&self) -> Scenario {
        let mut calm = Scenario { faults: Faults::None, ..self.scenario.clone() };
        calm.limits.heal = None;
        calm.limits.round = None;
        calm
    }

    /// Runs `scenario`, passes the result to `inspect`, and deletes the run.
    pub(super) fn control<T>(
        &self,
        backend: &dyn Backend,
        scenario: &Scenario,
        inspect: impl FnOnce(&ControlRun) -> T,
    ) -> Result<T, Failure> {
        let path = self.directory.path().join(CONTROL);
        let failed = |error| Failure::infrastructure("cannot make a control run", error);
        let directory = fs::create_dir(&path).and_then(|()| RunDir::open(&path)).map_err(failed)?;
        let results = (self.execute)(backend, &directory, scenario, Scope::Varied);
        let inspected = results.map(|results| inspect(&ControlRun { directory: directory.clone(), results }));
        directory.discard_node_data(self.engine);
        fs::remove_dir_all(&path).map_err(failed)?;
        inspected
    }
}

//! The interface through which hunts execute cases.

use duress_checker_api::Examiner;
use duress_machine_sim::{Execution, SimRun};
use duress_scenario::Scenario;

use crate::{Case, ExecutedOp, Property, TraceStep};

/// Runs cases. Each thread has one of its own.
pub trait CaseRunner: Send {
    /// Simulates a case.
    fn simulate(&mut self, case: &Case) -> SimRun;

    /// Simulates a case, and calls `watch` with each step.
    fn traced(&mut self, case: &Case, watch: &mut dyn FnMut(TraceStep)) -> SimRun;

    /// Simulates a case, and returns its operations in invocation order.
    fn operations(&mut self, case: &Case) -> Vec<ExecutedOp>;

    /// Prepares a case, and lets `steer` run it.
    fn steer(&mut self, case: &Case, steer: &mut dyn FnMut(&mut Execution<'_>));

    /// Reuses the memory of a finished run.
    fn recycle(&mut self, run: SimRun);

    /// The examiner for runs whose faults, duration and sizes differ from this scenario's.
    fn checkers(&self, scenario: &Scenario) -> Examiner;

    /// The examiner of `duress run`, which also holds a run to the scenario's faults, steps and limits.
    fn checkers_as_written(&self, scenario: &Scenario) -> Examiner;

    /// The examiner that can find a violation of `property`.
    fn checkers_for(&self, scenario: &Scenario, property: &Property) -> Examiner {
        if property.is_limit() { self.checkers_as_written(scenario) } else { self.checkers(scenario) }
    }
}

/// Makes a simulator for runs of one target.
pub type RunnerFactory<'a> = dyn Fn() -> Box<dyn CaseRunner> + Sync + 'a;

//! The interface through which hunts execute cases.

use duress_checker_api::Judge;
use duress_scenario::Scenario;
use duress_sim::SimRun;

use crate::{Case, Done, Step};

/// Runs cases. Each thread has one of its own.
pub trait Simulator: Send {
    /// Simulates a case.
    fn simulate(&mut self, case: &Case) -> SimRun;

    /// Simulates a case, and calls `watch` with each step.
    fn traced(&mut self, case: &Case, watch: &mut dyn FnMut(Step)) -> SimRun;

    /// Simulates a case, and returns its operations in invocation order.
    fn operations(&mut self, case: &Case) -> Vec<Done>;

    /// Reuses the memory of a finished run.
    fn recycle(&mut self, run: SimRun);

    /// The checkers for runs of this scenario.
    fn checkers(&self, scenario: &Scenario) -> Vec<Box<dyn Judge>>;
}

/// Makes a simulator for runs of one target.
pub type MakeSimulator<'a> = dyn Fn() -> Box<dyn Simulator> + Sync + 'a;

//! The interface through which hunts execute cases.

use duress_checker_api::Judge;
use duress_scenario::Scenario;
use duress_sim::SimRun;

use crate::{Case, Done, Step};

/// Runs cases. Each thread has one of its own.
pub trait Simulator: Send {
    /// Carries out a run.
    fn simulate(&mut self, case: &Case) -> SimRun;

    /// Carries out a run and shows what happens in it, as it happens.
    fn traced(&mut self, case: &Case, watch: &mut dyn FnMut(Step)) -> SimRun;

    /// Carries out a run and tells its operations, in the order in which they began.
    fn operations(&mut self, case: &Case) -> Vec<Done>;

    /// Takes a run's memory back.
    fn recycle(&mut self, run: SimRun);

    /// What runs of this scenario are judged by.
    fn checkers(&self, scenario: &Scenario) -> Vec<Box<dyn Judge>>;
}

/// Makes a simulator for runs of one target.
pub type MakeSimulator<'a> = dyn Fn() -> Box<dyn Simulator> + Sync + 'a;

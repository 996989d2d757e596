//! The interface between the algorithms of a hunt and the execution of its runs.

use std::path::Path;
use std::sync::Mutex;

use duress_scenario::Scenario;

use super::journal::{Journal, Purpose, TrialKey};
use super::outcome::{Anomaly, RunOutcome};
use crate::program_sim::{SimulationRecord, StopDivergence};
use crate::real::pool::lock;

/// A progress notification of [`RealHunt::run`](super::RealHunt::run). It may arrive on any thread.
pub enum RealHuntEvent<'a> {
    /// Two simulations of the first seed were identical.
    Repeated(&'a Scenario, &'a SimulationRecord),
    /// Two simulations of the first seed differed.
    Diverged(&'a StopDivergence),
    /// A regression seed has been run.
    Regression(&'a Scenario, &'a RunOutcome),
    /// A new seed has been run.
    Searched(&'a Scenario, &'a RunOutcome),
    /// A failing seed was added to this file.
    RegressionAdded(&'a Path),
    /// Shrinking begins, from this scenario.
    Shrinking(&'a Anomaly, &'a Scenario),
    /// The measurement of the reproduction rate begins, with this scenario.
    Confirming(&'a Anomaly, &'a Scenario),
    /// A run for shrinking or for the reproduction rate has ended.
    Rerun(&'a Scenario, &'a RunOutcome),
    /// A result could not be stored, so resuming would repeat the run.
    JournalFailed(&'a std::io::Error),
}

/// Runs and checks scenarios.
pub(super) trait Executor: Sync {
    /// Calls `work`, provided that it is still `wanted` when there is room for another run.
    fn admit(&self, wanted: &dyn Fn() -> bool, work: &mut dyn FnMut());

    /// Returns `None` if the run was interrupted.
    fn execute(&self, scenario: &Scenario, purpose: Purpose) -> Option<RunOutcome>;

    /// Whether a seed fixes the outcome, so that another try needs another seed.
    fn is_deterministic(&self) -> bool {
        false
    }
}

/// An executor whose results are journaled and reported.
pub(super) struct Trials<'a> {
    pub(super) executor: &'a dyn Executor,
    pub(super) journal: &'a Mutex<Journal>,
    /// The maximum number of runs at once.
    pub(super) jobs: usize,
    pub(super) notify: &'a (dyn Fn(RealHuntEvent<'_>) + Sync),
}

impl Trials<'_> {
    /// The result of a run that has already happened.
    pub(super) fn recorded(&self, purpose: Purpose, scenario: &Scenario, attempt: usize) -> Option<RunOutcome> {
        let key = TrialKey::new(purpose, scenario, attempt);
        lock(self.journal).outcomes.get(&key).cloned()
    }

    /// Passes the recorded result, or else that of a new run, to `finished`. Returns whether there was a result.
    ///
    /// The run keeps its share of the machine until `finished` returns, because its result may make waiting runs needless.
    pub(super) fn run(
        &self,
        purpose: Purpose,
        scenario: &Scenario,
        attempt: usize,
        wanted: &dyn Fn() -> bool,
        finished: &dyn Fn(RunOutcome),
    ) -> bool {
        let mut done = self.recorded(purpose, scenario, attempt).map(finished).is_some();
        if !done {
            self.executor
                .admit(wanted, &mut || done = self.execute(purpose, scenario, attempt).map(finished).is_some());
        }
        done
    }

    fn execute(&self, purpose: Purpose, scenario: &Scenario, attempt: usize) -> Option<RunOutcome> {
        let outcome = self.executor.execute(scenario, purpose)?;
        self.record(purpose, scenario, attempt, &outcome);
        Some(outcome)
    }

    /// Journals and reports the result of a new run.
    pub(super) fn record(&self, purpose: Purpose, scenario: &Scenario, attempt: usize, outcome: &RunOutcome) {
        if let Err(error) = lock(self.journal).record(TrialKey::new(purpose, scenario, attempt), outcome) {
            (self.notify)(RealHuntEvent::JournalFailed(&error));
        }
        (self.notify)(match purpose {
            Purpose::Regression => RealHuntEvent::Regression(scenario, outcome),
            Purpose::Search => RealHuntEvent::Searched(scenario, outcome),
            Purpose::Shrink | Purpose::Confirm => RealHuntEvent::Rerun(scenario, outcome),
        });
    }
}

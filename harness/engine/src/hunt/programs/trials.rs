//! Runs scenarios through a journal, so that no run is repeated after resuming.

use std::sync::Mutex;

use duress_hunt::Purpose;
use duress_scenario::Scenario;

use super::journal::{Journal, TrialKey};
use super::outcome::RunOutcome;
use crate::Engine;
use crate::hunt::{HuntEvent, Notify};
use crate::real::pool::lock;

/// Says whether a simulated run in progress should be abandoned.
pub(super) type IsOverdue<'a> = &'a (dyn Fn() -> bool + Sync);

/// Runs and checks scenarios.
pub(super) trait Runner: Sync {
    /// Calls `work`, provided that it is still `wanted` when there is room for another run.
    fn admit(&self, wanted: &dyn Fn() -> bool, work: &mut dyn FnMut());

    /// Returns `None` if the run was interrupted or abandoned.
    fn execute(&self, scenario: &Scenario, purpose: Purpose, is_overdue: IsOverdue<'_>) -> Option<RunOutcome>;

    /// Whether a seed fixes the outcome, so that another try needs another seed.
    fn is_deterministic(&self) -> bool {
        false
    }
}

/// A runner whose results are journaled and reported.
pub(super) struct Trials<'a> {
    pub(super) engine: &'a Engine,
    pub(super) runner: &'a dyn Runner,
    pub(super) journal: &'a Mutex<Journal>,
    /// The maximum number of runs at once.
    pub(super) jobs: usize,
    pub(super) notify: Notify<'a>,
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
        (wanted, is_overdue): (&dyn Fn() -> bool, IsOverdue<'_>),
        finished: &dyn Fn(RunOutcome),
    ) -> bool {
        let mut done = self.recorded(purpose, scenario, attempt).map(finished).is_some();
        if !done {
            self.runner.admit(wanted, &mut || {
                let outcome = self.runner.execute(scenario, purpose, is_overdue);
                done =
                    outcome.inspect(|outcome| self.record(purpose, scenario, attempt, outcome)).map(finished).is_some();
            });
        }
        done
    }

    /// Journals and reports the result of a new run.
    pub(super) fn record(&self, purpose: Purpose, scenario: &Scenario, attempt: usize, outcome: &RunOutcome) {
        if let Err(error) = lock(self.journal).record(TrialKey::new(purpose, scenario, attempt), outcome) {
            self.engine.warn(&format!("warning: cannot record a run for --resume: {error}"));
        }
        (self.notify)(HuntEvent::Ran(purpose, scenario, outcome));
    }
}

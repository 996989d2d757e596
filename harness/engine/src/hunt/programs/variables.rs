//! Removes the environment variables that a simulated finding does not need.

use duress_deploy_api::view::Surroundings;
use duress_hunt::Purpose;

use super::cluster::ClusterRunner;
use super::executor::ProgramExecutor;
use super::journal::TrialKey;
use super::outcome::RunOutcome;
use super::shrink::ShrunkRun;
use crate::program_sim::RunFingerprint;
use crate::real::pool::lock;
use crate::replay::VariableSearch;

/// The attempt under which the journal has the result. No rerun has this number.
const ATTEMPT: usize = usize::MAX;

impl ProgramExecutor<'_> {
    /// Replaces the run of `shrunk` with one that has fewer variables, and returns the runner that repeats it.
    pub(super) fn shrink_variables(&self, shrunk: &mut ShrunkRun) -> Option<ClusterRunner<'_>> {
        let key = TrialKey::new(Purpose::Confirm, &shrunk.scenario, ATTEMPT);
        let recorded = lock(&self.journal).outcomes.get(&key).cloned();
        let outcome = match recorded {
            Some(outcome) => outcome,
            None => {
                let outcome = self.run_with_fewer_variables(shrunk)?;
                if let Err(error) = lock(&self.journal).record(key, &outcome) {
                    self.engine.warn(&format!("warning: cannot record a run for --resume: {error}"));
                }
                outcome
            }
        };
        let variables = RunFingerprint::read(&self.directory(&outcome)?)?.variables();
        shrunk.outcome = RunOutcome { events: shrunk.outcome.events.take(), ..outcome };
        let surroundings = Surroundings { variables: Some(variables), ..Surroundings::default() };
        Some(ClusterRunner::new(self.engine, self.opened().1.batch.clone().within(surroundings)))
    }

    fn run_with_fewer_variables(&self, shrunk: &ShrunkRun) -> Option<RunOutcome> {
        let search = VariableSearch {
            batch: &self.opened().1.batch,
            scenario: &shrunk.scenario,
            surroundings: &Surroundings::default(),
            time: VariableSearch::DEFAULT_TIME,
        };
        let run = search.run(&self.directory(&shrunk.outcome)?)?;
        // The run has the same course, so all else that is known of the shrunk run still holds.
        let mut outcome = shrunk.outcome.clone();
        outcome.run = Some(run.directory?.path().file_name()?.to_str()?.into());
        outcome.simulation.as_mut()?.trace_hash = run.simulation?.trace_hash;
        outcome.is_unconfirmed = false;
        Some(outcome)
    }
}

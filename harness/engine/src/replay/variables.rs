//! Finds the environment variables that a simulated finding needs.
//!
//! A program reads its variables without a system call, so they are found by experiment: the run is repeated with fewer
//! of them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use duress_core::ddmin;
use duress_deploy_api::view::Surroundings;
use duress_scenario::Scenario;

use crate::RunDir;
use crate::program_sim::{Course, RunFingerprint, SimulationOptions, is_base_variable};
use crate::real::{Batch, BatchRun};

/// Delta debugging takes about 12 runs to find one of 60 variables.
const MAX_RUNS: u32 = 40;

/// A search for the variables without which a simulated run takes another [`Course`].
pub struct VariableSearch<'a> {
    /// The batch of the runs.
    pub batch: &'a Batch<'a>,
    /// The scenario, with its seed.
    pub scenario: &'a Scenario,
    /// The surroundings of the run, apart from its variables.
    pub surroundings: &'a Surroundings,
    /// Only the first run, which has just the base variables, starts after this time.
    pub time: Duration,
}

impl VariableSearch<'_> {
    /// The usual value of [`time`](Self::time).
    pub const DEFAULT_TIME: Duration = Duration::from_secs(30);

    /// Returns a run that has the course of `reference` with fewer variables, if there is one. If the search was
    /// complete, the fingerprint of that run marks its variables as needed.
    pub fn run(&self, reference: &RunDir) -> Option<BatchRun> {
        let fingerprint = RunFingerprint::read(reference)?;
        let (base, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            fingerprint.variables().into_iter().partition(|(name, _)| is_base_variable(name));
        let course = Course::of(reference);
        let began = Instant::now();
        let mut runs = 0;
        let mut is_complete = true;
        let mut best: Option<BatchRun> = None;

        let needed = ddmin::minimize(Vec::from_iter(others), |cuts| {
            for (index, cut) in cuts.enumerate() {
                if runs == MAX_RUNS || (runs > 0 && began.elapsed() >= self.time) || self.batch.is_stopped() {
                    is_complete = false;
                    return None;
                }
                runs += 1;
                let run = self.launch(base.clone().into_iter().chain(cut.rest()).collect());
                if run.outcome.is_err() || run.directory.as_ref().is_none_or(|own| Course::of(own) != course) {
                    run.directory.iter().for_each(RunDir::discard);
                    continue;
                }
                if let Some(previous) = best.replace(run) {
                    previous.directory.iter().for_each(RunDir::discard);
                }
                return Some(index);
            }
            None
        });
        tracing::debug!("{runs} runs have left {} variables beyond the base ones", needed.len());

        let directory = best.as_ref().and_then(|run| run.directory.as_ref()).unwrap_or(reference);
        if is_complete && let Err(failure) = RunFingerprint::mark_needed(directory, needed.into_iter().map(|one| one.0))
        {
            self.batch.engine().warn(&format!("warning: the variables are recorded by name only: {failure}"));
        }
        best
    }

    fn launch(&self, variables: BTreeMap<String, String>) -> BatchRun {
        let batch = self.batch.clone().within(Surroundings { variables: Some(variables), ..self.surroundings.clone() });
        // The run may replace its reference, so it records everything that a finding's run has.
        let options = SimulationOptions { events: true, lookups: true, ..SimulationOptions::default() };
        batch.launch(self.scenario, RunDir::HUNT_RUNS, Some(&options), &|| false)
    }
}

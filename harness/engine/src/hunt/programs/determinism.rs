//! Runs the first seed of a simulated hunt twice, to learn whether its findings will replay exactly.

use std::sync::Mutex;

use duress_hunt::Purpose;
use duress_scenario::Scenario;

use super::cluster::ClusterRunner;
use super::trials::{IsOverdue, Trials};
use crate::RunDir;
use crate::hunt::HuntEvent;
use crate::program_sim::{self, SimulationOptions, StopDivergence};
use crate::real::pool::lock;

/// Returns the difference between two runs of `scenario`, and keeps both. If there is none, one of the runs becomes the
/// first of the search.
pub(super) fn check(
    runner: &ClusterRunner<'_>,
    trials: &Trials<'_>,
    scenario: &Scenario,
    is_overdue: IsOverdue<'_>,
) -> Option<StopDivergence> {
    let (batch, options) = (&runner.batch, SimulationOptions { stops: true, ..SimulationOptions::default() });
    let runs = Mutex::new(Vec::new());
    batch.repeat(scenario, RunDir::HUNT_RUNS, trials.jobs, &[options.clone(), options], is_overdue, &|_, run| {
        lock(&runs).push(run);
    });
    let mut runs = runs.into_inner().ok()?;
    if batch.is_stopped() || is_overdue() {
        runs.iter().flat_map(|run| &run.directory).for_each(RunDir::discard);
        return None;
    }
    let (second, first) = (runs.pop()?.directory?, runs.pop()?);
    if let Some(divergence) = program_sim::compare_stops([first.directory.as_ref()?, &second]) {
        return Some(divergence);
    }
    if let Some(record) = program_sim::record(&second).filter(|record| record.aborted.is_none()) {
        (trials.notify)(HuntEvent::Repeated(scenario, &record.trace_hash));
    }
    second.discard();
    match trials.recorded(Purpose::Search, scenario, 0) {
        Some(_) => first.directory?.discard(),
        None => trials.record(Purpose::Search, scenario, 0, &runner.outcome(scenario, first, Purpose::Search)?),
    }
    None
}

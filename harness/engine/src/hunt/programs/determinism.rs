//! Runs the first seed of a simulated hunt twice, to learn whether its findings will replay exactly.

use std::collections::BTreeMap;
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
    let (batch, searched) = (&runner.batch, SimulationOptions { stops: true, ..runner.search_options() });
    // A finding is replayed without coverage.
    let options = [searched.clone(), SimulationOptions { coverage: None, ..searched }];
    let runs = Mutex::new(BTreeMap::new());
    batch.repeat(scenario, RunDir::HUNT_RUNS, trials.jobs, &options, is_overdue, &|index, run| {
        lock(&runs).insert(index, run);
    });
    let mut runs = Vec::from_iter(runs.into_inner().ok()?.into_values());
    if batch.is_stopped() || is_overdue() {
        runs.iter().flat_map(|run| &run.directory).for_each(RunDir::discard);
        return None;
    }
    let (second, first) = (runs.pop()?.directory?, runs.pop()?);
    if let Some(divergence) = program_sim::compare_stops([first.directory.as_ref()?, &second]) {
        if first.simulation.and_then(|record| record.blocks).is_none_or(|blocks| blocks.known == 0) {
            return Some(divergence);
        }
        runner.end_coverage();
        if runner.search_options().coverage.is_some() {
            return Some(divergence);
        }
        first.directory.iter().chain([&second]).for_each(RunDir::discard);
        return check(runner, trials, scenario, is_overdue);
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

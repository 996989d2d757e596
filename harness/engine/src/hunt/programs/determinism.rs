//! Runs the first seed of a simulated hunt twice, to learn whether its findings will replay exactly.

use duress_hunt::Purpose;
use duress_scenario::Scenario;

use super::cluster::{ClusterRunner, has_breakpoints};
use super::trials::{IsOverdue, Trials};
use crate::RunDir;
use crate::hunt::HuntEvent;
use crate::program_sim::{self, SimulationOptions, StopDivergence};
use crate::real::{BatchRun, Confirmation};

/// Compares a run of `scenario` with an isolated one, as `replay` would make. Returns their difference if the programs
/// are not deterministic. Otherwise one of the runs becomes the first of the search.
pub(super) fn check(
    runner: &ClusterRunner<'_>,
    trials: &Trials<'_>,
    scenario: &Scenario,
    is_overdue: IsOverdue<'_>,
) -> Option<StopDivergence> {
    let (batch, options) = (&runner.batch, runner.options(Purpose::Search));
    let launch = |options: &SimulationOptions| batch.launch(scenario, RunDir::HUNT_RUNS, Some(options), is_overdue);
    let discard = |run: &BatchRun| run.directory.iter().for_each(RunDir::discard);
    let is_cancelled = || batch.is_stopped() || is_overdue();
    let mut run = launch(&options);
    let (first_hash, had_coverage) = (hash(&run), has_breakpoints(&run));
    // Some simulations are aborted by the real clock, so they are not compared.
    if first_hash.is_some() {
        run = batch.confirm(scenario, run, is_overdue);
    }
    if is_cancelled() {
        discard(&run);
        return None;
    }
    match (run.confirmation, &first_hash) {
        (Confirmation::Confirmed, Some(hash)) => (trials.notify)(HuntEvent::Repeated(scenario, hash)),
        (Confirmation::Replaced, _) if had_coverage => {
            runner.end_coverage();
            discard(&run);
            return runner
                .options(Purpose::Search)
                .coverage
                .is_none()
                .then(|| check(runner, trials, scenario, is_overdue))?;
        }
        (Confirmation::Replaced | Confirmation::Unrepeatable, _) => {
            runner.isolate();
            // A wild write is as repeatable as the rest of its run.
            let again = launch(&options);
            discard(&again);
            if again.confirmation == Confirmation::Missing && hash(&again) != first_hash && !is_cancelled() {
                discard(&run);
                let stops = SimulationOptions { stops: true, ..SimulationOptions::default() };
                let (one, other) = (launch(&stops).directory?, launch(&stops).directory?);
                let located = program_sim::compare_stops([&one, &other]).filter(|_| !is_cancelled());
                [one, other].iter().filter(|_| located.is_none()).for_each(RunDir::discard);
                return Some(located.unwrap_or_default());
            }
        }
        _ => {}
    }
    match trials.recorded(Purpose::Search, scenario, 0) {
        Some(_) => discard(&run),
        None => trials.record(Purpose::Search, scenario, 0, &runner.outcome(scenario, run, Purpose::Search)?),
    }
    None
}

/// The trace hash of a run that reached its end.
fn hash(run: &BatchRun) -> Option<String> {
    run.simulation.as_ref().filter(|record| record.aborted.is_none()).map(|record| record.trace_hash.clone())
}

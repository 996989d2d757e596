//! Runs the first seed of a simulated hunt twice, to learn whether its findings will replay exactly.

use std::time::{Duration, Instant};

use duress_hunt::Purpose;
use duress_scenario::Scenario;

use super::cluster::{ClusterRunner, MAX_REPETITION, has_breakpoints};
use super::trials::{IsOverdue, Trials};
use crate::RunDir;
use crate::hunt::HuntEvent;
use crate::program_sim::{self, SimulationOptions, StopDivergence};
use crate::real::{BatchRun, Confirmation};

/// A first run is repeated if it takes no longer than this, or than this fraction of the hunt. An isolated run costs about
/// twice as much, so the repetition then takes less than a tenth of a hunt.
const CHEAP_RUN: Duration = Duration::from_secs(3);
const HUNT_FRACTION: u32 = 30;

/// The longest first run that a hunt with this time limit repeats. Findings are repeated in any case.
pub(super) fn max_first_run(time_limit: Option<Duration>) -> Duration {
    time_limit.map_or(Duration::MAX, |limit| (limit / HUNT_FRACTION).max(CHEAP_RUN))
}

/// Compares a run of `scenario` with an isolated one, as `replay` would make. Returns their difference if the programs
/// are not deterministic. One of the runs becomes the first of the search if they are, or if it is invalid. The
/// first one is abandoned if it `is_runaway`, given its start, and is not repeated if it takes longer than `max_elapsed`.
pub(super) fn check(
    runner: &ClusterRunner<'_>,
    trials: &Trials<'_>,
    (scenario, max_elapsed): (&Scenario, Duration),
    is_overdue: IsOverdue<'_>,
    is_runaway: &(dyn Fn(Instant) -> bool + Sync),
) -> Option<StopDivergence> {
    let batch = &runner.batch;
    let options = runner.options(Purpose::Search);
    let launch = |options: &SimulationOptions| batch.launch(scenario, RunDir::HUNT_RUNS, Some(options), is_overdue);
    let discard = |run: &BatchRun| run.directory.iter().for_each(RunDir::discard);
    let is_cancelled = || batch.is_stopped() || is_overdue();
    let began = Instant::now();
    let mut run = batch.launch(scenario, RunDir::HUNT_RUNS, Some(&options), &|| is_overdue() || is_runaway(began));
    let first_hash = hash(&run);
    let had_coverage = has_breakpoints(&run);
    // Some simulations are aborted by the real clock, so they are not compared.
    if first_hash.is_some() && run.elapsed <= max_elapsed {
        let began = Instant::now();
        run = batch.confirm(scenario, run, &|| is_overdue() || began.elapsed() > MAX_REPETITION);
    }
    // A run whose repetition was overdue still counts, or else the time limit could hide its violation.
    if batch.is_stopped() {
        discard(&run);
        return None;
    }
    let keep = |run: BatchRun| match trials.recorded(Purpose::Search, scenario, 0) {
        Some(_) => discard(&run),
        None => {
            if let Some(outcome) = runner.outcome(scenario, run, Purpose::Search) {
                trials.record(Purpose::Search, scenario, 0, &outcome);
            }
        }
    };
    // A violation counts even if its run does not repeat.
    let dismiss = |run: BatchRun| if run.is_invalid() { keep(run) } else { discard(&run) };
    match (run.confirmation, &first_hash) {
        (Confirmation::Confirmed, Some(hash)) => (trials.notify)(HuntEvent::Repeated(scenario, hash)),
        (Confirmation::Replaced, _) if had_coverage => {
            runner.end_coverage();
            dismiss(run);
            return runner
                .options(Purpose::Search)
                .coverage
                .is_none()
                .then(|| check(runner, trials, (scenario, max_elapsed), is_overdue, is_runaway))?;
        }
        (Confirmation::Replaced | Confirmation::Unrepeatable, _) => {
            runner.isolate();
            // A wild write is as repeatable as the rest of its run.
            let again = launch(&options);
            if again.confirmation == Confirmation::Missing && hash(&again) != first_hash && !is_cancelled() {
                [run, again].into_iter().for_each(dismiss);
                let stops = SimulationOptions { stops: true, ..SimulationOptions::default() };
                let pair = [launch(&stops), launch(&stops)];
                let located = program_sim::compare_stops([pair[0].directory.as_ref()?, pair[1].directory.as_ref()?]);
                let located = located.filter(|_| !is_cancelled());
                pair.into_iter().filter(|run| located.is_none() || run.is_invalid()).for_each(dismiss);
                return Some(located.unwrap_or_default());
            }
            discard(&again);
        }
        _ => {}
    }
    keep(run);
    None
}

/// The trace hash of a run that reached its end.
fn hash(run: &BatchRun) -> Option<String> {
    run.simulation.as_ref().filter(|record| record.aborted.is_none()).map(|record| record.trace_hash.clone())
}

//! Finds out whether a single test that has failed can pass at all: under another schedule, or without the simulator.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_checker_api::{Class, Verdict, text};
use duress_hunt::{Origin, Purpose, RunResult, Undecided};
use duress_scenario::{Faults, Scenario};
use tracing::debug;

use super::executor::ProgramExecutor;
use super::outcome::RunOutcome;
use crate::RunDir;
use crate::real::pool::lock;
use crate::real::{Batch, Keep, NATIVE};

/// The limits on the further schedules that are tried, if none of the search has passed.
const MAX_SCHEDULES: u64 = 20;
const MAX_TIME: Duration = Duration::from_secs(20);
/// The limit on the run without the simulator, in which a test that hangs takes real time.
const MAX_NATIVE_TIME: Duration = Duration::from_secs(30);

fn has_passed(outcome: &RunOutcome) -> bool {
    outcome.failed.is_empty() && outcome.undecided.is_none()
}

/// The schedules under which a test has run.
pub(super) struct Schedules {
    pub(super) passed: usize,
    tried: usize,
    /// If none has passed, the verdict without the simulator.
    native: Option<Verdict>,
}

impl Schedules {
    pub(super) fn describe(&self) -> String {
        let Schedules { passed, tried, native } = *self;
        if passed > 0 {
            return format!("The test is flaky: it passed under {passed} of {}.", text::count(tried, "schedule"));
        }
        let schedules = text::count(tried, "schedule");
        match native {
            Some(Verdict::Invalid) => {
                format!(
                    "This is an ordinary failing test: it fails under all {schedules}, and without the simulator too."
                )
            }
            Some(Verdict::Valid) => format!(
                "The test passes without the simulator, but fails under all {schedules}. So the simulator lacks something \
                 that it needs, or it relies on the time that its computation takes."
            ),
            _ => format!(
                "The test fails under all {schedules}. Without the simulator, it had no result within {}.",
                text::span(MAX_NATIVE_TIME)
            ),
        }
    }
}

impl ProgramExecutor<'_> {
    /// Counts the schedules of a single test, and tries more until one passes. `None` for any other hunt.
    pub(super) fn count_schedules(&self) -> Option<Schedules> {
        let runner = &self.opened().1;
        let races = runner.races.as_ref().filter(|_| self.swarm.written.workload.runs_single_test())?;
        let mut passed = 0;
        let mut tried = 0;
        for (_, outcome) in lock(&self.journal).outcomes.iter().filter(|(trial, _)| trial.purpose == Purpose::Search) {
            passed += usize::from(has_passed(outcome));
            tried += 1;
        }
        let began = Instant::now();
        let first = self.swarm.written.seed.unwrap_or_default();
        for offset in 1..=MAX_SCHEDULES {
            if passed > 0 || began.elapsed() > MAX_TIME || runner.batch.is_stopped() {
                break;
            }
            let seed = first.wrapping_sub(offset);
            let recipe = lock(races).draw(&self.swarm.contended(seed), seed);
            let scenario = self.scenario(&Origin::Derived(Arc::new(recipe)));
            let result = Cell::new(None);
            let record = |outcome: RunOutcome| result.set(Some(has_passed(&outcome)));
            self.trials().run(Purpose::Confirm, &scenario, 0, (&|| true, &|| false), &record);
            passed += usize::from(result.get() == Some(true));
            tried += usize::from(result.get().is_some());
        }
        let native = (passed == 0).then(|| *self.native_verdict.get_or_init(|| self.run_natively()));
        Some(Schedules { passed, tried, native })
    }

    fn run_natively(&self) -> Verdict {
        let Some(backend) = self.engine.backend(NATIVE) else { return Verdict::Unknown };
        let batch = Batch::new(self.engine, backend, self.opened().0.path(), Some(1), Keep::Failures).of_controls();
        let scenario = Scenario { faults: Faults::None, ..self.swarm.written.clone() };
        if let Err(failure) = batch.validate(&scenario) {
            debug!(%failure, "the test cannot run without the simulator");
            return Verdict::Unknown;
        }
        batch.set_deadline(Some(Instant::now() + MAX_NATIVE_TIME));
        let run = batch.launch(&scenario, RunDir::HUNT_RUNS, None, &|| false);
        run.directory.inspect(RunDir::discard);
        run.outcome
            .ok()
            .filter(|checked| !checked.interrupted)
            .map_or(Verdict::Unknown, |checked| checked.results.verdict)
    }

    /// Takes the violations from the run of a single test that fails only in the simulator, and there always.
    pub(super) fn blame_simulator(&self, run: RunResult) -> RunResult {
        if run.failed.is_empty() {
            return run;
        }
        let Some(schedules) = self.count_schedules().filter(|one| one.native == Some(Verdict::Valid)) else {
            return run;
        };
        let undecided = Some(Undecided::new(Class::Inconclusive, schedules.describe()));
        RunResult { failed: Vec::new(), undecided, is_aborted: true, ..run }
    }
}

//! Finds out whether a single test that has failed can pass at all.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_checker_api::text;
use duress_hunt::{Origin, Purpose};

use super::executor::ProgramExecutor;
use super::outcome::RunOutcome;
use crate::real::pool::lock;

/// The limits on the further schedules that are tried, if none of the search has passed.
const MAX_SCHEDULES: u64 = 20;
const MAX_TIME: Duration = Duration::from_secs(20);

fn has_passed(outcome: &RunOutcome) -> bool {
    outcome.failed.is_empty() && outcome.undecided.is_none()
}

/// The schedules under which a test has run.
pub(super) struct Schedules {
    pub(super) passed: usize,
    tried: usize,
}

impl Schedules {
    pub(super) fn describe(&self) -> String {
        let Schedules { passed, tried } = *self;
        if passed > 0 {
            return format!("The test is flaky: it passed under {passed} of {}.", text::count(tried, "schedule"));
        }
        format!(
            "The test fails under every schedule that was tried ({tried}), so this is no sign of a race. If it passes \
             outside the simulator, it may lack a variable or a service, or need a longer `workload.within`."
        )
    }
}

impl ProgramExecutor<'_> {
    /// Counts the schedules of a single test, and tries more until one passes. `None` for any other hunt.
    pub(super) fn count_schedules(&self) -> Option<Schedules> {
        let runner = &self.opened().1;
        let races = runner.races.as_ref().filter(|_| self.swarm.written.workload.runs_single_test())?;
        let (mut passed, mut tried) = (0, 0);
        for (_, outcome) in lock(&self.journal).outcomes.iter().filter(|(trial, _)| trial.purpose == Purpose::Search) {
            passed += usize::from(has_passed(outcome));
            tried += 1;
        }
        let (began, first) = (Instant::now(), self.swarm.written.seed.unwrap_or_default());
        for offset in 1..=MAX_SCHEDULES {
            if passed > 0 || began.elapsed() > MAX_TIME || runner.batch.is_stopped() {
                break;
            }
            let seed = first.wrapping_sub(offset);
            let recipe = lock(races).draw(&self.swarm.contended(seed), seed);
            let (scenario, result) = (self.scenario(&Origin::Derived(Arc::new(recipe))), Cell::new(None));
            let record = |outcome: RunOutcome| result.set(Some(has_passed(&outcome)));
            self.trials().run(Purpose::Confirm, &scenario, 0, (&|| true, &|| false), &record);
            passed += usize::from(result.get() == Some(true));
            tried += usize::from(result.get().is_some());
        }
        Some(Schedules { passed, tried })
    }
}

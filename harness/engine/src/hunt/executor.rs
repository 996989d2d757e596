//! An executor's duties in a hunt beyond running cases, and the events by which both report progress.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_fault::Kind;
use duress_hunt::guided::CaseFormat;
use duress_hunt::{
    Anomaly, Divergence, Example, Executor, Finding, MachineRepro, Origin, Purpose, RunResult, Totals, Tuning,
};
use duress_scenario::Scenario;

use crate::{Failure, Interrupt, RunDir};

/// A progress notification of [`Hunt::run`](super::Hunt::run).
#[non_exhaustive]
pub enum HuntEvent<'a> {
    /// Two simulations of this scenario's programs had this trace hash.
    Repeated(&'a Scenario, &'a str),
    /// A run of processes has ended, with this result. Runs of state machines are too many to report.
    Ran(Purpose, &'a Scenario, &'a dyn Display),
    /// A regression from this file still fails.
    RegressionFailed(&'a Origin, &'a Path),
    /// This many runs of regressions passed.
    RegressionsPassed(u64),
    /// A failing run was added to this file of regressions.
    RegressionAdded(&'a Path),
    /// The totals so far, with every finding. The hunt can be resumed from them.
    Checkpoint(&'a Totals),
    /// The search has ended.
    Searched(&'a Totals),
    /// Shrinking begins.
    Shrinking(&'a Anomaly),
    /// The search for a variant of a simulated repro that survives a rebuild begins, and may take this long.
    Hardening(&'a Anomaly, Duration),
    /// The measurement of the reproduction rate begins.
    Confirming(&'a Anomaly),
}

/// Receives events, on any thread.
pub type Notify<'a> = &'a (dyn Fn(HuntEvent<'_>) + Sync);

/// The time by which a hunt can outlast the limit of its search.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Overtime {
    /// For the runs that are in progress at the limit.
    pub search: Duration,
    /// For shrinking and repeating each finding.
    pub finding: Duration,
}

/// An executor that can also shrink and describe its runs.
pub(super) trait HuntExecutor: Executor {
    /// The number of runs at once.
    fn jobs(&self) -> usize;

    /// Whether a guided search has any faults to choose.
    fn can_guide(&self) -> bool;

    /// Whether a random search would leave out what the hunt is for.
    fn needs_guidance(&self) -> bool {
        false
    }

    /// The kinds of faults that varied runs have beside the scenario's.
    fn additional_faults(&self) -> Vec<Kind>;

    /// The time that a search without a limit from the user has at least.
    fn min_default_time(&self) -> Duration {
        Duration::ZERO
    }

    /// The time by which the hunt can outlast the limit of its search.
    fn overtime(&self) -> Overtime;

    /// The format of the hunt's derived cases.
    fn case_format(&self) -> CaseFormat<'_>;

    /// The totals before the first run, with a zero for everything that a hunt could reach.
    fn empty_totals(&self) -> Totals;

    /// Refuses a hunt that this machine cannot carry out.
    fn check_machine(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Starts to use the hunt's directory. Returns the runs of the search that it has on record.
    fn open(&mut self, _directory: &RunDir) -> Result<Vec<RunResult>, Failure> {
        Ok(Vec::new())
    }

    /// Runs a seed twice, if the runs are meant to be identical, and returns their difference.
    fn check_determinism(&self, seed: u64, is_overdue: &(dyn Fn() -> bool + Sync)) -> Option<Divergence>;

    /// Sets the time at which all runs must end, if they do not watch the time limit themselves.
    fn set_deadline(&self, _deadline: Option<Instant>) {}

    /// Shrinks a failing run. Returns `None` if the run is not on record and does not fail again.
    fn investigate(&self, example: &Example) -> Option<Finding>;

    /// The repro of a run without a verdict, if no run directory is kept for it.
    fn undecided_repro(&self, _origin: &Origin) -> Option<MachineRepro> {
        None
    }

    /// A handle that ends the runs in progress, if they do not watch the hunt's stop flag.
    fn interrupter(&self) -> Option<Arc<dyn Interrupt>> {
        None
    }

    /// The error with which a worker ended the search.
    fn failure(&self, message: String) -> Failure {
        Failure::Infrastructure(message)
    }
}

/// The variable by which benchmarks change the [`Tuning`].
const TUNING: &str = "DURESS_TUNING";

/// The `defaults` with the changes in the environment.
pub(super) fn tuned(defaults: Tuning) -> Result<Tuning, Failure> {
    let changes = std::env::var(TUNING).unwrap_or_default();
    defaults.with(&changes).map_err(|problem| Failure::Usage(format!("{TUNING}: {problem}")))
}

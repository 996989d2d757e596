//! Executes the runs of a hunt on a backend, and decides which of their files to keep.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_checker_api::text::without_numbers;
use duress_checker_api::{Class, Verdict};
use duress_health::antithesis::Assertions;
use duress_health::liveness::is_reported;
use duress_hunt::{FailedCheck, Purpose, Undecided};
use duress_scenario::{Faults, Scenario};

use super::blocks::BlockDirectory;
use super::features::RunFeatures;
use super::outcome::{RunOutcome, failed_checks};
use super::trials::{IsOverdue, Runner};
use super::{assumptions, liveness};
use crate::program_sim::{SimulationOptions, SimulationRecord};
use crate::real::pool::lock;
use crate::real::{Batch, BatchRun};
use crate::{Engine, Failure, RunDir, files, node_logs};

/// The number of searched runs with the same result that keep their histories and logs.
const MAX_KEPT: usize = 10;

pub(super) struct ClusterRunner<'a> {
    engine: &'a Engine,
    pub(super) batch: Batch<'a>,
    /// Present if the runs are simulated.
    blocks: Option<BlockDirectory>,
    /// The number of runs with each result.
    seen: Mutex<BTreeMap<String, usize>>,
    /// Whether any run got as far as its checkers.
    has_worked: AtomicBool,
    /// An error in the scenario that only a running cluster reveals, such as a failed self-test of the client.
    pub(super) misconfigured: Mutex<Option<Failure>>,
}

impl<'a> ClusterRunner<'a> {
    pub(super) fn new(engine: &'a Engine, batch: Batch<'a>, hunt: &RunDir) -> Self {
        ClusterRunner {
            engine,
            blocks: batch.is_simulated().then(|| BlockDirectory::open(hunt.path())).flatten(),
            batch,
            seen: Mutex::default(),
            has_worked: false.into(),
            misconfigured: Mutex::default(),
        }
    }

    /// The options of a simulated run of the search.
    pub(super) fn search_options(&self) -> SimulationOptions {
        SimulationOptions {
            coverage: self.blocks.as_ref().and_then(BlockDirectory::path),
            timeline: true,
            ..SimulationOptions::default()
        }
    }

    /// Removes the coverage from [`search_options`](Self::search_options), because it has changed a run.
    pub(super) fn end_coverage(&self) {
        self.blocks.iter().for_each(|blocks| blocks.disable(self.engine));
    }

    /// Summarizes a finished run of `scenario`, and deletes its needless files. Returns `None` if it was interrupted.
    pub(super) fn outcome(&self, scenario: &Scenario, run: BatchRun, purpose: Purpose) -> Option<RunOutcome> {
        let checked = run.outcome.as_ref().ok().filter(|_| purpose == Purpose::Search);
        let blocks = run.simulation.as_ref().and_then(|record| record.blocks.as_ref());
        let bursts = blocks.map_or(&[][..], |blocks| &blocks.bursts);
        let features =
            checked.map(|checked| RunFeatures::new(scenario, &checked.stored.events, bursts, run.directory.as_ref()));
        let assertions =
            checked.and(run.directory.as_ref()).and_then(|run| node_logs::assertions(run, scenario.limits.check_time));
        let failed = self.violations(scenario, &run);
        // A run whose only violation is a loop has a valid verdict, but its files are needed.
        let run = if failed.is_empty() { self.batch.prune(run) } else { run };
        let mut outcome = match run.outcome {
            Ok(checked) if !checked.interrupted || checked.results.verdict == Verdict::Invalid => {
                self.has_worked.store(true, Ordering::SeqCst);
                let mut outcome = RunOutcome::new(&checked.decision, &checked.stored.events);
                outcome.undecided.take_if(|_| !failed.is_empty());
                outcome.failed = failed;
                outcome
            }
            Ok(_) | Err(Failure::Interrupted(_)) => {
                run.directory.inspect(RunDir::discard);
                return None;
            }
            Err(failure @ Failure::Usage(_)) if !self.has_worked.load(Ordering::SeqCst) => {
                lock(&self.misconfigured).get_or_insert(failure);
                return None;
            }
            Err(failure) => {
                RunOutcome::infrastructure(run.directory.as_ref().and_then(logged_error).unwrap_or(failure.to_string()))
            }
        };
        outcome.features = features.unwrap_or_default();
        outcome.assertions = assertions.map(Assertions::into_marks).unwrap_or_default();
        let reached = outcome.assertions.iter().filter(|(_, is_reached)| **is_reached);
        reached.for_each(|(name, _)| outcome.features.add_assertion(name));
        outcome.simulation = run.simulation.map(|record| SimulationRecord { files: BTreeMap::new(), ..record });
        if let Some(directory) = &run.directory {
            self.prune(directory, &mut outcome, purpose);
        }
        Some(outcome)
    }

    /// The violations of a run: those of its checkers, and in a simulation that of liveness.
    fn violations(&self, scenario: &Scenario, run: &BatchRun) -> Vec<FailedCheck> {
        let Ok(checked) = &run.outcome else { return Vec::new() };
        let mut failed = failed_checks(&checked.decision);
        let may_stall = self.batch.is_simulated() && !checked.interrupted && is_reported(&checked.results);
        let Some(history) = (may_stall || !failed.is_empty()).then(|| checked.run()).flatten() else { return failed };
        let control = || {
            let mut calm = Scenario { faults: Faults::None, ..scenario.clone() };
            calm.limits.heal = None;
            self.batch.launch(&calm, RunDir::HUNT_RUNS, None, &|| false)
        };
        failed.extend(may_stall.then(|| liveness::check(run, &history, &control)).flatten());
        for check in &mut failed {
            check.summary += &assumptions::exceeded(scenario, &history, check.class == Class::Unavailable);
        }
        failed
    }

    /// Deletes the files that add nothing to earlier runs. Notes the remaining ones in `outcome`.
    fn prune(&self, directory: &RunDir, outcome: &mut RunOutcome, purpose: Purpose) {
        let result = match &outcome.undecided {
            Some(Undecided(_, reason, unmet)) if unmet.is_empty() => without_numbers(reason),
            Some(Undecided(.., unmet)) => unmet.clone(),
            None => outcome.to_string(),
        };
        let count = *lock(&self.seen).entry(result).and_modify(|count| *count += 1).or_insert(1);
        let blames_target = matches!(outcome.undecided, None | Some(Undecided(Class::Unavailable, ..)));
        outcome.has_data = count == 1 && blames_target;
        if !outcome.has_data {
            directory.discard_node_data(self.engine);
        }
        let keep = match purpose {
            Purpose::Regression | Purpose::Search => count <= MAX_KEPT,
            // Any failing candidate may become the finding's example.
            Purpose::Shrink => count == 1 || !outcome.failed.is_empty(),
            Purpose::Confirm => count == 1,
        };
        match keep {
            true => outcome.run = directory.path().file_name().map(|name| name.to_string_lossy().into_owned()),
            false => directory.discard(),
        }
    }
}

impl Runner for ClusterRunner<'_> {
    fn admit(&self, wanted: &dyn Fn() -> bool, work: &mut dyn FnMut()) {
        self.batch.admit(&|| wanted() && lock(&self.misconfigured).is_none(), work);
    }

    fn execute(&self, scenario: &Scenario, purpose: Purpose, is_overdue: IsOverdue<'_>) -> Option<RunOutcome> {
        let launch = |options| self.batch.launch(scenario, RunDir::HUNT_RUNS, options, is_overdue);
        let options = (purpose == Purpose::Search && self.batch.is_simulated()).then(|| self.search_options());
        let run = launch(options.as_ref());
        let (directory, outcome) = (run.directory.clone(), self.outcome(scenario, run, purpose)?);
        let Some(blocks) = self.blocks.as_ref().filter(|blocks| blocks.needs_confirmation(&outcome)) else {
            return Some(outcome);
        };
        let without_coverage = options.clone().map(|options| SimulationOptions { coverage: None, ..options });
        let rerun = launch(without_coverage.as_ref());
        let finished = rerun.simulation.as_ref().filter(|record| record.aborted.is_none());
        match finished.map(|record| Some(record.trace_hash.as_str()) == outcome.trace_hash()) {
            Some(true) => blocks.confirm(&outcome),
            Some(false) => {
                self.end_coverage();
                directory.inspect(RunDir::discard);
                return self.outcome(scenario, rerun, purpose);
            }
            // The hunt was interrupted, or its time is up.
            None => {}
        }
        rerun.directory.inspect(RunDir::discard);
        Some(outcome)
    }

    fn is_deterministic(&self) -> bool {
        self.batch.is_simulated()
    }
}

/// The error with which the controller ended.
fn logged_error(directory: &RunDir) -> Option<String> {
    let log = files::read(&directory.log()).ok()?;
    Some(String::from_utf8_lossy(&log).rsplit_once("the run failed: ")?.1.lines().next()?.to_owned())
}

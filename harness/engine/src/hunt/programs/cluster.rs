//! Executes the runs of a hunt on a backend, and decides which of their files to keep.
//!
//! An isolated run confirms the first simulated violation of each kind, and each aborted simulation. If the two differ,
//! later runs go without coverage, and after another difference they are all isolated.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use duress_checker_api::text::without_numbers;
use duress_checker_api::{Class, Verdict};
use duress_core::history::{Event, Host};
use duress_fault::Kind;
use duress_health::antithesis::Assertions;
use duress_health::liveness::is_reported;
use duress_hunt::aiming::{EventModel, ScriptWriter, StartupFaults};
use duress_hunt::guided::Feature;
use duress_hunt::{Anomaly, FailedCheck, Purpose, Undecided};
use duress_scenario::{Faults, Scenario};

use super::blocks::BlockDirectory;
use super::clock::ScheduleClock;
use super::events::{RunEvents, take_timeline};
use super::experience::RunCost;
use super::features::RunRecords;
use super::outcome::RunOutcome;
use super::races::{self, RaceSearch};
use super::trials::{IsOverdue, Runner};
use super::{assumptions, liveness};
use crate::check::{failed_checks, masked};
use crate::program_sim::{SimulationOptions, SimulationRecord};
use crate::real::pool::lock;
use crate::real::{Batch, BatchRun, Confirmation};
use crate::{ControllerFailure, Engine, Failure, RunDir, node_logs};

/// The number of searched runs with the same result that keep their histories and logs.
const MAX_KEPT: usize = 10;
/// The limit on the control runs and the isolated repetitions that follow one simulated run, together.
pub(super) const MAX_REPETITION: Duration = Duration::from_secs(120);

pub(super) struct ClusterRunner<'a> {
    engine: &'a Engine,
    pub(super) batch: Batch<'a>,
    /// Present in a search of simulated programs.
    blocks: Option<BlockDirectory>,
    /// Whether all simulated runs are isolated.
    is_isolated: AtomicBool,
    /// The first confirmed run of the search with each anomaly.
    confirmed: Mutex<BTreeMap<Anomaly, (Scenario, RunOutcome)>>,
    /// The number of runs with each result.
    seen: Mutex<BTreeMap<String, usize>>,
    has_worked: AtomicBool,
    /// An error in the scenario that only a running cluster reveals, such as a failed self-test of the client.
    pub(super) misconfigured: Mutex<Option<Failure>>,
    /// Whether faults are aimed at events.
    is_aiming: bool,
    /// Whether that includes rare code. Only a stall depends on the very instruction.
    aims_at_code: bool,
    /// The nodes whose first start gets faults; `None` for all. Other events of the start-up are no gap that a longer
    /// hunt could close.
    startup_nodes: Option<Vec<Host>>,
    pub(super) model: Mutex<EventModel>,
    /// Present if the hunt looks for races.
    pub(super) races: Option<Mutex<RaceSearch>>,
}

impl<'a> ClusterRunner<'a> {
    pub(super) fn new(engine: &'a Engine, batch: Batch<'a>) -> Self {
        ClusterRunner {
            engine,
            batch,
            blocks: None,
            is_isolated: false.into(),
            confirmed: Mutex::default(),
            seen: Mutex::default(),
            has_worked: false.into(),
            misconfigured: Mutex::default(),
            is_aiming: false,
            aims_at_code: false,
            startup_nodes: Some(Vec::new()),
            model: Mutex::default(),
            races: None,
        }
    }

    /// The runner that also collects coverage in a hunt's directory, and the events at which `writer` can aim.
    pub(super) fn searching(
        mut self,
        hunt: &RunDir,
        time_limit: Option<Duration>,
        writer: Option<&ScriptWriter>,
    ) -> Self {
        if self.batch.is_simulated() {
            self.blocks = BlockDirectory::open(hunt.path(), time_limit);
        }
        if let Some(writer) = writer {
            self.is_aiming = true;
            self.aims_at_code = writer.kinds().contains(&Kind::Stall);
            self.startup_nodes = match writer.startup() {
                StartupFaults::Any => None,
                StartupFaults::KillsOf(nodes) => Some(nodes.clone()),
            };
        }
        self
    }

    /// The options of a simulated run.
    pub(super) fn options(&self, purpose: Purpose) -> SimulationOptions {
        let isolated = self.is_isolated.load(Ordering::SeqCst);
        let blocks = self.blocks.as_ref().filter(|_| purpose == Purpose::Search && !isolated);
        SimulationOptions {
            coverage: blocks.and_then(BlockDirectory::path),
            max_covered_bytes: blocks.and_then(|blocks| blocks.max_bytes),
            timeline: purpose != Purpose::Confirm,
            callers: purpose == Purpose::Shrink,
            isolated,
            ..SimulationOptions::default()
        }
    }

    /// Removes the coverage from later runs, because it may have changed a run.
    pub(super) fn end_coverage(&self) {
        self.blocks.iter().for_each(|blocks| blocks.disable(self.engine));
    }

    /// Isolates all later runs, because one has differed from its confirmation.
    pub(super) fn isolate(&self) {
        self.is_isolated.store(true, Ordering::SeqCst);
    }

    /// Whether any run got as far as its checkers.
    pub(super) fn has_worked(&self) -> bool {
        self.has_worked.load(Ordering::SeqCst)
    }

    /// A confirmed run that shows an anomaly, with its scenario.
    pub(super) fn confirmed(&self, anomaly: &Anomaly) -> Option<(Scenario, RunOutcome)> {
        lock(&self.confirmed).get(anomaly).cloned()
    }

    /// Summarizes a finished run of `scenario`, and deletes its needless files. Returns `None` if it was interrupted.
    pub(super) fn outcome(&self, scenario: &Scenario, mut run: BatchRun, purpose: Purpose) -> Option<RunOutcome> {
        if let (Some(races), Some(record)) = (&self.races, &mut run.simulation) {
            lock(races).add_record(scenario, record);
        }
        // The search's time limit does not apply, or else a hunt could end as valid after it has seen a violation.
        let began = Instant::now();
        let is_overdue = &|| began.elapsed() > MAX_REPETITION;
        let mut failed = self.violations(scenario, &run, is_overdue);
        let had_coverage = has_breakpoints(&run);
        let is_searched = matches!(purpose, Purpose::Regression | Purpose::Search);
        let is_new = |check: &FailedCheck| !lock(&self.confirmed).contains_key(&check.anomaly());
        let is_suspect = if failed.is_empty() { run.is_suspect() } else { failed.iter().any(is_new) };
        if is_searched && is_suspect && run.confirmation == Confirmation::Missing {
            run = self.batch.confirm(scenario, run, is_overdue);
            if run.confirmation == Confirmation::Replaced || run.outcome.is_err() {
                failed = self.violations(scenario, &run, is_overdue);
            }
        }
        let is_replaced = run.confirmation == Confirmation::Replaced;
        let lacks_control = self.batch.is_simulated() && failed.is_empty() && is_overdue();
        let mut outcome = self.summarize(scenario, run, failed, purpose)?;
        if lacks_control {
            outcome.lacks_control = true;
            let reason = "The run had to be compared with one without faults, which was abandoned after two minutes.";
            outcome.undecided.get_or_insert(Undecided::new(Class::Inconclusive, reason));
        }
        match (is_replaced, had_coverage) {
            (true, true) => self.end_coverage(),
            (true, false) => self.isolate(),
            (false, _) => {}
        }
        for check in outcome.failed.iter().filter(|_| is_searched && !outcome.is_unconfirmed) {
            lock(&self.confirmed).entry(check.anomaly()).or_insert_with(|| (scenario.clone(), outcome.clone()));
        }
        Some(outcome)
    }

    fn summarize(
        &self,
        scenario: &Scenario,
        run: BatchRun,
        failed: Vec<FailedCheck>,
        purpose: Purpose,
    ) -> Option<RunOutcome> {
        let checked = run.outcome.as_ref().ok();
        let timeline = run.directory.as_ref().zip(checked).and_then(|(run, checked)| take_timeline(run, checked));
        let events = match (&timeline, checked) {
            (Some(timeline), Some(checked)) if !failed.is_empty() || purpose == Purpose::Regression => {
                Some(Arc::new(RunEvents::new(timeline, checked, scenario)))
            }
            _ => None,
        };
        let checked = checked.filter(|_| purpose == Purpose::Search);
        let blocks = run.simulation.as_ref().and_then(|record| record.blocks.as_ref());
        let bursts = blocks.filter(|_| self.aims_at_code).map_or(&[][..], |blocks| &blocks.bursts);
        let features = checked.map(|checked| {
            let history = checked.events();
            let timeline = timeline.as_deref();
            let directory = run.directory.as_ref();
            let records = RunRecords { scenario, history, timeline, bursts, directory };
            let (mut features, rounds) = records.read(self.startup_nodes.as_deref());
            for round in rounds.iter().filter(|_| self.is_aiming && !races::is_race_run(scenario)) {
                features.aimed.add(lock(&self.model).learn(round));
            }
            features
        });
        let cost = checked.and_then(|checked| cost(scenario, &run, checked.events()));
        let assertions =
            checked.and(run.directory.as_ref()).and_then(|run| node_logs::assertions(run, scenario.limits.check_time));
        // A run whose only violation is a loop has a valid verdict, but its files are needed.
        let run = if failed.is_empty() { self.batch.prune(run) } else { run };
        let mut outcome = match run.outcome {
            Ok(checked) if !checked.interrupted || checked.results.verdict == Verdict::Invalid => {
                self.has_worked.store(true, Ordering::SeqCst);
                let mut outcome = RunOutcome::new(&checked.decision, checked.events());
                outcome.undecided.take_if(|_| !failed.is_empty());
                outcome.failed = failed;
                outcome.is_unconfirmed = run.confirmation == Confirmation::Missing;
                let has_verified_fault = outcome.situation.as_ref().is_some_and(|reached| !reached.faults.is_empty());
                outcome.is_undisturbed = self.batch.is_varied(scenario) && !has_verified_fault;
                outcome.events = events;
                outcome
            }
            Ok(_) | Err(Failure::Interrupted(_)) => {
                run.directory.inspect(RunDir::discard);
                return None;
            }
            Err(failure @ Failure::Usage(_)) if !self.has_worked() => {
                lock(&self.misconfigured).get_or_insert(failure);
                return None;
            }
            Err(failure) => {
                let cause = run.directory.as_ref().and_then(ControllerFailure::read);
                RunOutcome::infrastructure(cause.map_or_else(|| failure.to_string(), |cause| cause.message))
            }
        };
        outcome.features = features.unwrap_or_default();
        outcome.cost = cost;
        outcome.assertions = assertions.map(Assertions::into_marks).unwrap_or_default();
        let reached = outcome.assertions.iter().filter(|(_, is_reached)| **is_reached);
        reached.for_each(|(name, _)| outcome.features.add(Feature::of_mark(name)));
        outcome.simulation = run.simulation.map(|record| SimulationRecord { files: BTreeMap::new(), ..record });
        if let Some(directory) = &run.directory {
            self.prune(directory, &mut outcome, purpose);
        }
        Some(outcome)
    }

    /// The violations of a run: those of its checkers, and in a simulation that of liveness.
    fn violations(&self, scenario: &Scenario, run: &BatchRun, is_overdue: IsOverdue<'_>) -> Vec<FailedCheck> {
        let Ok(checked) = &run.outcome else { return Vec::new() };
        let mut failed = failed_checks(&checked.decision);
        let may_stall = self.batch.is_simulated() && !checked.interrupted && is_reported(&checked.results);
        let Some(history) = (may_stall || !failed.is_empty()).then(|| checked.run()).flatten() else { return failed };
        let control = || {
            let mut calm = Scenario { faults: Faults::None, ..scenario.clone() };
            calm.limits.heal = None;
            let mut control = self.batch.launch(&calm, RunDir::HUNT_RUNS, None, is_overdue);
            // The start of a run does not show that the rest would have been calm.
            if control.outcome.as_ref().is_ok_and(|checked| checked.interrupted) {
                control.outcome = Err(Failure::Interrupted("the control run was abandoned".into()));
            }
            control
        };
        if let Some(outage) = may_stall.then(|| liveness::examine(run, &history, scenario, &control)).flatten() {
            failed = failed_checks(&masked(checked.decision.clone().with(outage), &checked.mask));
        }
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
        let races = self.races.as_ref().filter(|_| races::is_race_run(scenario));
        let profile = races.is_some_and(|races| lock(races).start_run(scenario, purpose));
        let options = self.batch.is_simulated().then(|| SimulationOptions { profile, ..self.options(purpose) });
        self.outcome(scenario, self.batch.launch(scenario, RunDir::HUNT_RUNS, options.as_ref(), is_overdue), purpose)
    }

    fn is_deterministic(&self) -> bool {
        self.batch.is_simulated()
    }
}

/// Divides the wall-clock time of a run between its start and its rounds. `None` if it had no round.
fn cost(scenario: &Scenario, run: &BatchRun, history: &[Event]) -> Option<RunCost> {
    let clock = ScheduleClock::new(history, scenario.rounds());
    if clock.begun_rounds() == 0 {
        return None;
    }
    let rounds = Duration::from_nanos(match &run.simulation {
        Some(record) => record.real_main_ns,
        None => history.last()?.time.0.saturating_sub(clock.on_history(Duration::ZERO)),
    });
    let start = run.elapsed.saturating_sub(run.confirming + rounds);
    Some(RunCost { start, rounds, scheduled: clock.scheduled_end() })
}

/// Whether a run had native code with coverage breakpoints.
pub(super) fn has_breakpoints(run: &BatchRun) -> bool {
    run.simulation.as_ref().and_then(|record| record.blocks.as_ref()).is_some_and(|blocks| blocks.known > 0)
}

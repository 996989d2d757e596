//! Executes many runs side by side, each in its own sandbox.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use duress_checker_api::Verdict;
use duress_deploy_api::Backend;
use duress_deploy_api::view::Surroundings;
use duress_hunt::{Anomaly, HuntProgress, Property};
use duress_scenario::{Faults, Scenario};

use super::admission::{Admission, default_jobs, shares_hosts};
use super::isolation::{self, Confirmation, FirstResult, Repetition};
use super::launch::{Execution, Launch, LaunchOptions};
use super::pool::{self, lock};
use super::preflight::check;
use super::prepared::PreparedDisks;
use super::watched_files::WatchedFiles;
use crate::assemble::Scope;
use crate::program_sim::{self, SimulationOptions, SimulationRecord};
use crate::{Engine, Failure, Frontend, Interrupt, Interruption, RunDir, RunResults, SIM};

/// The time between two checks of whether a run is overdue.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The files that a [`Batch`] keeps. Runs that are not valid always keep all of theirs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// Valid runs lose only the data directories of their nodes.
    Histories,
    /// Valid runs are deleted.
    Failures,
}

/// A finished run of a [`Batch`].
pub struct BatchRun {
    /// The run's directory, unless it was deleted or never created.
    pub directory: Option<RunDir>,
    /// The history and the results.
    pub outcome: Result<RunResults, Failure>,
    /// The time for deploying, running and checking.
    pub elapsed: Duration,
    /// The supervisor's record, if the run was simulated.
    pub simulation: Option<SimulationRecord>,
    pub(crate) confirmation: Confirmation,
    /// The part of `elapsed` that a repetition in isolation has taken.
    pub(crate) confirming: Duration,
}

impl BatchRun {
    pub(crate) fn is_invalid(&self) -> bool {
        isolation::is_invalid(&self.outcome)
    }

    /// Whether the run is invalid or aborted, as a corrupted simulator could make it.
    pub(crate) fn is_suspect(&self) -> bool {
        self.directory.as_ref().is_some_and(|directory| isolation::is_suspect(directory, &self.outcome))
    }

    fn new(directory: Option<RunDir>, execution: Result<Execution, Failure>, elapsed: Duration) -> BatchRun {
        let confirmation = execution.as_ref().map_or(Confirmation::Missing, |execution| execution.confirmation);
        let simulation = directory.as_ref().and_then(program_sim::record);
        let outcome = execution.and_then(Execution::into_results);
        BatchRun { directory, outcome, elapsed, simulation, confirmation, confirming: Duration::ZERO }
    }
}

/// A progress notification of [`Batch::run_all`].
pub enum BatchEvent<'a> {
    /// A run has started.
    Started {
        /// The position of its scenario.
        index: usize,
    },
    /// A run has been checked, or has failed.
    Finished {
        /// The position of its scenario.
        index: usize,
        /// The result.
        run: &'a BatchRun,
    },
}

/// The runs of a batch that are checked as [varied](Scope::Varied) ones, because a hunt has invented their faults.
#[derive(Clone)]
pub(crate) enum Varied {
    None,
    /// Those with a script. The user has written a plan.
    Scripts,
    /// Those with other faults than the user has written.
    AllBut(Box<Faults>),
    All,
}

/// Runs scenarios on one backend, several at a time.
#[derive(Clone)]
pub struct Batch<'a> {
    engine: Engine,
    backend: &'a dyn Backend,
    out: PathBuf,
    jobs: Option<usize>,
    keep: Keep,
    varied: Varied,
    /// See [`LaunchOptions::is_control`].
    is_control: bool,
    /// After this time no run starts, and active ones are interrupted. The batch shares it with its clones.
    deadline: Arc<Mutex<Option<Instant>>>,
    surroundings: Surroundings,
    admission: Arc<Admission>,
    active: Arc<ActiveRuns>,
    prepared: Arc<PreparedDisks>,
    watched: Arc<WatchedFiles>,
    /// The hunt that the runs belong to. A changed file interrupts it too.
    hunt: Option<Arc<HuntProgress>>,
}

impl<'a> Batch<'a> {
    /// A batch that stores its runs under `out`. Without `jobs`, the machine's load limits the number of clusters.
    pub fn new(engine: &Engine, backend: &'a dyn Backend, out: &Path, jobs: Option<usize>, keep: Keep) -> Batch<'a> {
        let active = Arc::new(ActiveRuns { parent: engine.clone(), stops: 0.into(), runs: Mutex::default() });
        let engine = engine.clone().with_frontend(active.clone());
        Batch {
            engine,
            backend,
            out: out.into(),
            jobs,
            keep,
            varied: Varied::None,
            is_control: false,
            deadline: Arc::default(),
            surroundings: Surroundings::default(),
            admission: Arc::new(Admission::new(jobs.is_none() && backend.name() != SIM)),
            active,
            prepared: Arc::new(PreparedDisks::new(out)),
            watched: Arc::new(WatchedFiles::new()),
            hunt: None,
        }
    }

    /// The batch whose runs take these inputs from a recorded run.
    pub fn within(self, surroundings: Surroundings) -> Batch<'a> {
        Batch { surroundings, prepared: Arc::new(PreparedDisks::new(&self.out)), ..self }
    }

    /// The batch whose runs belong to a hunt.
    pub(crate) fn of_hunt(self, hunt: Arc<HuntProgress>) -> Batch<'a> {
        Batch { hunt: Some(hunt), ..self }
    }

    /// The batch that checks these runs as varied ones.
    pub(crate) fn varying(self, varied: Varied) -> Batch<'a> {
        Batch { varied, ..self }
    }

    /// The batch whose runs only explain others.
    pub(crate) fn of_controls(self) -> Batch<'a> {
        Batch { is_control: true, ..self }
    }

    /// Sets the time after which no run starts, and at which active ones are interrupted.
    pub(crate) fn set_deadline(&self, deadline: Option<Instant>) {
        *lock(&self.deadline) = deadline;
    }

    fn is_late(&self) -> bool {
        lock(&self.deadline).is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// The batch for the runs near a repro of `anomaly`. They are varied, so they need not verify every fault or keep to the
    /// scenario's limits, unless a limit is the anomaly.
    pub(crate) fn near(self, anomaly: &Anomaly) -> Batch<'a> {
        self.varying(if Property::from_name(&anomaly.checker).is_limit() { Varied::None } else { Varied::All })
    }

    /// Whether a run of `scenario` need not verify its faults, because a hunt has invented them.
    pub(crate) fn is_varied(&self, scenario: &Scenario) -> bool {
        match &self.varied {
            Varied::None => false,
            Varied::Scripts => matches!(scenario.faults, Faults::Scripted(_)),
            Varied::AllBut(written) => **written != scenario.faults,
            Varied::All => true,
        }
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Whether the runs are simulated, so that a seed fixes the outcome.
    pub fn is_simulated(&self) -> bool {
        self.backend.name() == SIM
    }

    /// Refuses a scenario that the backend cannot run. Returns the maximum number of its runs at once.
    pub(crate) fn validate(&self, scenario: &Scenario) -> Result<usize, Failure> {
        check(&self.engine, self.backend, scenario)?;
        max_jobs(self.backend, scenario, self.jobs)
    }

    /// A handle that stops all active runs and prevents new ones.
    pub fn interrupter(&self) -> Arc<dyn Interrupt> {
        self.active.clone()
    }

    /// The directories of the active runs.
    pub fn active_directories(&self) -> Vec<PathBuf> {
        lock(&self.active.runs).keys().cloned().collect()
    }

    /// Whether the batch was interrupted.
    pub fn is_stopped(&self) -> bool {
        self.active.stops.load(Ordering::SeqCst) > 0
    }

    /// Validates all scenarios, and then runs them. The results are in the same order; `None` stands for a run that an
    /// interruption prevented.
    pub fn run_all(
        &self,
        scenarios: &[Scenario],
        notify: &(dyn Fn(BatchEvent<'_>) + Sync),
    ) -> Result<Vec<Option<BatchRun>>, Failure> {
        let mut jobs = scenarios.len();
        for scenario in scenarios {
            jobs = jobs.min(self.validate(scenario)?);
        }
        let finished = Mutex::new(BTreeMap::new());
        pool::for_each(jobs, scenarios.len(), &|index| {
            let Some(_permit) = self.admission.wait(&|| !self.is_stopped()) else { return false };
            notify(BatchEvent::Started { index });
            let scenario = &scenarios[index];
            let never = &|| false;
            let run = self.launch(scenario, &scenario.name, None, never);
            let run = self.prune(if run.is_suspect() { self.confirm(scenario, run, never) } else { run });
            notify(BatchEvent::Finished { index, run: &run });
            lock(&finished).insert(index, run);
            true
        });
        Ok((0..scenarios.len()).map(|index| lock(&finished).remove(&index)).collect())
    }

    /// Calls `work`, provided that it is still `wanted` when the machine has room for another cluster.
    pub(crate) fn admit(&self, wanted: &dyn Fn() -> bool, work: &mut dyn FnMut()) {
        if let Some(_permit) = self.admission.wait(&|| !self.is_stopped() && !self.is_late() && wanted()) {
            work();
        }
    }

    /// Simulates a scenario in `out/folder` once for each of `options`, and keeps all files.
    pub(crate) fn repeat(
        &self,
        scenario: &Scenario,
        folder: &str,
        jobs: usize,
        options: &[SimulationOptions],
        is_overdue: &(dyn Fn() -> bool + Sync),
        finished: &(dyn Fn(usize, BatchRun) + Sync),
    ) {
        pool::for_each(jobs, options.len(), &|index| {
            self.admit(&|| true, &mut || {
                finished(index, self.launch(scenario, folder, Some(&options[index]), is_overdue))
            });
            !self.is_stopped()
        });
    }

    /// Runs an [admitted](Batch::admit) scenario in `out/folder`, and keeps all files. A real run ends with its scenario,
    /// but a simulated one can take any time, so it is killed once it `is_overdue`, and then counts as interrupted.
    /// A violation must be [confirmed](Batch::confirm) before it is reported.
    pub(crate) fn launch(
        &self,
        scenario: &Scenario,
        folder: &str,
        options: Option<&SimulationOptions>,
        is_overdue: &(dyn Fn() -> bool + Sync),
    ) -> BatchRun {
        let began = Instant::now();
        if !self.is_simulated() {
            self.watched.add_likely_files(scenario);
        }
        let directory = match RunDir::create_unlinked(&self.engine, &self.out, folder) {
            Ok(directory) => directory,
            Err(failure) => return BatchRun::new(None, Err(failure), began.elapsed()),
        };
        let execution = self.supervise(scenario, &directory, is_overdue, &|launch| {
            let mut options = options.cloned().unwrap_or_default();
            options.lookups |= self.watched.wants_lookups();
            if self.is_simulated() && options != SimulationOptions::default() {
                program_sim::configure(&directory, &options)?;
            }
            launch.run()
        });
        self.require_unchanged_files(scenario, BatchRun::new(Some(directory), execution, began.elapsed()))
    }

    /// Stops the batch if a file that its runs read has changed. `run` may have seen either version, so it does not count.
    fn require_unchanged_files(&self, scenario: &Scenario, run: BatchRun) -> BatchRun {
        let Some(directory) = &run.directory else { return run };
        let is_valid = FirstResult::of(&run.outcome) == FirstResult::Valid;
        let Some(file) = self.watched.find_change(directory, scenario, &self.surroundings, is_valid) else {
            return run;
        };
        let message = format!("{} has changed since the first run, so the runs are not comparable", file.display());
        if !self.is_stopped() {
            self.engine.warn(&format!("error: {message}; start again once it stays as it is"));
            self.hunt.iter().for_each(|hunt| hunt.stop.store(true, Ordering::Relaxed));
            self.active.interrupt();
        }
        BatchRun { outcome: Err(Failure::Interrupted(message)), ..run }
    }

    /// Repeats a simulated run of `scenario` in isolation, unless that is needless. Returns the run that stands, which
    /// is still unconfirmed if the repetition was overdue.
    pub(crate) fn confirm(
        &self,
        scenario: &Scenario,
        run: BatchRun,
        is_overdue: &(dyn Fn() -> bool + Sync),
    ) -> BatchRun {
        let (began, Confirmation::Missing, Some(directory)) = (Instant::now(), run.confirmation, &run.directory) else {
            return run;
        };
        let first = FirstResult::of(&run.outcome);
        let is_abandoned = &|| is_overdue() || self.is_late();
        let repetition = self.supervise(scenario, directory, is_overdue, &|launch| launch.confirm(first, is_abandoned));
        let elapsed = run.elapsed + began.elapsed();
        let run = match repetition {
            Ok(Repetition::Kept(confirmation)) => {
                BatchRun { confirmation, elapsed, confirming: began.elapsed(), ..run }
            }
            Ok(Repetition::Replaced(execution)) => BatchRun::new(run.directory, Ok(execution), elapsed),
            Err(failure) => BatchRun::new(run.directory, Err(failure), elapsed),
        };
        self.require_unchanged_files(scenario, run)
    }

    /// Calls `work`, and interrupts the runs that it starts in `directory` at the batch's deadline. A simulation also ends once
    /// it is overdue.
    fn supervise<T>(
        &self,
        scenario: &Scenario,
        directory: &RunDir,
        is_overdue: &(dyn Fn() -> bool + Sync),
        work: &dyn Fn(&Launch<'_>) -> T,
    ) -> T {
        let path = directory.path();
        let active = &self.active;
        let is_simulated = self.is_simulated();
        let scope = if self.is_varied(scenario) { Scope::Varied } else { Scope::AsWritten };
        let options = LaunchOptions { scope, is_control: self.is_control, ..LaunchOptions::QUIET };
        let result = std::thread::scope(|scope| {
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                let mut interrupted = BTreeSet::new();
                while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    for (own, run) in lock(&active.runs).iter().filter(|(own, _)| own.starts_with(path)) {
                        let must_end = self.is_late() || (is_simulated && is_overdue());
                        // A second interruption would keep a real cluster from cleaning up.
                        if must_end && (is_simulated || interrupted.insert(own.clone())) {
                            run.interrupt();
                        }
                    }
                }
            });
            // A sandbox dies with the thread that started it, so this thread waits for it.
            let engine = &self.engine;
            let backend = self.backend;
            let prepared = &*self.prepared;
            work(&Launch { engine, backend, directory, scenario, options, prepared, surroundings: &self.surroundings })
        });
        lock(&self.active.runs).retain(|own, _| !own.starts_with(path));
        result
    }

    /// Deletes the files of a valid run that the batch does not keep.
    pub(crate) fn prune(&self, mut run: BatchRun) -> BatchRun {
        if run.outcome.as_ref().is_ok_and(|checked| checked.results.verdict == Verdict::Valid) {
            self.discard_node_data(&run);
            run.directory.take_if(|_| self.keep == Keep::Failures).inspect(RunDir::discard);
        }
        run
    }

    pub(crate) fn discard_node_data(&self, run: &BatchRun) {
        run.directory.iter().for_each(|directory| directory.discard_node_data(&self.engine));
    }
}

/// The maximum number of clusters at once. Refuses a request for several where they would collide.
pub(crate) fn max_jobs(backend: &dyn Backend, scenario: &Scenario, requested: Option<usize>) -> Result<usize, Failure> {
    match requested {
        Some(jobs) if jobs > 1 && shares_hosts(backend, scenario) => Err(Failure::Usage(format!(
            "--jobs {jobs}: clusters on the same hosts would disturb each other; use --jobs 1"
        ))),
        Some(jobs) => Ok(jobs.max(1)),
        None => Ok(default_jobs(backend, scenario)),
    }
}

/// The typical time of a run outside its main phase: start-up, recovery and checking.
const OVERHEAD: Duration = Duration::from_secs(5);

/// The approximate time that running these scenarios takes, `jobs` at a time.
pub fn estimate(scenarios: &[Scenario], jobs: usize) -> Duration {
    let mut workers = vec![Duration::ZERO; jobs.min(scenarios.len()).max(1)];
    for scenario in scenarios {
        workers[0] += scenario.duration + OVERHEAD;
        workers.sort_unstable();
    }
    workers.pop().unwrap_or_default()
}

/// The frontend of a batch's runs. It collects their handles, so that one signal handler reaches all of them.
struct ActiveRuns {
    parent: Engine,
    /// The number of interruptions. It changes only while `runs` is locked, so each run receives each exactly once.
    stops: AtomicU32,
    runs: Mutex<BTreeMap<PathBuf, Arc<dyn Interrupt>>>,
}

impl Frontend for ActiveRuns {
    fn warn(&self, message: &str) {
        self.parent.warn(message);
    }

    fn run_started(&self, directory: &Path, run: Arc<dyn Interrupt>) -> Result<(), Failure> {
        let mut runs = lock(&self.runs);
        (0..self.stops.load(Ordering::SeqCst)).for_each(|_| _ = run.interrupt());
        runs.insert(directory.into(), run);
        Ok(())
    }
}

impl Interrupt for ActiveRuns {
    fn interrupt(&self) -> Interruption {
        let runs = lock(&self.runs);
        let is_first = self.stops.fetch_add(1, Ordering::SeqCst) == 0;
        runs.values().for_each(|run| _ = run.interrupt());
        if is_first { Interruption::Stopping } else { Interruption::Killed }
    }
}

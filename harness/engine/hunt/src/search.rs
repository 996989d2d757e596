//! The one search: runs the planner's jobs on an executor's threads, and counts their results in order.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::{debug, debug_span};

use crate::WorkerError;
use crate::executor::{Control, Executor, Limits, Origin, Purpose, RunResult, Task, Worker};
use crate::guided::{CaseFormat, Recipe};
use crate::planner::{Job, Planner};
use crate::tracking::{JobResults, Searched, Tracker};
use crate::{Cursor, HuntProgress, SearchOptions, Totals, remove_known};

/// The time between checkpoints doubles from the first value to the second. A short search then saves its progress
/// too, and many long ones do not overload a file server.
const CHECKPOINT_INTERVALS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));

/// Receives the progress of a search, on any of its threads and one call at a time.
pub trait Observer: Sync {
    /// A regression has run.
    fn regression(&self, _run: &RunResult) {}

    /// Stores the totals so far, which have every finding. `corpus` has the most promising cases. Returns cases that
    /// other searches have shared since the last call.
    fn checkpoint(&self, totals: &mut Totals, corpus: &[Arc<Recipe>]) -> Vec<Arc<Recipe>>;
}

struct Search<'a> {
    executor: &'a dyn Executor,
    observer: &'a dyn Observer,
    limits: Limits<'a>,
    state: Mutex<State<'a>>,
    /// Signals that a job has finished, or that a generation has been planned.
    changed: Condvar,
}

struct State<'a> {
    planner: Planner<'a>,
    tracker: Tracker<'a>,
    /// The numbers of jobs that were started, and whose results were counted.
    started: u64,
    counted: u64,
    /// Results that wait for those of earlier jobs, by position.
    waiting: BTreeMap<u64, (Job, Result<JobResults, WorkerError>)>,
    checkpoint_due: Instant,
    checkpoint_interval: Duration,
}

/// Searches for violations. It continues from `earlier`, and first counts the `recovered` runs, which an attempt without
/// checkpoints has left.
///
/// Jobs start in order and their results are counted in order, so with an exact executor the results depend only on the
/// options, and not on the number of threads.
///
/// # Errors
/// If the cursor in `earlier` does not fit `format`.
pub fn search(
    executor: &dyn Executor,
    options: &SearchOptions,
    format: &CaseFormat<'_>,
    (mut earlier, recovered): (Totals, Vec<RunResult>),
    progress: &HuntProgress,
    observer: &dyn Observer,
) -> Result<Searched, WorkerError> {
    let capabilities = executor.capabilities();
    let began = options.began;
    let cursor: Cursor = earlier.cursor.take().unwrap_or_default();
    let mut tracker = Tracker::new(executor, options, format, progress, earlier, &cursor)?;
    recovered.into_iter().for_each(|run| tracker.recover(run));
    let mut planner = Planner::new(options, capabilities, &tracker.totals, &tracker.cursor);
    planner.corpus = cursor.corpus(format)?;
    let mut experiments = executor.experiments().to_vec();
    experiments.retain(|experiment| tracker.totals.checklist.lacks(&experiment.name));
    tracker.checklist_jobs = planner.add_experiments(&experiments);
    let is_over = tracker.has_failed();
    let limits = Limits {
        progress,
        deadline: options.time.and_then(|time| began.checked_add(time)),
        keep_going: options.keep_going,
        known: &options.known,
        is_exact: capabilities.is_exact,
        end: AtomicU64::new(if is_over { 0 } else { u64::MAX }),
    };
    let waiting = BTreeMap::new();
    let checkpoint_interval = CHECKPOINT_INTERVALS.0;
    let state = State { planner, tracker, started: 0, counted: 0, waiting, checkpoint_due: began, checkpoint_interval };
    let search = Search { executor, observer, limits, state: Mutex::new(state), changed: Condvar::new() };
    search.checkpoint(&mut search.lock());
    std::thread::scope(|scope| {
        for _ in 1..options.jobs {
            // The other threads take over the share of one that cannot be started. The stack is as large as the main
            // thread's, because the jobs run checkers.
            let _ = std::thread::Builder::new().stack_size(8 << 20).spawn_scoped(scope, || search.work());
        }
        search.work();
    });
    let State { planner, tracker, .. } = search.state.into_inner().unwrap_or_else(PoisonError::into_inner);
    Ok(tracker.finish(&planner.corpus))
}

impl<'a> Search<'a> {
    fn lock(&self) -> MutexGuard<'_, State<'a>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn work(&self) {
        /// Ends the search when a thread panics, so that the others do not wait for its job.
        struct EndOnPanic<'s, 'a>(&'s Search<'a>);
        impl Drop for EndOnPanic<'_, '_> {
            fn drop(&mut self) {
                if std::thread::panicking() {
                    self.0.limits.end.store(0, Ordering::Relaxed);
                    drop(self.0.lock());
                    self.0.changed.notify_all();
                }
            }
        }
        let _guard = EndOnPanic(self);
        let mut worker = self.executor.worker();
        while let Some((position, job)) = self.next_job() {
            let results = self.run(worker.as_mut(), position, &job);
            self.count(position, job, results);
            self.changed.notify_all();
        }
    }

    fn next_job(&self) -> Option<(u64, Job)> {
        let mut state = self.lock();
        loop {
            let is_late = self.limits.is_out_of_time() && !state.planner.has_required_job();
            if is_late || self.limits.is_needless(state.started) {
                return None;
            }
            let runs = state.tracker.cursor.runs;
            let is_idle = state.started == state.counted;
            match state.planner.next(runs, is_idle) {
                Some(job) => {
                    state.started += 1;
                    return Some((state.started - 1, job));
                }
                None if is_idle => return None,
                None => state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner),
            }
        }
    }

    fn run(&self, worker: &mut dyn Worker, position: u64, job: &Job) -> Result<JobResults, WorkerError> {
        let Job { purpose, attempt, seed, .. } = *job;
        let _span = debug_span!("job", position, seed = seed.0, ?purpose).entered();
        // A regression that the time limit left out would turn a known failure into `valid`.
        let is_required = job.is_required || (purpose == Purpose::Regression && !self.limits.is_stopped());
        let control = Control { purpose, attempt, seed, position, is_required, limits: &self.limits };
        let has_failed = |results: &[RunResult]| results.iter().any(|run| !run.failed.is_empty());
        let mut execute = |task: &Task| {
            let mut runs = worker.execute(task, &control)?;
            for run in &mut runs {
                run.known = remove_known(self.limits.known, &mut run.failed);
                debug!(verdict = ?run.verdict(), violations = run.failed.len(), "a run has ended");
                control.report_violations(&run.failed);
            }
            Ok::<_, WorkerError>(runs)
        };
        let mut results = JobResults { runs: execute(&job.task)?, ..JobResults::default() };
        let continues = !results.runs.is_empty() && !has_failed(&results.runs);
        let mut lacks_run = false;
        let mut run_also = |task: Task| {
            let run = if control.is_wanted() { execute(&task)?.pop() } else { None };
            lacks_run |= run.is_none();
            Ok::<_, WorkerError>(run)
        };
        if job.also_without_faults && continues {
            results.without_faults = run_also(Task::WithoutFaults)?;
        }
        if job.also_as_written && continues && !has_failed(results.without_faults.as_slice()) {
            results.runs.extend(run_also(Task::Run(Origin::Written(seed.0)))?);
        }
        // A job without results starts again when the search is resumed. The planner completes the required one itself.
        if lacks_run && self.limits.is_stopped() && !is_required && !has_failed(&results.runs) {
            return Ok(JobResults::default());
        }
        Ok(results)
    }

    /// Counts the results of a job, and of the later ones that have waited for it.
    fn count(&self, position: u64, job: Job, results: Result<JobResults, WorkerError>) {
        let state = &mut *self.lock();
        state.waiting.insert(position, (job, results));
        let known = state.tracker.examples.len();
        while let Some((job, results)) = state.waiting.remove(&state.counted) {
            state.counted += 1;
            if let (Purpose::Regression, Ok(JobResults { runs, .. })) = (job.purpose, &results) {
                runs.iter().for_each(|run| self.observer.regression(run));
            }
            // The jobs that happened to be running when the search ended must not affect exact results.
            let is_surplus = state.tracker.has_failed() || (state.tracker.is_over() && !job.is_required);
            if !(self.limits.is_exact && is_surplus) {
                state.tracker.count(&job, results.map_err(|error| error.to_string()), &mut state.planner);
            }
            if state.tracker.is_over() {
                self.limits.end.fetch_min(state.counted, Ordering::Relaxed);
            }
        }
        if state.tracker.examples.len() > known || Instant::now() >= state.checkpoint_due {
            self.checkpoint(state);
        }
    }

    fn checkpoint(&self, state: &mut State<'a>) {
        let (mut totals, corpus) = state.tracker.snapshot(&state.planner.corpus);
        state.planner.stored.extend(self.observer.checkpoint(&mut totals, &corpus));
        state.checkpoint_due = Instant::now() + state.checkpoint_interval;
        state.checkpoint_interval = (state.checkpoint_interval * 2).min(CHECKPOINT_INTERVALS.1);
    }
}

//! Runs a suite's entries in parallel, within limits on time and memory.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use duress_checker_api::{Conclusion, Tally, Verdict, combine};
use duress_engine::{Engine, Failure, RunDir};
use duress_scenario::Scenario;
use serde_json::json;

use crate::attempt::Folders;
use crate::entry::{EntryResult, run_with_retries, skipped};
use crate::file::{Entry, Suite};
use crate::options::{Options, Progress, Recorded};
use crate::report::{SuiteResult, write_html};
use crate::resume::{Journal, PreviousResults};

/// Runs a suite.
pub fn run(
    engine: &Engine,
    mut suite: Suite,
    options: &Options,
    progress: &(dyn Fn(Progress<'_>) + Sync),
) -> Result<SuiteResult, Failure> {
    let is_selected = |entry: &Entry| options.partition.is_none_or(|part| part.contains(&entry.name));
    let mut scenarios = Vec::new();
    let mut fingerprints = Vec::new();
    for entry in &suite.entries {
        let scenario = entry.resolve(engine)?;
        if is_selected(entry) {
            fingerprints.push(entry.fingerprint(&scenario));
            scenarios.push(scenario);
        }
    }
    suite.entries.retain(is_selected);
    let folder = format!("{}-suite", suite.name);
    let failed = |e| Failure::infrastructure(&format!("cannot create a directory in {}", options.out.display()), e);
    let previous = RunDir::latest(&options.out.join(&folder)).filter(|_| options.resume);
    let mut previous = previous.map(|previous| PreviousResults::read(previous.path())).transpose()?.unwrap_or_default();
    previous.add(&options.known);
    let (reused, outdated) = previous.reusable(&suite.entries, &scenarios, &fingerprints);
    let directory = RunDir::create_unlinked(engine, &options.out, &folder)?;
    let journal = Journal::create(directory.path()).map_err(failed)?;
    // Reused results are recorded before `latest` moves, so that no kill can lose them.
    for (done, fingerprint) in reused.iter().zip(&fingerprints) {
        done.iter().try_for_each(|done| journal.append(done, fingerprint.as_deref())).map_err(failed)?;
    }
    directory.make_latest(engine);
    let runner = SuiteRunner {
        engine,
        options,
        progress,
        suite: &suite,
        scenarios: &scenarios,
        stops: &options.stops,
        running: AtomicUsize::new(0),
        began: Instant::now(),
        reached_deadline: AtomicBool::new(false),
        journal,
        fingerprints: &fingerprints,
    };
    progress(Progress::Started {
        name: &suite.name,
        count: suite.entries.len(),
        reused: reused.iter().flatten().count(),
        outdated: &outdated,
        directory: directory.path(),
    });
    let done = runner.run_all(reused);
    let interrupted = runner.is_stopped() && !runner.reached_deadline.load(Ordering::SeqCst);
    // A shard may have no entry. The merge of all shards needs a result for each one.
    let is_idle_shard = options.partition.is_some() && done.is_empty();
    let claims = done.iter().map(EntryResult::tally).chain(is_idle_shard.then(|| Tally::of(Verdict::Valid, None)));
    let Conclusion { verdict, class, .. } = combine(claims);
    if options.html_report {
        write_html(engine, &suite, &done, verdict, &directory, &options.out);
    }
    let summary = json!({ "verdict": verdict, "class": class });
    std::fs::write(directory.path().join("suite.json"), format!("{summary}\n")).map_err(failed)?;
    Ok(SuiteResult { suite, entries: done, verdict, class, interrupted, directory })
}

/// The state shared by a suite's worker threads.
struct SuiteRunner<'a> {
    engine: &'a Engine,
    options: &'a Options,
    progress: &'a (dyn Fn(Progress<'_>) + Sync),
    suite: &'a Suite,
    /// The scenario of each entry, as it was when its fingerprint was taken.
    scenarios: &'a [Scenario],
    /// The number of requests to stop, from signals and the time limit.
    stops: &'a AtomicU32,
    /// The number of entries that are running.
    running: AtomicUsize,
    began: Instant,
    /// Whether the time limit has stopped the suite.
    reached_deadline: AtomicBool,
    journal: Journal,
    /// The fingerprint of each entry, in the suite's order.
    fingerprints: &'a [Option<String>],
}

impl SuiteRunner<'_> {
    /// Runs, in the suite's order, every entry that has no result in `reused`.
    fn run_all(&self, reused: Vec<Option<EntryResult>>) -> Vec<EntryResult> {
        reused.iter().flatten().for_each(|done| (self.progress)(Progress::Finished(done)));
        let entries = &self.suite.entries;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let jobs = self.options.jobs.map_or(cores.div_ceil(2), usize::from).min(entries.len().max(1));
        let next = AtomicUsize::new(0);
        self.report_progress(&reused);
        self.checkpoint(reused.iter().enumerate().filter_map(|(at, done)| Some((at, done.as_ref()?))));
        let done = Mutex::new(reused.clone());
        let finished = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..jobs)
                .map(|_| {
                    scope.spawn(|| {
                        loop {
                            let at = next.fetch_add(1, Ordering::SeqCst);
                            let Some(entry) = entries.get(at) else { break };
                            if reused[at].is_some() {
                                continue;
                            }
                            let result = self.run_entry(entry, &self.scenarios[at]);
                            self.record(at, &result);
                            let mut done = done.lock().unwrap_or_else(PoisonError::into_inner);
                            done[at] = Some(result);
                            self.report_progress(&done);
                        }
                    })
                })
                .collect();
            scope.spawn(|| self.enforce_time_limit(&finished));
            workers.into_iter().for_each(|worker| drop(worker.join()));
            finished.store(true, Ordering::SeqCst);
        });
        let done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
        entries
            .iter()
            .zip(done)
            .map(|(entry, done)| done.unwrap_or_else(|| skipped(entry, "Skipped: the entry did not start.")))
            .collect()
    }

    /// Emits the CI reports of the finished entries.
    fn report_progress(&self, done: &[Option<EntryResult>]) {
        if self.options.ci_reports {
            let finished =
                self.suite.entries.iter().zip(done).filter_map(|(entry, done)| Some(done.as_ref()?.ci_report(entry)));
            (self.progress)(Progress::CiReports(finished.collect()));
        }
    }

    /// Interrupts the running entries when the time limit is reached.
    fn enforce_time_limit(&self, finished: &AtomicBool) {
        while !finished.load(Ordering::SeqCst) {
            if self.is_past_deadline() && self.stops.compare_exchange(0, 1, Ordering::SeqCst, Ordering::SeqCst).is_ok()
            {
                self.reached_deadline.store(true, Ordering::SeqCst);
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn is_stopped(&self) -> bool {
        self.stops.load(Ordering::SeqCst) > 0
    }

    fn is_past_deadline(&self) -> bool {
        self.options.time.is_some_and(|time| self.began.elapsed() >= time)
    }

    /// Waits for enough free memory, as long as other entries are running that could release some.
    fn wait_for_memory(&self) {
        let others = || self.running.load(Ordering::SeqCst) > 0;
        while self.options.memory.is_some_and(|required| available_memory().is_some_and(|free| free < required))
            && others()
        {
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn run_entry(&self, entry: &Entry, scenario: &Scenario) -> EntryResult {
        self.wait_for_memory();
        if self.is_stopped() {
            let reason = if self.is_past_deadline() {
                "Skipped: the suite reached its time limit."
            } else {
                "Skipped: the suite was interrupted."
            };
            return skipped(entry, reason);
        }
        self.running.fetch_add(1, Ordering::SeqCst);
        let folders = Folders { out: self.options.out.clone(), regressions: self.options.regressions.clone() };
        let result = run_with_retries(self.engine, entry, scenario, &folders, self.suite.retries, self.stops);
        self.running.fetch_sub(1, Ordering::SeqCst);
        result
    }

    /// Records and reports the result of the entry at index `at`.
    fn record(&self, at: usize, done: &EntryResult) {
        if let Err(error) = self.journal.append(done, self.fingerprints[at].as_deref()) {
            self.engine.warn(&format!("warning: cannot save the result of {}: {error}", done.name));
        }
        self.checkpoint(std::iter::once((at, done)));
        (self.progress)(Progress::Finished(done));
    }

    /// Emits a checkpoint with the results of the entries at these indexes.
    fn checkpoint<'r>(&self, results: impl Iterator<Item = (usize, &'r EntryResult)>) {
        if self.options.partition.is_some() {
            let recorded = |(at, done): (usize, &EntryResult)| Recorded {
                result: done.clone(),
                fingerprint: self.fingerprints[at].clone(),
                ci_report: done.ci_report(&self.suite.entries[at]),
            };
            (self.progress)(Progress::Checkpoint(results.map(recorded).collect()));
        }
    }
}

/// The memory available without swapping, in bytes. See proc(5).
fn available_memory() -> Option<u64> {
    // procfs-core's parser fails if any of many unrelated fields is missing, as in some sandboxes.
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

//! Running many seeds of a scenario, on all cores.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use duress_checker_api::{Budget, Verdict};
use duress_core::history::{EventKind, Outcome};
use duress_core::seed::Seed;
use duress_scenario::Scenario;
use duress_sim::{Coverage, SimRun};
use smol_str::SmolStr;

use crate::{
    Case, Divergence, ExtraFaults, Property, RunCheck, RunnerFactory, Violation, check_run, determinism, swarm,
};

/// The options of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchOptions {
    /// The maximum number of runs.
    pub runs: Option<u64>,
    /// The wall-clock time limit.
    pub time: Option<Duration>,
    /// The number of threads.
    pub jobs: usize,
    /// Whether to continue after the first finding.
    pub keep_going: bool,
    /// The seed of the first run. Later runs use consecutive seeds.
    pub base: u64,
    /// Fault kinds to inject in addition to the scenario's.
    pub extras: ExtraFaults,
}

/// Live counters and a stop flag, shared with other threads.
#[derive(Debug, Default)]
pub struct HuntProgress {
    /// Completed runs.
    pub runs: AtomicU64,
    /// Events handled.
    pub events: AtomicU64,
    /// Virtual time that passed, in microseconds.
    pub simulated_us: AtomicU64,
    /// Runs with a finding.
    pub findings: AtomicU64,
    /// Situations covered.
    pub situations: AtomicU64,
    /// Set to end the hunt.
    pub stop: AtomicBool,
}

/// All runs that violated the same property.
#[derive(Clone, Debug)]
pub struct ViolationGroup {
    /// The number of runs.
    pub count: u64,
    /// The seed of the earliest run.
    pub seed: u64,
    /// The violation in that run.
    pub violation: Violation,
    /// The run itself. A nondeterministic target may never produce it again.
    pub run: SimRun,
}

/// The aggregated results of a search.
#[derive(Clone, Debug, Default)]
pub struct HuntSummary {
    /// Runs carried out.
    pub runs: u64,
    /// Runs with a violation.
    pub failed: u64,
    /// Runs with an unknown verdict.
    pub unknown: u64,
    /// The number of unknown verdicts, by reason.
    pub reasons: BTreeMap<String, u64>,
    /// The seed and panic message of a run in which the simulator itself failed.
    pub harness_failure: Option<(u64, String)>,
    /// Set if two simulations of the first seed had different traces.
    pub nondeterminism: Option<Divergence>,
    /// The violations, by property.
    pub findings: BTreeMap<Property, ViolationGroup>,
    /// The lowest seed with an unknown verdict.
    pub first_unknown: Option<u64>,
    /// The situations that the runs covered.
    pub coverage: Coverage,
    /// The number of times that nodes reported each fact.
    pub facts: BTreeMap<SmolStr, u64>,
    /// Operations by outcome: ok, fail, info.
    pub operations: [u64; 3],
    /// Events handled.
    pub events: u64,
    /// Virtual time that passed.
    pub simulated: Duration,
    /// Real time that passed.
    pub elapsed: Duration,
    /// Whether [`HuntProgress::stop`] ended the search.
    pub interrupted: bool,
    /// Samples of the progress over time.
    pub samples: Vec<ProgressSample>,
}

/// The progress of a hunt at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProgressSample {
    /// The time since the start of the hunt.
    pub after: Duration,
    /// Runs carried out.
    pub runs: u64,
    /// Runs with a violation.
    pub failed: u64,
    /// Situations tested.
    pub situations: usize,
}

/// The maximum number of progress samples. Beyond it, every second sample is dropped.
const MAX_SAMPLES: usize = 600;

impl HuntSummary {
    /// The number of valid runs.
    pub fn clean(&self) -> u64 {
        self.runs - self.failed - self.unknown
    }

    /// The overall verdict. Liveness violations make it invalid, as safety violations do.
    pub fn verdict(&self) -> Verdict {
        if !self.findings.is_empty() {
            Verdict::Invalid
        } else if self.clean() == 0 || self.interrupted {
            // No run was conclusive, or some requested runs did not happen.
            Verdict::Unknown
        } else {
            Verdict::Valid
        }
    }

    /// Merges the results of another hunt of the same scenario.
    pub fn merge(&mut self, mut other: HuntSummary) {
        for sample in &mut other.samples {
            sample.after += self.elapsed;
            sample.runs += self.runs;
            sample.failed += self.failed;
        }
        self.runs += other.runs;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.first_unknown = self.first_unknown.into_iter().chain(other.first_unknown).min();
        for (reason, count) in other.reasons {
            // Reasons contain run-specific numbers, so keep only a sample.
            if self.reasons.len() < MAX_REASONS || self.reasons.contains_key(&reason) {
                *self.reasons.entry(reason).or_default() += count;
            }
        }
        self.nondeterminism = self.nondeterminism.take().or(other.nondeterminism);
        self.harness_failure = self.harness_failure.take().or(other.harness_failure);
        for (property, found) in other.findings {
            match self.findings.get_mut(&property) {
                None => {
                    self.findings.insert(property, found);
                }
                Some(known) => {
                    let count = known.count + found.count;
                    if found.seed < known.seed {
                        *known = found;
                    }
                    known.count = count;
                }
            }
        }
        self.coverage.add(&other.coverage);
        for (fact, count) in other.facts {
            *self.facts.entry(fact).or_default() += count;
        }
        for (sum, more) in self.operations.iter_mut().zip(other.operations) {
            *sum += more;
        }
        self.events += other.events;
        self.simulated += other.simulated;
        self.samples.extend(other.samples);
        self.elapsed += other.elapsed;
        self.interrupted |= other.interrupted;
    }

    /// Records a progress sample.
    fn record_sample(&mut self, after: Duration) {
        let (runs, failed, situations) = (self.runs, self.failed, self.coverage.counts().len());
        self.samples.push(ProgressSample { after, runs, failed, situations });
        if self.samples.len() > MAX_SAMPLES {
            // The count is odd, so the latest sample survives.
            let mut stays = false;
            self.samples.retain(|_| {
                stays = !stays;
                stays
            });
        }
    }

    fn count(&mut self, seed: u64, run: &SimRun, checked: RunCheck) {
        self.runs += 1;
        self.events += run.stats.events;
        self.simulated += run.stats.simulated;
        self.coverage.add(&run.coverage);
        for event in &run.events {
            match &event.kind {
                EventKind::Complete(completion) => {
                    self.operations[match completion.outcome {
                        Outcome::Ok => 0,
                        Outcome::Fail => 1,
                        Outcome::Info => 2,
                    }] += 1;
                }
                EventKind::Fact(fact) => *self.facts.entry(fact.what.clone()).or_default() += 1,
                _ => {}
            }
        }
        if let Some(message) = checked.harness_failure {
            self.harness_failure.get_or_insert((seed, message));
        }
        if checked.violations.is_empty() {
            if let Some(reason) = checked.unknown {
                self.unknown += 1;
                self.first_unknown.get_or_insert(seed);
                if self.reasons.len() < MAX_REASONS || self.reasons.contains_key(&reason) {
                    *self.reasons.entry(reason).or_default() += 1;
                }
            }
            return;
        }
        self.failed += 1;
        for violation in checked.violations {
            let found = self.findings.entry(violation.property.clone());
            found.and_modify(|found| found.count += 1).or_insert_with(|| ViolationGroup {
                count: 1,
                seed,
                violation,
                run: run.clone(),
            });
        }
    }
}

/// The maximum number of distinct reasons that are kept.
const MAX_REASONS: usize = 20;
/// Threads put their results together after this many runs.
const BATCH: u64 = 32;

/// The budget for checking one run, which usually takes milliseconds.
pub const BUDGET: Budget = Budget { time: Duration::from_secs(5), memory_bytes: 256 << 20 };

/// The case of a hunt's run with this seed.
pub fn case(scenario: &Scenario, options: &SearchOptions, seed: u64) -> Case {
    swarm::draw(scenario, &options.extras, Seed(seed))
}

/// Runs the search. Seeds are started in order and every started seed is finished, so the earliest finding does not
/// depend on the number of threads.
///
/// # Errors
/// If the threads cannot be started.
pub fn hunt(
    scenario: &Scenario,
    options: &SearchOptions,
    make: &RunnerFactory<'_>,
    progress: &HuntProgress,
) -> Result<HuntSummary, rayon::ThreadPoolBuildError> {
    let started = Instant::now();
    let next = AtomicU64::new(0);
    let should_stop = || {
        progress.stop.load(Ordering::Relaxed)
            || (!options.keep_going && progress.findings.load(Ordering::Relaxed) > 0)
            || options.time.is_some_and(|time| started.elapsed() >= time)
    };
    let total = Mutex::new(HuntSummary::default());
    let gather = |part: &mut HuntSummary| {
        let mut total = total.lock().unwrap_or_else(PoisonError::into_inner);
        total.merge(std::mem::take(part));
        total.record_sample(started.elapsed());
        progress.situations.store(total.coverage.counts().len() as u64, Ordering::Relaxed);
    };
    let work = || {
        let mut simulator = make();
        let checkers = simulator.checkers(scenario);
        let mut part = HuntSummary::default();
        // Complete at least one run, even if the hunt is stopped immediately.
        let mut begun = false;
        while !begun || !should_stop() {
            begun = true;
            let number = next.fetch_add(1, Ordering::Relaxed);
            if options.runs.is_some_and(|runs| number >= runs) {
                break;
            }
            let seed = options.base.wrapping_add(number);
            let case = case(scenario, options, seed);
            let run = simulator.simulate(&case);
            let checked = check_run(&run, &checkers, &BUDGET);
            if checked.harness_failure.is_some() {
                progress.stop.store(true, Ordering::Relaxed);
            }
            if !checked.violations.is_empty() {
                progress.findings.fetch_add(1, Ordering::Relaxed);
            }
            if number == 0 && checked.harness_failure.is_none() {
                part.nondeterminism = determinism::check(simulator.as_mut(), &case, seed, &run);
            }
            part.count(seed, &run, checked);
            progress.runs.fetch_add(1, Ordering::Relaxed);
            progress.events.fetch_add(run.stats.events, Ordering::Relaxed);
            let simulated = u64::try_from(run.stats.simulated.as_micros()).unwrap_or(0);
            progress.simulated_us.fetch_add(simulated, Ordering::Relaxed);
            simulator.recycle(run);
            if part.runs >= BATCH {
                gather(&mut part);
            }
        }
        gather(&mut part);
    };
    let pool = rayon::ThreadPoolBuilder::new().num_threads(options.jobs.max(1)).build()?;
    pool.broadcast(|_| work());
    let mut summary = total.into_inner().unwrap_or_else(PoisonError::into_inner);
    summary.elapsed = started.elapsed();
    summary.interrupted = progress.stop.load(Ordering::Relaxed);
    Ok(summary)
}

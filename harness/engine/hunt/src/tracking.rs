//! Turns the results of a search's jobs into totals and findings, and keeps the point from which it can be resumed.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use duress_checker_api::{Class, Verdict};
use duress_fault::Coverage;

use crate::coverage::key;
use crate::executor::{Example, Executor, Origin, Purpose, RunResult, Task};
use crate::finding::MAX_SEEDS;
use crate::guided::{CaseFormat, Corpus, Recipe};
use crate::kept::KeptRun;
use crate::planner::{Job, Planner};
use crate::totals::{MAX_FINDINGS, WrittenRuns, add_counts};
use crate::{Cursor, FailedCheck, HuntProgress, Property, SearchOptions, Totals, remove_known};

/// The number of consecutive infrastructure failures or aborted simulations that ends a search.
const MAX_FAILURE_STREAK: u32 = 5;
/// The maximum number of cases that a search hands on to the next one.
const MAX_EXPORTED: usize = 500;
/// The maximum number of progress samples. Beyond it, every second sample is dropped.
const MAX_SAMPLES: usize = 600;

/// The results of a search.
pub struct Searched {
    /// The totals, with a record of each finding's unshrunk run.
    pub totals: Totals,
    /// The run behind each of the findings.
    pub examples: Vec<Example>,
    /// The most promising cases of a guided search.
    pub corpus: Vec<Arc<Recipe>>,
    /// The progress of this attempt over time.
    pub samples: Vec<ProgressSample>,
    /// The number of reached basic blocks at each sample. Empty if the hunt has covered no native program.
    pub block_samples: Vec<(Duration, u64)>,
    /// The case of the first run of this attempt without a verdict.
    pub first_unknown: Option<Origin>,
    /// The error with which the executor ended the search.
    pub failure: Option<String>,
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
    /// Features that a guided search has reached.
    pub features: usize,
}

/// The runs of one job.
#[derive(Default)]
pub(crate) struct JobResults {
    /// The runs of its task, and then any run as written.
    pub(crate) runs: Vec<RunResult>,
    pub(crate) without_faults: Option<RunResult>,
}

pub(crate) struct Tracker<'a> {
    executor: &'a dyn Executor,
    options: &'a SearchOptions,
    format: &'a CaseFormat<'a>,
    progress: &'a HuntProgress,
    /// Without this attempt's coverage and time.
    pub(crate) totals: Totals,
    /// Without the examples and the corpus.
    pub(crate) cursor: Cursor,
    /// Parallel to the findings in `totals`.
    pub(crate) examples: Vec<Example>,
    /// The number of the checklist's jobs that have yet to be counted.
    pub(crate) checklist_jobs: usize,
    coverage: Coverage,
    samples: Vec<ProgressSample>,
    block_samples: Vec<(Duration, u64)>,
    sample_interval: Duration,
    first_unknown: Option<Origin>,
    failure: Option<String>,
    failure_streak: u32,
}

impl<'a> Tracker<'a> {
    pub(crate) fn new(
        executor: &'a dyn Executor,
        options: &'a SearchOptions,
        format: &'a CaseFormat<'a>,
        progress: &'a HuntProgress,
        mut totals: Totals,
        cursor: &Cursor,
    ) -> Result<Tracker<'a>, String> {
        let capabilities = executor.capabilities();
        totals.guided |= options.is_guided && capabilities.has_snapshots;
        totals.processes.iter_mut().for_each(|counts| counts.gave_up = false);
        totals.known.declare(&options.known);
        // The first shard of a random search has the checklist.
        if options.preceding == 0 {
            totals.checklist.declare(executor.experiments());
        }
        if let Some(variation) = capabilities.variation {
            let variation = variation.description.into();
            let is_partial = options.preceding > 0;
            totals.as_written.get_or_insert(WrittenRuns { variation, is_partial, ..WrittenRuns::default() });
        }
        Ok(Tracker {
            executor,
            options,
            format,
            progress,
            examples: cursor.examples(&totals.findings, format)?,
            totals,
            cursor: cursor.position(),
            checklist_jobs: 0,
            coverage: Coverage::default(),
            samples: Vec::new(),
            block_samples: Vec::new(),
            sample_interval: Duration::from_millis(10),
            first_unknown: None,
            failure: None,
            failure_streak: 0,
        })
    }

    /// Whether a violation or an error has ended the search.
    pub(crate) fn has_failed(&self) -> bool {
        let found = self.totals.failed > 0 && !self.options.keep_going;
        found || self.failure.is_some() || self.failure_streak >= MAX_FAILURE_STREAK
    }

    pub(crate) fn is_over(&self) -> bool {
        let has_all_runs = self.options.runs.is_some_and(|runs| self.cursor.runs >= runs);
        self.has_failed() || (has_all_runs && self.checklist_jobs == 0)
    }

    /// Counts a run of an attempt that has left no checkpoint. Such runs come in the order of their seeds.
    pub(crate) fn recover(&mut self, mut run: RunResult) {
        run.known = remove_known(&self.options.known, &mut run.failed);
        let offset = run.origin.seed().wrapping_sub(self.options.base).min(self.cursor.next_offset + MAX_SEEDS as u64);
        (self.cursor.next_offset..=offset).for_each(|at| self.cursor.advance(at, at == offset));
        self.cursor.runs += 1;
        self.totals.guided |= run.origin.recipe().is_some();
        self.count_run(run, true);
    }

    pub(crate) fn count(&mut self, job: &Job, results: Result<JobResults, String>, planner: &mut Planner<'_>) {
        let JobResults { mut runs, without_faults } = results.unwrap_or_else(|failure| {
            self.failure.get_or_insert(failure);
            JobResults::default()
        });
        if job.purpose == Purpose::Regression {
            let seeds = self.totals.findings.iter().flat_map(|finding| &finding.seeds);
            let is_known = |run: &RunResult| job.attempt > 0 && seeds.clone().any(|seed| *seed == run.origin.seed());
            runs.retain(|run| run.verdict().0 != Verdict::Valid && !is_known(run));
            return runs.into_iter().for_each(|run| self.count_run(run, false));
        }
        if let Task::Checklist(_) = job.task {
            self.checklist_jobs -= 1;
            return runs.into_iter().for_each(|run| self.count_checklist_run(run));
        }
        if let Some(offset) = job.offset {
            self.cursor.advance(offset, !runs.is_empty());
        }
        // A run as written has a claim of its own.
        if let Some(run) = runs.pop_if(|run| matches!(run.origin, Origin::Written(_))) {
            self.totals.as_written.get_or_insert_default().count(&run);
            self.totals.count_unchecked_invariants(&run);
            self.fold_into(&mut runs, run);
        }
        if let Some((run, counts)) = without_faults.zip(self.totals.processes.as_mut()) {
            counts.without_faults += 1;
            self.fold_into(&mut runs, run);
        }
        for (index, run) in runs.into_iter().enumerate() {
            if index > 0 && self.is_over() {
                break;
            }
            self.cursor.runs += 1;
            planner.learn(&run);
            self.count_run(run, true);
        }
        self.sample(planner.corpus.features(), false);
    }

    /// Lets a seed count once although it has an `additional` run. That run replaces the others if it fails.
    fn fold_into(&mut self, runs: &mut Vec<RunResult>, mut additional: RunResult) {
        if !additional.failed.is_empty() {
            for mut replaced in std::mem::replace(runs, vec![additional]) {
                self.count_work(&mut replaced);
            }
            return;
        }
        self.count_work(&mut additional);
        if let Some(first) = runs.first_mut() {
            first.known.extend(additional.known);
        }
    }

    /// A run of the checklist is among the search's runs only if it rules out `valid`. Otherwise it has either completed
    /// its experiments, or another run repeats them.
    fn count_checklist_run(&mut self, mut run: RunResult) {
        self.totals.checklist.count(std::mem::take(&mut run.checklist));
        if !run.failed.is_empty() || run.is_aborted || run.verdict().1 == Some(Class::Unavailable) {
            return self.count_run(run, false);
        }
        self.totals.known.count_findings(&run.known);
        self.count_work(&mut run);
    }

    /// Counts the operations and the faults of a run that is not among the search's runs.
    fn count_work(&mut self, run: &mut RunResult) {
        self.totals.count_work(&mut run.measured);
        self.coverage.add(&run.measured.coverage);
    }

    fn count_run(&mut self, mut run: RunResult, is_searched: bool) {
        let (verdict, class) = run.verdict();
        let is_broken = run.is_aborted || (class == Some(Class::Infrastructure) && self.totals.processes.is_some());
        self.failure_streak = if is_broken { self.failure_streak + 1 } else { 0 };
        if let Some(counts) = &mut self.totals.processes {
            counts.gave_up |= self.failure_streak >= MAX_FAILURE_STREAK;
        }
        // A random search derives only its runs without faults.
        self.totals.guided |= is_searched && self.options.is_guided && run.origin.recipe().is_some();
        self.totals.count(&mut run, is_searched);
        self.coverage.add(&run.measured.coverage);
        if verdict == Verdict::Unknown {
            self.first_unknown.get_or_insert_with(|| run.origin.clone());
        }
        run.failed.sort_by_cached_key(|check| Property::from_name(&check.checker));
        run.failed.dedup_by_key(|check| check.anomaly());
        run.failed.iter().for_each(|check| self.add_finding(check, &run, is_searched));
        let simulated = u64::try_from(run.measured.simulated.as_micros()).unwrap_or(0);
        self.progress.runs.fetch_add(1, Ordering::Relaxed);
        self.progress.findings.fetch_add((verdict == Verdict::Invalid).into(), Ordering::Relaxed);
        self.progress.simulated_us.fetch_add(simulated, Ordering::Relaxed);
    }

    fn add_finding(&mut self, check: &FailedCheck, run: &RunResult, is_searched: bool) {
        let position = is_searched.then(|| self.cursor.runs - 1);
        let example =
            Example { anomaly: check.anomaly(), origin: run.origin.clone(), position, kept: run.kept.clone() };
        let Some(at) = self.examples.iter().position(|known| known.anomaly == example.anomaly) else {
            if self.examples.len() < MAX_FINDINGS {
                self.totals.findings.push(self.executor.describe(&example));
                self.examples.push(example);
            }
            return;
        };
        let finding = &mut self.totals.findings[at];
        finding.runs += 1;
        finding.seeds.extend((finding.seeds.len() < MAX_SEEDS).then_some(run.origin.seed()));
        // The best example is one that a seed repeats, that is short, and that has kept the most files.
        let rank = |Example { origin, kept, .. }: &Example| {
            let has_data = matches!(kept, KeptRun::Directory { has_data: true, .. });
            (origin.recipe().is_none(), has_data, matches!(origin, Origin::Seed(_)))
        };
        if rank(&example) > rank(&self.examples[at]) {
            finding.replace_repro(self.executor.describe(&example));
            if !matches!(self.examples[at].origin, Origin::Written(_)) {
                finding.first_seed = example.origin.seed();
            }
            self.examples[at] = example;
        }
    }

    fn sample(&mut self, features: usize, is_last: bool) {
        let after = self.options.began.elapsed();
        self.totals.features = self.totals.features.max(features);
        if !is_last && self.samples.last().is_some_and(|last| after < last.after + self.sample_interval) {
            return;
        }
        let Totals { runs, failed, features, .. } = &self.totals;
        let situations = self.coverage.counts().len();
        self.progress.situations.store(situations as u64, Ordering::Relaxed);
        self.progress.features.store(*features as u64, Ordering::Relaxed);
        self.samples.push(ProgressSample { after, runs: *runs, failed: *failed, situations, features: *features });
        self.block_samples.extend(self.totals.blocks().map(|(reached, _)| (after, reached)));
        if self.samples.len() > MAX_SAMPLES {
            // The count is odd, so the latest sample survives.
            self.samples = self.samples.iter().step_by(2).copied().collect();
            self.block_samples.retain(|(at, _)| self.samples.iter().any(|sample| sample.after == *at));
            self.sample_interval *= 2;
        }
    }

    /// The complete totals so far, and the most promising cases.
    pub(crate) fn snapshot(&self, corpus: &Corpus) -> (Totals, Vec<Arc<Recipe>>) {
        let mut totals = self.totals.clone();
        let rarest = corpus.rarest(MAX_EXPORTED);
        totals.elapsed += self.options.began.elapsed();
        add_counts(&mut totals.coverage, self.coverage.counts().iter().map(|(one, count)| (key(one), *count)));
        totals.cursor = Some(self.cursor.with(&self.examples, &rarest, self.format));
        (totals, rarest.into_iter().map(|(recipe, _)| recipe).collect())
    }

    pub(crate) fn finish(mut self, corpus: &Corpus) -> Searched {
        self.sample(corpus.features(), true);
        let (totals, corpus) = self.snapshot(corpus);
        let Tracker { examples, samples, block_samples, first_unknown, failure, .. } = self;
        Searched { totals, examples, corpus, samples, block_samples, first_unknown, failure }
    }
}

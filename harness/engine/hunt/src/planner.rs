//! Chooses the tasks of a search: regressions, the checklist, seeds, runs of the scenario as written, and guided variations.
//!
//! A guided search knows no protocol and no bug. Runs are abstracted to features, the corpus keeps a case for each, and
//! tasks return to the rare ones. With snapshots, tasks come in generations whose results join the corpus in order, so
//! the search depends only on its first seed and the stored cases, and not on the number of threads.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_core::seed::Seed;
use duress_scenario::KnownFinding;

use crate::checklist::Experiment;
use crate::executor::{Capabilities, Origin, Purpose, RunResult, Task, Variation};
use crate::guided::{Corpus, Recipe, Root};
use crate::recipe::random::Random;
use crate::{Cursor, Totals};

/// The number of branches in a generation. Without them, `benchmarks/ablate.py` finds
/// planted bugs at 0.8 of the rate.
const BRANCHES: usize = 28;
/// The number of new cases in a generation that get aimed faults. They keep one configuration from filling the corpus.
const BLANK_CASES: usize = 20;
/// The number of independent seeds in a generation. Some bugs lie near no rare feature, so these bound the factor by which a
/// guided search can be slower than a random one. They also give the bound on the failure rate.
const SEEDS: usize = 16;
/// A guided search with a lower limit on its runs plans fewer seeds. All others take the same course.
pub const SHORT_SEARCH_RUNS: u64 = (SEEDS * (BRANCHES + BLANK_CASES + SEEDS)) as u64;
/// The number of seeds that run before the first generation. They find the shallow bugs, and a seed repeats those.
const OPENING_SEEDS: u64 = 64;
/// During the head start, one in this many seeds also runs as written.
const HEAD_START_STRIDE: u64 = 4;
/// The number of runs before the first one without faults. A shorter search stays as quick as its runs.
const FIRST_WITHOUT_FAULTS: u64 = 3;

/// The most experiments in one job. More would save few starts, and keep other threads from sharing the checklist.
const MAX_EXPERIMENTS: usize = 16;
/// The distance between the first seeds of two such jobs. Each of their runs takes the next seed.
const EXPERIMENT_SEEDS: u64 = 100;

/// The options of a search.
#[derive(Clone, Debug)]
pub struct SearchOptions {
    /// The maximum number of runs, including those of earlier attempts.
    pub runs: Option<u64>,
    /// The wall-clock time after which no more runs start.
    pub time: Option<Duration>,
    /// The moment from which `time` and the reported duration count.
    pub began: Instant,
    /// The number of threads.
    pub jobs: usize,
    /// Whether to continue after the first finding.
    pub keep_going: bool,
    /// The first of the consecutive seeds.
    pub base: u64,
    /// The number of seeds before `base` that belong to other shards of a random search. They include the first run as
    /// written.
    pub preceding: u64,
    /// Whether later runs vary the earlier ones that reached rare states.
    pub is_guided: bool,
    /// Cases that failed in earlier hunts. They run first.
    pub regressions: Vec<Origin>,
    /// The number of runs that clear a regression, if the executor is not exact.
    pub tries: usize,
    /// Cases from corpus files.
    pub stored: Vec<Arc<Recipe>>,
    /// The violations that neither fail nor end the search.
    pub known: Vec<KnownFinding>,
}

/// A task, and its place in the search.
pub(crate) struct Job {
    pub(crate) task: Task,
    pub(crate) purpose: Purpose,
    pub(crate) attempt: usize,
    pub(crate) seed: Seed,
    /// The distance of a consecutive seed from the first.
    pub(crate) offset: Option<u64>,
    /// Whether the task's seed then runs without faults, unless it has failed already. Faults can keep a workload from
    /// the state that a bug needs.
    pub(crate) also_without_faults: bool,
    /// Whether the task's seed then runs as written, unless it has failed already.
    pub(crate) also_as_written: bool,
    /// Whether the search has no verdict without this job.
    pub(crate) is_required: bool,
}

impl Job {
    fn new(task: Task, seed: Seed) -> Job {
        Job {
            task,
            purpose: Purpose::Search,
            attempt: 0,
            seed,
            offset: None,
            also_without_faults: false,
            also_as_written: false,
            is_required: false,
        }
    }
}

pub(crate) struct Planner<'a> {
    options: &'a SearchOptions,
    capabilities: Capabilities,
    queue: VecDeque<Job>,
    /// The jobs of the checklist. They follow the first seed, and do not count against the limit on runs.
    checklist: VecDeque<Job>,
    /// Cases from corpus files that have not run yet.
    pub(crate) stored: VecDeque<Arc<Recipe>>,
    pub(crate) corpus: Corpus,
    random: Random,
    /// The offsets of seeds that an earlier attempt left out, and of the first seed that none has reached.
    skipped: VecDeque<u64>,
    next_offset: u64,
    /// The number of jobs of the search so far, including the runs of earlier attempts. Each has at least one run.
    planned: u64,
    planned_as_written: u64,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(
        options: &'a SearchOptions,
        capabilities: Capabilities,
        earlier: &Totals,
        cursor: &Cursor,
    ) -> Self {
        // A resumed search must not repeat its earlier choices.
        let seed = Seed(options.base.wrapping_add(cursor.runs << 32)).derive("search");
        let mut planner = Planner {
            options,
            capabilities,
            queue: VecDeque::new(),
            checklist: VecDeque::new(),
            stored: options.stored.iter().cloned().collect(),
            corpus: Corpus::default(),
            random: Random::new(seed),
            skipped: cursor.skipped.iter().copied().collect(),
            next_offset: cursor.next_offset,
            planned: cursor.runs,
            planned_as_written: earlier.as_written.as_ref().map_or(0, |written| written.tally.runs()),
        };
        if earlier.runs == 0 {
            for attempt in 0..if capabilities.is_exact { 1 } else { options.tries } {
                let job = |origin: &Origin| Job::new(Task::Run(origin.clone()), seed);
                let jobs = options.regressions.iter().map(job);
                planner.queue.extend(jobs.map(|job| Job { purpose: Purpose::Regression, attempt, ..job }));
            }
        }
        if cursor.runs == 0 {
            let first = planner.seed_job(0);
            planner.push(Job { is_required: true, ..first });
        } else if capabilities.variation.is_some() && planner.planned_as_written == 0 && options.preceding == 0 {
            let job = Job::new(Task::Run(Origin::Written(options.base)), seed);
            planner.queue.push_back(Job { is_required: true, ..job });
            planner.planned_as_written = 1;
        }
        planner
    }

    /// Divides these experiments evenly among jobs, and returns the number of those.
    pub(crate) fn add_experiments(&mut self, experiments: &[Experiment]) -> usize {
        let jobs = experiments.len().div_ceil(MAX_EXPERIMENTS).max(1);
        for (part, number) in experiments.chunks(experiments.len().div_ceil(jobs).max(1)).zip(0..) {
            let seed = Seed(self.options.base.wrapping_add(number * EXPERIMENT_SEEDS));
            self.checklist.push_back(Job::new(Task::Checklist(part.to_vec()), seed));
        }
        self.checklist.len()
    }

    /// Whether a job without which the search has no verdict has yet to start.
    pub(crate) fn has_required_job(&self) -> bool {
        self.queue.iter().any(|job| job.is_required)
    }

    /// The next job. `runs` is the number of runs of the search so far, and `is_idle` says that no job is in progress.
    /// Returns `None` if the search is complete, or if the next job depends on those in progress.
    pub(crate) fn next(&mut self, runs: u64, is_idle: bool) -> Option<Job> {
        // A search of one run usually repeats a failing seed, whose result should not wait for the checklist.
        if self.queue.is_empty() && (runs > 0 || self.has_room()) {
            self.queue.extend(self.checklist.pop_front());
        }
        if self.queue.is_empty() && self.has_room() {
            self.plan(runs, is_idle);
        }
        self.queue.pop_front()
    }

    fn has_room(&self) -> bool {
        self.options.runs.is_none_or(|runs| self.planned < runs)
    }

    fn push(&mut self, job: Job) {
        if self.has_room() {
            let position = job
                .offset
                .filter(|_| !self.options.is_guided)
                .map_or(self.planned, |offset| self.options.preceding + offset);
            let also_without_faults =
                self.capabilities.variation.is_some_and(|variation| omits_faults(variation, position));
            self.planned += 1;
            self.queue.push_back(Job { also_without_faults, ..job });
        }
    }

    fn plan(&mut self, runs: u64, is_idle: bool) {
        let opening = match self.capabilities.has_snapshots {
            _ if !self.options.stored.is_empty() => 0,
            true => OPENING_SEEDS.min(self.options.runs.map_or(u64::MAX, |runs| runs / 4)),
            false => 1,
        };
        if !self.options.is_guided || self.planned < opening {
            let job = self.seed_job(self.planned);
            self.push(job);
        } else if !self.capabilities.has_snapshots {
            let job = self.single_job();
            self.push(job);
        } else if is_idle {
            self.plan_generation(runs);
        }
    }

    /// The job of the next consecutive seed, after `runs` runs.
    fn seed_job(&mut self, runs: u64) -> Job {
        let offset = self.skipped.pop_front().unwrap_or_else(|| {
            self.next_offset += 1;
            self.next_offset - 1
        });
        let seed = self.options.base.wrapping_add(offset);
        let due = |runs| self.capabilities.variation.map_or(0, |variation| runs_as_written(variation, runs));
        // In a random search the choice depends only on the seed's position, so shards and resumed searches agree with
        // a whole one.
        let position = self.options.preceding + offset;
        let also_as_written = match self.options.is_guided {
            true => self.planned_as_written < due(runs),
            false => position.checked_sub(1).map_or(0, due) < due(position),
        };
        self.planned_as_written += u64::from(also_as_written);
        Job { offset: Some(offset), also_as_written, ..Job::new(Task::Run(Origin::Seed(seed)), Seed(seed)) }
    }

    /// The job of the next seed in a guided search, whose executor reports features and may use what it has learned.
    fn fresh_job(&mut self, runs: u64) -> Job {
        let job = self.seed_job(runs);
        Job { task: Task::Fresh(Root::Swarm(job.seed.0)), ..job }
    }

    /// The next job of an executor that cannot branch. Stored cases take turns with new ones.
    fn single_job(&mut self) -> Job {
        if !self.planned.is_multiple_of(2)
            && let Some(recipe) = self.stored.pop_front()
        {
            let seed = Seed(recipe.seed());
            return Job::new(Task::Repeat(recipe), seed);
        }
        self.fresh_job(self.planned)
    }

    fn plan_generation(&mut self, runs: u64) {
        let size = BRANCHES + BLANK_CASES + SEEDS;
        let mut tasks: Vec<Task> = self.stored.drain(..self.stored.len().min(size)).map(Task::Repeat).collect();
        if tasks.is_empty() {
            // A run as written takes longest, so the seeds start first. They must not use up a short search.
            for _ in 0..self.options.runs.map_or(SEEDS, |runs| (runs as usize / size).clamp(1, SEEDS)) {
                let job = self.fresh_job(runs);
                self.push(job);
            }
            tasks.extend(self.corpus.choose(BRANCHES, &mut self.random).into_iter().map(Task::Branch));
            if self.capabilities.aims_faults {
                for _ in 0..BLANK_CASES {
                    // JSON readers keep the precision of such a seed.
                    tasks.push(Task::Fresh(Root::Blank { seed: self.random.next().bits() >> 12, genes: 0 }));
                }
            }
        }
        for task in tasks {
            let seed = Seed(self.random.next().bits());
            self.push(Job::new(task, seed));
        }
    }

    /// Adds the features of a run to the corpus.
    pub(crate) fn learn(&mut self, run: &RunResult) {
        if let Some((recipe, features)) = run.features.as_ref().filter(|_| self.options.is_guided) {
            self.corpus.add(recipe, features, &mut self.random);
        }
    }
}

/// The number of runs as written that are due when a search has had `runs` runs. The first seed always has one.
fn runs_as_written(Variation { cost, head_start, varied_parts, .. }: Variation, runs: u64) -> u64 {
    let early = (runs / HEAD_START_STRIDE).min(((head_start / cost) as u64).saturating_sub(1));
    1 + early + (runs as f64 / (varied_parts * cost)) as u64
}

/// Whether the job after `runs` runs adds one without faults. Those get the same share of the work as runs as written.
fn omits_faults(Variation { cost, varied_parts, can_omit_faults, .. }: Variation, runs: u64) -> bool {
    can_omit_faults
        && runs.checked_sub(FIRST_WITHOUT_FAULTS).is_some_and(|runs| runs.is_multiple_of((varied_parts * cost) as u64))
}

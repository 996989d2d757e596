//! Turns the tasks of a search into runs of scenarios on a backend.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once, OnceLock};
use std::time::{Duration, Instant};

use duress_checker_api::{Class, Verdict};
use duress_deploy_api::{Backend, FaultFamily};
use duress_fault::Kind;
use duress_hunt::WorkerError;
use duress_hunt::checklist::{Checklist, Experiment};
use duress_hunt::guided::{CaseFormat, Recipe};
use duress_hunt::{
    Capabilities, Control, Divergence, Example, Executor, Finding, Origin, ProcessCounts, Purpose, RunResult, Task,
    Totals, Tuning, Undecided, Variation, Worker,
};
use duress_scenario::{Faults, Scenario};

use super::cluster::ClusterRunner;
use super::experience::{Experience, default_run_limit};
use super::journal::{Journal, TrialKey};
use super::outcome::RunOutcome;
use super::races::Races;
use super::regressions::ReproStore;
use super::swarm::{Swarm, recipe_of};
use super::trials::Trials;
use super::{determinism, economy, implied, races, settings};
use crate::hunt::executor::{HuntExecutor, tuned};
use crate::hunt::{HuntRequest, Notify, Overtime, Search, seeds};
use crate::real::pool::lock;
use crate::real::{self, Batch, Keep, Varied};
use crate::{Engine, Failure, Interrupt, RunDir, SIM, scenario};

const JOURNAL: &str = "runs.jsonl";

pub(in crate::hunt) struct ProgramExecutor<'a> {
    pub(super) engine: &'a Engine,
    pub(super) request: &'a HuntRequest,
    pub(super) notify: Notify<'a>,
    pub(super) backend: &'a dyn Backend,
    pub(super) swarm: Swarm,
    pub(super) checklist: Checklist,
    jobs: usize,
    pub(super) journal: Mutex<Journal>,
    /// The hunt's directory, and the runner that stores its runs there.
    opened: Option<(RunDir, ClusterRunner<'a>)>,
    /// Set if two simulations of one seed have differed.
    has_diverged: AtomicBool,
    pub(super) experience: Mutex<Experience>,
    rejection_warning: Once,
    /// The run that was abandoned while determinism was checked. It would only be abandoned again.
    abandoned: OnceLock<TrialKey>,
    /// The verdict on a single test without the simulator.
    pub(super) native_verdict: OnceLock<Verdict>,
    /// Present if the hunt has a directory of regressions.
    pub(super) repros: Option<ReproStore>,
    /// The failing runs that stand for regressions whose own runs have passed.
    pub(super) failing_neighbours: Mutex<Vec<(Origin, Scenario)>>,
}

impl<'a> ProgramExecutor<'a> {
    pub(in crate::hunt) fn new(
        engine: &'a Engine,
        backend: &str,
        scenario: &Scenario,
        request: &'a HuntRequest,
        notify: Notify<'a>,
    ) -> Result<Self, Failure> {
        let backend = real::backend(engine, backend)?;
        let also = request.options.also.as_deref();
        let mut swarm = Swarm::new(scenario, also.unwrap_or_default(), &engine.definitions())?;
        // The kinds that the hunt adds by itself are left to the search.
        let checklist = Checklist::new(&swarm.base, backend.name() == SIM);
        let can_seek_races = backend.name() == SIM && request.options.search != Some(Search::Random);
        if swarm.races == Races::Requested && !can_seek_races {
            return Err(Failure::Usage("--also preempt needs `--backend sim` and a guided search".into()));
        }
        if also.is_none() && can_seek_races {
            let is_guided = request.options.choose_search(true, false).is_ok_and(|search| search == Search::Guided);
            swarm.races = Races::default_for(scenario, is_guided);
        }
        if also.is_none() && backend.lacks(FaultFamily::Frames, &scenario.hosts).is_none() {
            swarm.imply(&implied::kinds(engine, scenario)?);
        }
        let tuning = tuned(Tuning::PROGRAMS)?;
        let mut swarm = if backend.name() == SIM { swarm.simulated(also, tuning) } else { swarm };
        if let Some(programs) = engine.target_of(scenario)?.programs()
            && programs.initializes_once(scenario.target.options())
        {
            swarm.spare_startup();
        }
        let jobs = real::max_jobs(backend, scenario, request.options.jobs)?;
        let (journal, has_diverged, experience) = Default::default();
        Ok(ProgramExecutor {
            engine,
            request,
            notify,
            backend,
            swarm,
            checklist,
            jobs,
            journal,
            opened: None,
            has_diverged,
            experience,
            rejection_warning: Once::new(),
            abandoned: OnceLock::new(),
            native_verdict: OnceLock::new(),
            repros: None,
            failing_neighbours: Mutex::default(),
        })
    }

    pub(super) fn opened(&self) -> &(RunDir, ClusterRunner<'a>) {
        self.opened.as_ref().expect("a hunt of processes has a directory")
    }

    pub(super) fn trials(&self) -> Trials<'_> {
        let engine = self.engine;
        let runner = &self.opened().1;
        Trials { engine, runner, journal: &self.journal, jobs: self.jobs, notify: self.notify }
    }

    pub(super) fn scenario(&self, origin: &Origin) -> Scenario {
        self.swarm.scenario(origin, &self.engine.definitions())
    }

    /// The runs of the search in the journal. The journal has only hashes of their scenarios, so the faults of a failing
    /// run that its seed does not determine come from its directory.
    fn recorded(&self) -> Vec<RunResult> {
        let journal = lock(&self.journal);
        let first = self.swarm.base.seed.unwrap_or_default();
        let result = |(trial, outcome): (&TrialKey, &RunOutcome)| {
            let mut origin = Origin::Seed(trial.seed);
            if TrialKey::new(Purpose::Search, &self.scenario(&origin), 0) != *trial {
                let run = outcome.run.as_ref().and_then(|name| self.opened().0.hunted_run(name));
                let stored = run.and_then(|run| scenario::stored(self.engine, &run).ok());
                let unknown = || Recipe::new(trial.seed, self.swarm.base.duration, Vec::new());
                origin = Origin::Derived(Arc::new(stored.as_ref().map_or_else(unknown, recipe_of)));
            }
            outcome.result(origin, None)
        };
        let searched = journal.outcomes.iter().filter(|(trial, _)| trial.purpose == Purpose::Search);
        let mut runs: Vec<RunResult> = searched.map(result).collect();
        runs.sort_by_key(|run| run.origin.seed().wrapping_sub(first));
        runs
    }

    /// The limit on a run for which there is no other.
    fn default_limit(&self, scenario: &Scenario) -> Option<Duration> {
        (self.swarm.is_simulated && self.request.options.time.is_none()).then(|| default_run_limit(scenario.duration))
    }

    pub(super) fn run(&self, origin: Origin, control: &Control<'_>) -> Option<RunResult> {
        let scenario = self.scenario(&origin);
        let started = Cell::new(false);
        let result = Cell::new(None);
        if let Some(error) = self.swarm.sized(origin.seed()).rejected.get() {
            let warning = "warning: some varied runs are not valid scenarios, so they run without that variation";
            self.rejection_warning.call_once(|| self.engine.warn(&format!("{warning}: {error}")));
        }
        // Runs as written, runs without faults and those of the checklist last longer than the others.
        let is_long = matches!(origin, Origin::Written(_))
            || origin.recipe().is_some_and(|recipe| recipe.is_unvaried() || scenario.faults == Faults::None);
        // A run for races costs far more than a usual one, so it must neither be compared with those nor plan their rounds.
        let seeks_races = races::is_race_run(&scenario);
        let is_varied = self.swarm.is_simulated && !is_long && !seeks_races;
        let rounds = scenario.rounds().count();
        let began = Instant::now();
        let limit = lock(&self.experience).run_limit(rounds).filter(|_| is_varied);
        if self.abandoned.get().is_some_and(|key| *key == TrialKey::new(control.purpose, &scenario, control.attempt)) {
            return Some(runaway(origin, false));
        }
        let is_runaway = || limit.or(self.default_limit(&scenario)).is_some_and(|limit| began.elapsed() > limit);
        let wanted = || {
            started.set(control.is_wanted() && !control.is_cancelled());
            started.get()
        };
        self.trials().run(
            control.purpose,
            &scenario,
            control.attempt,
            (&wanted, &|| control.is_overdue() || control.is_needless() || is_runaway()),
            &|outcome| {
                // The simulator may yet be to blame for the failure of a single test.
                if !scenario.workload.runs_single_test() {
                    control.report_violations(&outcome.failed);
                }
                let mut experience = lock(&self.experience);
                experience.add_failovers(&outcome.features.failovers);
                if experience.traffic.is_none() {
                    experience.traffic.clone_from(&outcome.features.traffic);
                }
                if let Some(cost) = outcome.cost.filter(|_| scenario.faults != Faults::None && !seeks_races) {
                    experience.add_cost(cost);
                }
                // A run from the journal took no time.
                if is_varied && started.get() {
                    experience.add_run(began.elapsed(), rounds);
                }
                drop(experience);
                if let Some(races) = &self.opened().1.races {
                    lock(races).add_time(seeks_races, began.elapsed());
                }
                let mut run = outcome.result(origin.clone(), Some(&scenario));
                // The first to see an event may have been a run that the totals leave out.
                run.measured.aimed = lock(&self.opened().1.model).coverage().clone();
                result.set(Some(run));
            },
        );
        let is_first_regression_run = control.purpose == Purpose::Regression && control.attempt == 0;
        let recheck = |run: RunResult| {
            if !is_first_regression_run || !run.failed.is_empty() {
                return run;
            }
            let run = self.recheck(run, control);
            control.report_violations(&run.failed);
            run
        };
        result.take().map(|run| self.blame_simulator(recheck(run))).or_else(|| match () {
            () if !started.get() || control.is_cancelled() => None,
            () if is_runaway() => {
                lock(&self.experience).add_abandoned(began.elapsed());
                Some(runaway(origin, limit.is_some()))
            }
            () => control.is_overdue().then(|| RunResult::overdue(origin)),
        })
    }
}

/// A run that was abandoned for its cost. Like any simulation that cannot continue, it rules out `valid`.
fn runaway(origin: Origin, was_compared: bool) -> RunResult {
    let cause = if was_compared { "far longer than the others" } else { "minutes, and no --time-limit allows that" };
    let reason = &format!(
        "The run was abandoned, because it took {cause}. Look for a storm of messages, or for a loop that computes until \
         a deadline."
    );
    RunResult {
        undecided: Some(Undecided::new(Class::Inconclusive, reason)),
        is_aborted: true,
        ..RunResult::new(origin)
    }
}

impl Worker for &ProgramExecutor<'_> {
    fn execute(&mut self, task: &Task, control: &Control<'_>) -> Result<Vec<RunResult>, WorkerError> {
        let derived = |recipe: Recipe| Origin::Derived(Arc::new(recipe));
        let run = |origin: Origin| Vec::from_iter(self.run(origin, control));
        let results = match task {
            Task::Run(origin) => run(origin.clone()),
            Task::WithoutFaults => run(derived(Recipe::new(control.seed.0, self.swarm.base.duration, Vec::new()))),
            Task::Checklist(experiments) => self.run_experiments(experiments, control),
            Task::Repeat(recipe) => run(derived(self.fitted(recipe, control))),
            Task::Fresh(_) => run(self.informed(control).map_or(Origin::Seed(control.seed.0), derived)),
            Task::Branch(_) => unreachable!("processes have no snapshots"),
        };
        lock(&self.opened().1.misconfigured).as_ref().map_or(Ok(results), |failure| Err(failure.to_string().into()))
    }
}

impl Executor for ProgramExecutor<'_> {
    fn capabilities(&self) -> Capabilities {
        let is_exact = self.backend.name() == SIM && !self.has_diverged.load(Ordering::Relaxed);
        let (description, cost) = match &self.swarm.base.faults {
            Faults::Planned(plan) if self.swarm.is_simulated => (
                match economy::is_separable(&self.swarm.base) {
                    true => "are shorter, with less load and denser faults, and most have only one workload",
                    false => "are shorter, with less load and denser faults",
                },
                economy::relative_cost(&self.swarm.base, plan, &self.swarm.tuning),
            ),
            _ if self.swarm.races == Races::Requested => ("preempt threads", 1.0),
            Faults::Scripted(_) | Faults::None if self.swarm.extra.is_none() => ("vary the target's settings", 1.0),
            _ => ("vary the faults and their timing", 1.0),
        };
        let can_omit_faults = matches!(self.swarm.base.faults, Faults::Planned(_));
        let variation = Variation { description, cost, head_start: 0.0, varied_parts: 12.0, can_omit_faults };
        let varies = self.can_guide()
            || self.swarm.extra.is_some()
            || settings::declared(&self.swarm.base.target).next().is_some();
        Capabilities { is_exact, has_snapshots: false, aims_faults: false, variation: varies.then_some(variation) }
    }

    fn experiments(&self) -> &[Experiment] {
        &self.checklist.experiments
    }

    fn worker(&self) -> Box<dyn Worker + '_> {
        Box::new(self)
    }

    fn describe(&self, example: &Example) -> Finding {
        self.finding(example, false).expect("the journal has every run of the search")
    }
}

impl HuntExecutor for ProgramExecutor<'_> {
    fn jobs(&self) -> usize {
        self.jobs
    }

    fn can_guide(&self) -> bool {
        matches!(self.swarm.base.faults, Faults::Planned(_)) || self.needs_guidance()
    }

    fn needs_guidance(&self) -> bool {
        self.swarm.races == Races::Requested
    }

    fn additional_faults(&self) -> Vec<Kind> {
        let own = self.swarm.written.fault_kinds();
        let mut kinds = self.swarm.kinds();
        let races = self.opened.as_ref().and_then(|(_, runner)| runner.races.as_ref());
        if races.is_some_and(|races| lock(races).has_started()) && !kinds.contains(&Kind::Preempt) {
            kinds.push(Kind::Preempt);
        }
        kinds.retain(|kind| !own.contains(kind));
        kinds
    }

    fn min_default_time(&self) -> Duration {
        self.checklist_allowance()
    }

    fn overtime(&self) -> Overtime {
        self.max_overtime()
    }

    fn case_format(&self) -> CaseFormat<'_> {
        let mut kinds = self.swarm.kinds();
        // A regression may come from a hunt with another search.
        kinds.extend(self.swarm.is_simulated.then_some(Kind::Preempt));
        CaseFormat::new(self.swarm.largest(), None).implying(kinds)
    }

    fn empty_totals(&self) -> Totals {
        let faults = self.swarm.kinds().into_iter().map(|kind| (kind.name().into(), 0)).collect();
        Totals {
            marks: self.swarm.base.log_patterns.marks.iter().map(|(name, _)| (name.into(), 0)).collect(),
            scope: crate::assemble::project_tests(&self.swarm.base)
                .map(|tests| format!("{} {}", tests.claim(), tests.caveats().join(" "))),
            processes: Some(ProcessCounts { backend: self.backend.name().into(), faults, ..ProcessCounts::default() }),
            ..Totals::default()
        }
    }

    fn check_machine(&self) -> Result<(), Failure> {
        if self.request.options.out.is_none() {
            return Err(Failure::Usage("a hunt of processes needs a directory for its runs; set `out`".into()));
        }
        let added =
            self.swarm.extra.clone().map(|plan| Scenario { faults: Faults::Planned(plan), ..self.swarm.base.clone() });
        [&self.swarm.base].into_iter().chain(&added).try_for_each(|one| real::check(self.engine, self.backend, one))
    }

    fn open(&mut self, directory: &RunDir) -> Result<Vec<RunResult>, Failure> {
        let path = directory.path().join(JOURNAL);
        let failed = |e| Failure::infrastructure(&format!("cannot open {}", path.display()), e);
        self.journal = Mutex::new(Journal::open(&path).map_err(failed)?);
        let batch = Batch::new(self.engine, self.backend, directory.path(), self.request.options.jobs, Keep::Failures);
        let invents_faults = self.swarm.has_implied_faults
            || self.swarm.races != Races::Never
            || (self.swarm.is_simulated && self.can_guide() && !self.swarm.has_requested_faults);
        let batch = batch.of_hunt(self.request.progress.clone()).varying(match &self.swarm.written.faults {
            written if invents_faults => Varied::AllBut(Box::new(written.clone())),
            _ if self.checklist.experiments.is_empty() => Varied::None,
            _ => Varied::Scripts,
        });
        let time_limit = self.request.time_limit();
        let writer = self.swarm.writer.as_ref();
        let mut runner = ClusterRunner::new(self.engine, batch).searching(directory, time_limit, writer);
        runner.races = (self.swarm.races != Races::Never).then(Mutex::default);
        self.opened = Some((directory.clone(), runner));
        if let Some(folder) = &self.request.options.regressions {
            self.repros = Some(ReproStore::open(folder, &seeds::name(&self.swarm.written, self.request))?);
        }
        Ok(self.recorded().into_iter().map(|run| self.blame_simulator(run)).collect())
    }

    fn check_determinism(&self, seed: u64, is_overdue: &(dyn Fn() -> bool + Sync)) -> Option<Divergence> {
        let scenario = Some(self.scenario(&Origin::Seed(seed))).filter(|_| self.backend.name() == SIM)?;
        let is_runaway = |began: Instant| {
            let exceeded = self.default_limit(&scenario).filter(|limit| began.elapsed() > *limit);
            exceeded.inspect(|_| _ = self.abandoned.set(TrialKey::new(Purpose::Search, &scenario, 0))).is_some()
        };
        let max_elapsed = determinism::max_first_run(self.request.time_limit());
        let runner = &self.opened().1;
        let trials = self.trials();
        let divergence = determinism::check(runner, &trials, (&scenario, max_elapsed), is_overdue, &is_runaway)?;
        self.engine.warn(&format!("warning: {divergence}"));
        self.has_diverged.store(true, Ordering::Relaxed);
        let (event, lines) = divergence.first.unzip();
        let (first, second) = lines.map(|[first, second]| (first, second)).unzip();
        Some(Divergence { seed, event, first, second })
    }

    fn set_deadline(&self, deadline: Option<Instant>) {
        self.opened().1.batch.set_deadline(deadline);
    }

    fn investigate(&self, example: &Example) -> Option<Finding> {
        self.set_deadline(Instant::now().checked_add(self.max_overtime().finding));
        self.finding(example, true)
    }

    fn interrupter(&self) -> Option<Arc<dyn Interrupt>> {
        Some(self.opened().1.batch.interrupter())
    }

    fn failure(&self, message: String) -> Failure {
        lock(&self.opened().1.misconfigured).take().unwrap_or(Failure::Infrastructure(message))
    }
}

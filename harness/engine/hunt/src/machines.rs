//! Runs the tasks of a search in the simulator of state machines.

use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, PoisonError};

use duress_checker_api::{Budget, Class, Examiner};
use duress_core::history::{EventKind, Outcome, marks};
use duress_core::seed::Seed;
use duress_machine_sim::SimRun;
use duress_scenario::{Faults, Scenario};

use crate::Violation;
use crate::WorkerError;
use crate::executor::{Capabilities, Control, Measurements, Origin, RunResult, Task, Variation, Worker};
use crate::guided::{Explored, Repertoire, Root, SearchSpace};
use crate::kept::KeptRun;
use crate::recipe::random::Random;
use crate::{
    Case, CaseRunner, Divergence, ExtraFaults, RunCheck, Tuning, Undecided, budget_of, check_run, determinism, swarm,
};

/// The mean length and the mean number of operations of a varied run.
const VARIED_SECONDS: f64 = 2.5;
const VARIED_OPERATIONS: f64 = 180.0;
/// The typical number of operations per second of one client without a rate limit.
const UNLIMITED_RATE: f64 = 130.0;
/// See [`Variation::head_start`]. This is about a third of a second.
const HEAD_START: f64 = 400.0;
/// See [`Variation::varied_parts`].
const VARIED_PARTS: f64 = 24.0;
/// A run as written looks at the clock after this many events.
const CLOCK_STRIDE: u64 = 1 << 12;

/// A run of state machines with its violations, as a [`KeptRun`] holds it.
pub struct FailingRun {
    pub case: Case,
    pub run: SimRun,
    pub violations: Vec<Violation>,
}

/// The cases of a hunt of state machines.
pub struct Machines {
    /// The scenario, with the first seed.
    pub scenario: Scenario,
    /// The additional kinds of faults.
    pub extras: ExtraFaults,
    /// The numbers of a guided search.
    pub tuning: Tuning,
    repertoire: Repertoire,
    /// The first run of a nondeterministic target, with its seed. The search checks it in place of a new one, because
    /// its violation may never occur again.
    diverged: Mutex<Option<(u64, SimRun)>>,
}

struct MachineWorker<'a> {
    machines: &'a Machines,
    runner: Box<dyn CaseRunner>,
    varied: Examiner,
}

impl Machines {
    /// The cases of `scenario`, with additional kinds of faults.
    pub fn new(scenario: Scenario, extras: ExtraFaults) -> Machines {
        Machines {
            repertoire: Repertoire::new(&scenario, &extras),
            scenario,
            extras,
            tuning: Tuning::MACHINES,
            diverged: Mutex::default(),
        }
    }

    fn space(&self) -> SearchSpace<'_> {
        SearchSpace {
            scenario: &self.scenario,
            extras: &self.extras,
            repertoire: &self.repertoire,
            tuning: &self.tuning,
        }
    }

    /// The simulator's capabilities for this scenario.
    pub fn capabilities(&self) -> Capabilities {
        let scenario = &self.scenario;
        let workload = &self.scenario.workload;
        let unlimited = if workload.has_own_pace() { 0.0 } else { UNLIMITED_RATE * f64::from(workload.concurrency()) };
        let operations =
            workload.rate().map_or(unlimited, |rate| rate.min(unlimited)) * scenario.duration.as_secs_f64();
        let operations = workload.ops().map_or(operations, |limit| operations.min(limit as f64));
        let variation = Variation {
            description: "vary the faults, the network and the options, are mostly shorter and lighter, and do not \
                          check steps or limits",
            cost: (scenario.duration.as_secs_f64() / VARIED_SECONDS).max(operations / VARIED_OPERATIONS).max(1.0),
            head_start: HEAD_START,
            varied_parts: VARIED_PARTS,
            can_omit_faults: false,
        };
        let aims_faults = self.repertoire.disrupts() && matches!(scenario.faults, Faults::Planned(_));
        Capabilities { is_exact: true, has_snapshots: true, aims_faults, variation: Some(variation) }
    }

    /// The complete input of a run.
    pub fn case(&self, origin: &Origin) -> Case {
        let Machines { scenario, extras, .. } = self;
        match origin {
            Origin::Seed(seed) => swarm::draw(scenario, extras, Seed(*seed)),
            Origin::Written(seed) => Case::as_run(&Scenario { seed: Some(*seed), ..scenario.clone() }),
            Origin::Derived(recipe) => self.space().case(recipe),
        }
    }

    /// Simulates the case of a seed twice, and returns the first difference.
    pub fn check_determinism(&self, runner: &mut dyn CaseRunner, seed: u64) -> Option<Divergence> {
        let case = self.case(&Origin::Seed(seed));
        let run = runner.simulate(&case);
        let divergence = determinism::check(runner, &case, seed, &run)?;
        *self.diverged.lock().unwrap_or_else(PoisonError::into_inner) = Some((seed, run));
        Some(divergence)
    }

    fn budget(&self, control: &Control<'_>) -> Budget {
        let allowed = budget_of(&self.scenario);
        Budget { time: control.check_time(allowed.time), ..allowed }
    }

    fn take_diverged(&self, origin: &Origin) -> Option<SimRun> {
        let mut diverged = self.diverged.lock().unwrap_or_else(PoisonError::into_inner);
        diverged.take_if(|(seed, _)| *origin == Origin::Seed(*seed)).map(|(_, run)| run)
    }

    /// The state of one thread.
    pub fn worker(&self, runner: Box<dyn CaseRunner>) -> Box<dyn Worker + '_> {
        Box::new(MachineWorker { machines: self, varied: runner.checkers(&self.scenario), runner })
    }

    fn result(&self, origin: Origin, run: &SimRun, checked: RunCheck) -> Result<RunResult, String> {
        if let Some(message) = checked.harness_failure {
            let seed = origin.seed();
            return Err(format!(
                "the simulator failed in the run with seed {seed}, which is a bug in Duress: {message}"
            ));
        }
        let kept = match checked.failed.is_empty() {
            true => KeptRun::Nothing,
            false => KeptRun::InMemory(Arc::new(FailingRun {
                case: self.case(&origin),
                run: run.clone(),
                violations: checked.violations,
            })),
        };
        let undecided =
            checked.unknown.map(|Undecided(_, reason, unmet)| Undecided(Class::Inconclusive, reason, unmet));
        let failed = checked.failed;
        let has_unmet = checked.has_unmet;
        Ok(RunResult { failed, has_unmet, undecided, measured: measure(run), kept, ..RunResult::new(origin) })
    }
}

impl Worker for MachineWorker<'_> {
    fn execute(&mut self, task: &Task, control: &Control<'_>) -> Result<Vec<RunResult>, WorkerError> {
        match task {
            Task::Run(origin @ Origin::Written(_)) => Ok(self.run_as_written(origin, control)?),
            Task::Run(origin) => {
                let diverged = self.machines.take_diverged(origin);
                let run = diverged.unwrap_or_else(|| self.runner.simulate(&self.machines.case(origin)));
                let checked = check_run(&run, &self.varied, &self.machines.budget(control));
                let result = self.machines.result(origin.clone(), &run, checked);
                self.runner.recycle(run);
                Ok(vec![result?])
            }
            _ => Ok(self.explore(task, control)?),
        }
    }
}

impl MachineWorker<'_> {
    /// Only these runs can be long enough to need watching.
    fn run_as_written(&mut self, origin: &Origin, control: &Control<'_>) -> Result<Vec<RunResult>, String> {
        let case = self.machines.case(origin);
        let mut ended = None;
        self.runner.steer(&case, &mut |execution| {
            ended = execution.resume(&mut |run| {
                let ends = run.events() % CLOCK_STRIDE == 0 && (control.is_overdue() || control.is_cancelled());
                if ends { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
        });
        let Some(run) = ended else {
            return Ok(Vec::from_iter((!control.is_cancelled()).then(|| RunResult::overdue(origin.clone()))));
        };
        let budget = self.machines.budget(control);
        let checked = check_run(&run, &self.runner.checkers_as_written(&case.scenario), &budget);
        Ok(vec![self.machines.result(origin.clone(), &run, checked)?])
    }

    fn explore(&mut self, task: &Task, control: &Control<'_>) -> Result<Vec<RunResult>, String> {
        let MachineWorker { machines, runner, varied } = self;
        let mut results = Vec::new();
        let mut suspect = None;
        let space = machines.space();
        let mut random = Random::new(control.seed);
        let start = match task {
            Task::Run(_) | Task::WithoutFaults | Task::Checklist(_) => return Ok(Vec::new()),
            Task::Repeat(recipe) => space.repeat(recipe),
            Task::Fresh(root) => space.fresh(*root),
            Task::Branch(checkpoint) => space.branch(checkpoint, &mut random),
        };
        space.run(&start, &mut random, runner.as_mut(), &mut |Explored { recipe, features, run, shared }| {
            let recipe = Arc::new(recipe);
            let checked = check_run(run, varied, &machines.budget(control));
            let origin = match task {
                Task::Fresh(Root::Swarm(seed)) => Origin::Seed(*seed),
                _ => Origin::Derived(recipe.clone()),
            };
            if !checked.failed.is_empty() || checked.harness_failure.is_some() {
                suspect = Some((origin, run.clone(), checked));
                return ControlFlow::Break(());
            }
            results.extend(machines.result(origin, run, checked).map(|mut result| {
                result.measured.events -= shared.0;
                result.measured.simulated -= shared.1;
                // The runs around one without a verdict would mostly have none either.
                RunResult { features: result.undecided.is_none().then_some((recipe, features)), ..result }
            }));
            if control.is_wanted() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        // A violation has no features, because exploring around it would only find it again.
        if let Some((origin, steered, checked)) = suspect {
            // The finding is the run of the recorded schedule. If that differs and passes, the steered run still counts.
            let run = runner.simulate(&machines.case(&origin));
            let again = check_run(&run, varied, &machines.budget(control));
            let (run, checked) = if again.failed.is_empty() { (&steered, checked) } else { (&run, again) };
            results.push(machines.result(origin, run, checked)?);
        }
        Ok(results)
    }
}

fn measure(run: &SimRun) -> Measurements {
    let events = run.stats.events;
    let simulated = run.stats.simulated;
    let mut measured = Measurements { events, simulated, coverage: run.coverage.clone(), ..Measurements::default() };
    for event in &run.events {
        match &event.kind {
            EventKind::Complete(completion) => {
                measured.operations[match completion.outcome {
                    Outcome::Ok => 0,
                    Outcome::Fail => 1,
                    Outcome::Info => 2,
                }] += 1;
            }
            EventKind::Fact(fact) if !duress_checker_api::text::is_event(fact) => {}
            EventKind::Fact(fact) => match marks::parse(&fact.what, &fact.value) {
                Some((mark, reached)) => *measured.marks.entry(mark.into()).or_default() += u64::from(reached),
                None => *measured.facts.entry(fact.what.clone()).or_default() += 1,
            },
            _ => {}
        }
    }
    measured
}

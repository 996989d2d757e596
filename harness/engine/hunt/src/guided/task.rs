//! One unit of a guided search: reaching a starting point, and running several futures from it.

use std::ops::ControlFlow;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Kind, TimedFault};
use duress_machine_sim::SimRun;
use duress_scenario::{Faults, Scenario};

use super::Repertoire;
use super::corpus::{Checkpoint, Moment};
use super::explorer::{Explorer, FIRST_NUMBER, INTERCEPT_WINDOW};
use super::faults::FaultSource;
use super::features::Feature;
use super::sideline::Sideline;
use super::tracker::Tracker;
use super::watcher::Watcher;
use crate::recipe::Recipe;
use crate::recipe::random::Random;
use crate::recipe::root::{MAX_TIMEOUTS, MIN_TIME, Root};
use crate::{Case, CaseRunner, ExtraFaults, swarm};

/// The number of futures from the start of a new case, and from a checkpoint.
const FRESH_FUTURES: usize = 2;
const BRANCH_FUTURES: usize = 4;

/// A finished run with the features that it reached after its starting point.
pub(crate) struct Explored<'a> {
    pub(crate) recipe: Recipe,
    pub(crate) features: Vec<(Feature, Moment)>,
    pub(crate) run: &'a SimRun,
    /// The events and the virtual time that the run shares with an earlier one.
    pub(crate) shared: (u64, Duration),
}

/// Receives each run of a task. `Break` ends the task.
type Finished<'a> = &'a mut dyn FnMut(Explored<'_>) -> ControlFlow<()>;

/// The inputs that all tasks share.
pub(crate) struct SearchSpace<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) extras: &'a ExtraFaults,
    pub(crate) repertoire: &'a Repertoire,
}

/// A case, and the futures to explore in it.
pub(crate) struct Start {
    root: Root,
    case: Case,
    /// The time of the main phase at which the futures begin.
    from: Duration,
    futures: usize,
    /// Whether most futures begin with a fault at the leader.
    opens_at_leader: bool,
}

impl Start {
    fn new(root: Root, case: Case, from: Duration, futures: usize) -> Start {
        Start { root, case, from, futures, opens_at_leader: false }
    }

    fn unchanged(root: Root, case: Case) -> Start {
        Start::new(root, case, Duration::MAX, 0)
    }

    fn recipe(&self, mut schedule: Vec<TimedFault>) -> Recipe {
        schedule.sort_by_key(|timed| (timed.at, timed.number));
        Recipe { root: self.root, time: self.case.scenario.time, schedule }
    }
}

impl SearchSpace<'_> {
    pub(crate) fn case(&self, recipe: &Recipe) -> Case {
        let mut case = recipe.root.case(self.scenario, self.extras);
        (case.scenario.time, case.schedule) = (recipe.time, recipe.schedule.clone());
        case
    }

    /// Runs a case unchanged.
    pub(crate) fn repeat(&self, recipe: &Recipe) -> Start {
        Start::unchanged(recipe.root, self.case(recipe))
    }

    /// Starts from a new case. Only a blank one receives faults.
    pub(crate) fn fresh(&self, root: Root) -> Start {
        let mut case = root.case(self.scenario, self.extras);
        match root {
            Root::Swarm(_) => Start::unchanged(root, case),
            _ => match Sideline::draw(&case, self.scenario, self.repertoire) {
                Some(Sideline { fault, settles }) => {
                    case.schedule.push(fault);
                    case.scenario.time += settles;
                    Start { root, case, from: settles, futures: BRANCH_FUTURES, opens_at_leader: true }
                }
                None => {
                    // Any fault can stop a target without a quorum, and a run in which nothing succeeds has no verdict.
                    let target = &case.scenario.target;
                    let is_fragile = target.quorum().is_none() && !target.has_leader();
                    let lead_in = if is_fragile { target.facts().notice * 2 } else { Duration::ZERO };
                    let from = lead_in.min(case.scenario.time / 3);
                    Start::new(root, case, from, FRESH_FUTURES)
                }
            },
        }
    }

    pub(crate) fn run(
        &self,
        starts: &[Start],
        mut random: Random,
        runner: &mut dyn CaseRunner,
        finished: Finished<'_>,
    ) {
        let _ = starts.iter().try_for_each(|start| self.explore(start, &mut random, runner, finished));
    }

    fn explore(
        &self,
        start: &Start,
        random: &mut Random,
        runner: &mut dyn CaseRunner,
        finished: Finished<'_>,
    ) -> ControlFlow<()> {
        let (case, target) = (&start.case, &start.case.scenario.target);
        let source = FaultSource {
            repertoire: self.repertoire,
            nodes: case.scenario.node_names(),
            clients: case.scenario.client_names(),
            timeout: target.facts().notice,
            longest_run: self.scenario.time,
            max_rate_error: swarm::max_rate_error(target, self.extras.requested) as i32,
        };
        let (mut last, mut flow) = (None, ControlFlow::Continue(()));
        runner.steer(case, &mut |execution| {
            let mut prefix = Watcher::new(Tracker::new(source.nodes.len(), source.timeout));
            let pause = match prefix.run_until(execution, start.from) {
                ControlFlow::Continue(pause) => pause,
                ControlFlow::Break(run) => {
                    let (recipe, run) = (start.recipe(case.schedule.clone()), &*last.insert(run));
                    flow = finished(Explored { recipe, features: prefix.features, run, shared: Default::default() });
                    return;
                }
            };
            execution.save();
            let span = pause.moment.at..case.scenario.time.saturating_sub(source.timeout / 2);
            for future in 0..start.futures {
                if let Some(run) = last.take() {
                    execution.rewind(run);
                }
                let mut explorer = Explorer::new(&source, case, span.clone(), random.fork());
                if start.opens_at_leader {
                    explorer.open_at_leader();
                }
                let mut watcher = Watcher::new(prefix.tracker.clone());
                let run = watcher.explore(execution, &mut explorer, random.chance(0.7).then_some(&pause.step));
                let shared = if future == 0 { Default::default() } else { (pause.moment.events, pause.simulated) };
                let (recipe, run) = (start.recipe(explorer.schedule), &*last.insert(run));
                flow = finished(Explored { recipe, features: watcher.features, run, shared });
                if flow.is_break() {
                    break;
                }
            }
        });
        last.into_iter().for_each(|run| runner.recycle(run));
        flow
    }

    /// Cuts a case off near a checkpoint, and gives it time for a new ending.
    pub(crate) fn branch(&self, Checkpoint { recipe, moment }: &Checkpoint, random: &mut Random) -> Start {
        let (root, mut case) = (recipe.root, self.case(recipe));
        let timeout = case.scenario.target.facts().notice;
        // Starting earlier lets a fault catch the causes of the step that reached the feature.
        let earlier = if random.chance(0.6) { random.scaled(timeout, 0.02, 3.0) } else { Duration::ZERO };
        let from = moment.at.saturating_sub(earlier);
        // The faults that intercepted the step at `from` belong to its old future.
        let is_past = |timed: &TimedFault| timed.at + INTERCEPT_WINDOW < from;
        let Faults::Planned(_) = self.scenario.faults else {
            // A script keeps its faults and its length.
            case.schedule.retain(|timed| timed.number < FIRST_NUMBER || is_past(timed));
            return Start::new(root, case, from, BRANCH_FUTURES);
        };
        case.schedule.retain(is_past);
        for timed in case.schedule.iter_mut().filter(|timed| timed.number >= swarm::EXTRA_NUMBERS) {
            // An additional drift must last for the new ending too.
            timed.lasts = if timed.fault.kind() == Kind::ClockRate { self.scenario.time } else { timed.lasts };
        }
        let longest = self.scenario.time.min((timeout * MAX_TIMEOUTS).max(recipe.time));
        let time = Duration::from_millis(from.as_millis() as u64) + random.scaled(timeout, 2.0, 7.0);
        let last_step = case.scenario.steps.iter().map(|step| step.at + Duration::from_millis(1)).max();
        case.scenario.time =
            time.max(MIN_TIME).max(swarm::min_time(self.scenario)).max(last_step.unwrap_or_default()).min(longest);
        if self.repertoire.kinds.is_empty() {
            self.splice(&mut case, from, random);
            return Start::unchanged(root, case);
        }
        Start::new(root, case, from, BRANCH_FUTURES)
    }

    /// Appends the planned faults of another seed, once the case's own have ended. This keeps every limit of the plan.
    fn splice(&self, case: &mut Case, from: Duration, random: &mut Random) {
        let donor = swarm::draw(self.scenario, &ExtraFaults::default(), Seed(random.next().bits())).schedule;
        let planned = case.schedule.iter().filter(|timed| timed.number < swarm::EXTRA_NUMBERS);
        let number = planned.clone().map(|timed| timed.number + 1).max().unwrap_or_default();
        // The gap lets a killed node restart first.
        let gap = case.scenario.target.facts().notice / 4;
        let start = planned.map(|timed| timed.end() + gap).fold(from, Duration::max) + Duration::from_micros(1);
        let first = donor.iter().map(|timed| timed.at).min().unwrap_or_default();
        let shift =
            |timed: TimedFault| TimedFault { number: timed.number + number, at: timed.at - first + start, ..timed };
        let fits = |timed: &TimedFault| timed.at < case.scenario.time && timed.number < swarm::EXTRA_NUMBERS;
        let added: Vec<TimedFault> = donor.into_iter().map(shift).filter(fits).collect();
        case.schedule.extend(added);
        case.schedule.sort_by_key(|timed| (timed.at, timed.number));
    }
}

//! One unit of a guided search: reaching a starting point, and running several futures from it.

use std::ops::ControlFlow;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Kind, TimedFault};
use duress_machine_sim::{Cause, SimRun};
use duress_scenario::{Faults, Scenario};

use super::Repertoire;
use super::corpus::{Checkpoint, Moment};
use super::explorer::{Explorer, FIRST_NUMBER, INTERCEPT_WINDOW};
use super::features::Feature;
use super::tracker::Tracker;
use super::watcher::Watcher;
use crate::aiming::{EventModel, ObservedRound, ScriptInput, ScriptWriter, Span};
use crate::recipe::Recipe;
use crate::recipe::random::Random;
use crate::recipe::root::{MAX_TIMEOUTS, MIN_TIME, Root};
use crate::{Case, CaseRunner, ExtraFaults, Tuning, swarm};

/// A finished run with the features that it reached after its starting point.
pub(crate) struct Explored<'a> {
    pub(crate) recipe: Recipe,
    pub(crate) features: Vec<(Feature, Moment)>,
    pub(crate) run: &'a SimRun,
    /// The events and the virtual time that the run shares with an earlier one.
    pub(crate) shared: (u64, Duration),
    pub(crate) observed: Option<Box<ObservedRound>>,
}

/// Receives each run of a task. `Break` ends the task.
type Finished<'a> = &'a mut dyn FnMut(Explored<'_>) -> ControlFlow<()>;

/// The inputs that all tasks share.
pub(crate) struct SearchSpace<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) extras: &'a ExtraFaults,
    pub(crate) repertoire: &'a Repertoire,
    pub(crate) tuning: &'a Tuning,
}

/// A case, and the futures to explore in it.
pub(crate) struct Start {
    root: Root,
    case: Case,
    /// The time of the main phase at which the futures begin.
    from: Duration,
    /// Whether the case has had faults. Its futures then begin with one, and otherwise with a rest.
    is_branch: bool,
}

impl Start {
    fn unchanged(root: Root, case: Case) -> Start {
        Start { root, case, from: Duration::MAX, is_branch: false }
    }

    fn recipe(&self, mut schedule: Vec<TimedFault>) -> Recipe {
        schedule.sort_by_key(|timed| (timed.at, timed.number));
        Recipe { root: self.root, time: self.case.scenario.time, schedule, round: None }
    }
}

impl SearchSpace<'_> {
    pub(crate) fn case(&self, recipe: &Recipe) -> Case {
        let mut case = recipe.root.case(self.scenario, self.extras, self.tuning);
        (case.scenario.time, case.schedule) = (recipe.time, recipe.schedule.clone());
        case
    }

    /// Runs a case unchanged.
    pub(crate) fn repeat(&self, recipe: &Recipe) -> Start {
        Start::unchanged(recipe.root, self.case(recipe))
    }

    /// Starts from a new case. Only a blank one receives faults.
    pub(crate) fn fresh(&self, root: Root) -> Start {
        let case = root.case(self.scenario, self.extras, self.tuning);
        if let Root::Swarm(_) = root {
            return Start::unchanged(root, case);
        }
        // Any fault can stop a target without a quorum, and a run in which nothing succeeds has no verdict.
        let target = &case.scenario.target;
        let is_fragile = target.quorum().is_none() && !target.has_leader();
        let lead_in = if is_fragile { target.facts().notice * 2 } else { Duration::ZERO };
        Start { root, from: lead_in.min(case.scenario.time / 3), case, is_branch: false }
    }

    pub(crate) fn run(
        &self,
        starts: &[Start],
        (mut random, mut model): (Random, EventModel),
        runner: &mut dyn CaseRunner,
        finished: Finished<'_>,
    ) {
        let _ = starts.iter().try_for_each(|start| self.explore(start, (&mut random, &mut model), runner, finished));
    }

    fn explore(
        &self,
        start: &Start,
        (random, model): (&mut Random, &mut EventModel),
        runner: &mut dyn CaseRunner,
        finished: Finished<'_>,
    ) -> ControlFlow<()> {
        let (case, tuning, is_calm) = (&start.case, self.tuning, !start.is_branch);
        let (failover, time) = (case.scenario.target.facts().notice, case.scenario.time);
        let (mut last, mut flow) = (None, ControlFlow::Continue(()));
        runner.steer(case, &mut |execution| {
            let mut prefix = Watcher::new(Tracker::new(case.scenario.target.nodes().into(), failover));
            let pause = match prefix.run_until(execution, start.from) {
                ControlFlow::Continue(pause) => pause,
                ControlFlow::Break(run) => {
                    let (recipe, run) = (start.recipe(case.schedule.clone()), &*last.insert(run));
                    let (features, shared, observed) = (prefix.features, Default::default(), None);
                    flow = finished(Explored { recipe, features, run, shared, observed });
                    return;
                }
            };
            execution.save();
            let writer = ScriptWriter::for_machines(self.scenario, self.extras, &case.scenario, *tuning);
            let (writer, origin) = (writer.expect("only a hunt that can aim faults pauses a run"), pause.moment.at);
            // A fault that outlasts the run only accompanies the others.
            let is_active = |(_, timed): &(usize, &TimedFault)| {
                timed.when.is_none() && timed.at <= origin && (origin..=time).contains(&timed.end())
            };
            let (adopted, active): (Vec<_>, Vec<_>) = case.schedule.iter().enumerate().filter(is_active).unzip();
            for future in 0..(tuning.futures / if is_calm { 2.0 } else { 1.0 }).ceil().max(1.0) as usize {
                if let Some(run) = last.take() {
                    execution.rewind(run);
                }
                let struck = match pause.step.cause {
                    _ if is_calm => None,
                    Cause::Message { from, .. } if random.uses(tuning.sender_share) => Some(from),
                    _ => Some(pause.step.node),
                };
                let input = ScriptInput { seed: Seed(random.next().bits()), failover, time, strikes_startup: false };
                let (links, span) =
                    (writer.resume(model, input, origin, &active, struck), origin..time.saturating_sub(failover / 2));
                let mut explorer = Explorer::new((case, tuning), (links, &adopted), span, random.fork());
                let mut watcher = Watcher::new(prefix.tracker.clone());
                watcher.events = (is_calm && (model.rounds as f64) < tuning.learning_runs).then(Vec::new);
                let run = watcher.explore(execution, &mut explorer, &pause.step);
                let shared = if future == 0 { Default::default() } else { (pause.moment.events, pause.simulated) };
                let observed = watcher.events.map(|events| {
                    let mut spans = explorer.spans;
                    spans.values_mut().for_each(|Span { end, .. }| *end = end.filter(|end| *end < time));
                    let faults = explorer.links.into_iter().map(|link| link.timed).collect();
                    Box::new(ObservedRound { duration: time, faults, spans, events, ..ObservedRound::default() })
                });
                let (recipe, run) = (start.recipe(explorer.schedule), &*last.insert(run));
                flow = finished(Explored { recipe, features: watcher.features, run, shared, observed });
                if flow.is_break() {
                    break;
                }
            }
        });
        last.into_iter().for_each(|run| runner.recycle(run));
        flow
    }

    /// Cuts a case off at a checkpoint, and gives it time for a new ending.
    pub(crate) fn branch(&self, Checkpoint { recipe, moment }: &Checkpoint, random: &mut Random) -> Start {
        let (root, mut case) = (recipe.root, self.case(recipe));
        let timeout = case.scenario.target.facts().notice;
        let (Tuning { min_continuation, max_continuation, .. }, from) = (*self.tuning, moment.at);
        // The faults that intercepted the step at `from` belong to its old future.
        let is_past = |timed: &TimedFault| timed.at + INTERCEPT_WINDOW < from;
        let Faults::Planned(_) = self.scenario.faults else {
            // A script keeps its faults and its length.
            case.schedule.retain(|timed| timed.number < FIRST_NUMBER || is_past(timed));
            return Start { root, case, from, is_branch: true };
        };
        case.schedule.retain(is_past);
        for timed in case.schedule.iter_mut().filter(|timed| timed.number >= swarm::EXTRA_NUMBERS) {
            // An additional drift must last for the new ending too.
            timed.lasts = if timed.fault.kind() == Kind::ClockRate { self.scenario.time } else { timed.lasts };
        }
        let longest = self.scenario.time.min((timeout * MAX_TIMEOUTS).max(recipe.time));
        let time =
            Duration::from_millis(from.as_millis() as u64) + random.scaled(timeout, min_continuation, max_continuation);
        let last_step = case.scenario.steps.iter().map(|step| step.at + Duration::from_millis(1)).max();
        case.scenario.time =
            time.max(MIN_TIME).max(swarm::min_time(self.scenario)).max(last_step.unwrap_or_default()).min(longest);
        if !self.repertoire.disrupts() {
            self.splice(&mut case, from, random);
            return Start::unchanged(root, case);
        }
        Start { root, case, from, is_branch: true }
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

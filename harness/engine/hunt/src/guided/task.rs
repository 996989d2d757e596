//! One unit of a guided search: reaching a starting point, and running several futures from it.

use std::ops::ControlFlow;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Kind, TimedFault};
use duress_machine_sim::SimRun;
use duress_scenario::{Faults, Scenario};

use super::Repertoire;
use super::cluster::Cluster;
use super::corpus::{Checkpoint, Moment};
use super::explorer::{Explorer, FIRST_NUMBER, INTERCEPT_WINDOW};
use super::features::Feature;
use super::watcher::{Pause, Watcher};
use crate::aiming::{ScriptInput, ScriptWriter};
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
        Recipe { root: self.root, time: self.case.scenario.duration, schedule, round: None, is_unvaried: false }
    }
}

impl SearchSpace<'_> {
    pub(crate) fn case(&self, recipe: &Recipe) -> Case {
        let mut case = recipe.root.case(self.scenario, self.extras);
        (case.scenario.duration, case.schedule) = (recipe.time, recipe.schedule.clone());
        case
    }

    /// Runs a case unchanged.
    pub(crate) fn repeat(&self, recipe: &Recipe) -> Start {
        Start::unchanged(recipe.root, self.case(recipe))
    }

    /// Starts from a new case. Only a blank one receives faults.
    pub(crate) fn fresh(&self, root: Root) -> Start {
        let case = root.case(self.scenario, self.extras);
        if let Root::Swarm(_) = root {
            return Start::unchanged(root, case);
        }
        // Any fault can stop a target without a quorum, and a run in which nothing succeeds has no verdict.
        let target = &case.scenario.target;
        let is_fragile = target.quorum().is_none() && !target.has_leader();
        let lead_in = if is_fragile { target.facts().notice * 2 } else { Duration::ZERO };
        Start { root, from: lead_in.min(case.scenario.duration / 3), case, is_branch: false }
    }

    /// Runs the futures of a starting point, or the case itself if it ends before they begin.
    pub(crate) fn run(&self, start: &Start, random: &mut Random, runner: &mut dyn CaseRunner, finished: Finished<'_>) {
        let case = &start.case;
        let mut last = None;
        let target = &case.scenario.target;
        let timeout = random.uses(self.tuning.margin_share).then(|| target.facts().notice);
        runner.steer(case, &mut |execution| {
            let mut prefix = Watcher::new(Cluster::new(target.nodes().into(), timeout));
            let pause = match prefix.run_until(execution, start.from) {
                ControlFlow::Continue(pause) => pause,
                ControlFlow::Break(run) => {
                    let recipe = start.recipe(case.schedule.clone());
                    let run = &*last.insert(run);
                    _ = finished(Explored { recipe, features: prefix.features, run, shared: Default::default() });
                    return;
                }
            };
            execution.save();
            let writer = ScriptWriter::for_machines(self.scenario, self.extras, &case.scenario, *self.tuning);
            let writer = writer.expect("only a hunt that can aim faults pauses a run");
            let futures = if start.is_branch { self.tuning.futures } else { self.tuning.futures / 2.0 };
            for future in 0..futures.ceil().max(1.0) as usize {
                if let Some(run) = last.take() {
                    execution.rewind(run);
                }
                let mut explorer = self.explorer(start, &pause, &writer, random);
                let mut watcher = Watcher::new(prefix.cluster.clone());
                let run = watcher.explore(execution, &mut explorer, &pause.step);
                let shared = if future == 0 { Default::default() } else { (pause.moment.events, pause.simulated) };
                let recipe = start.recipe(explorer.schedule);
                let run = &*last.insert(run);
                if finished(Explored { recipe, features: watcher.features, run, shared }).is_break() {
                    break;
                }
            }
        });
        if let Some(run) = last {
            runner.recycle(run);
        }
    }

    /// The nemesis of one future, with a new script. That of a branch first strikes the node whose step had the feature.
    fn explorer<'a>(
        &'a self,
        start: &'a Start,
        pause: &Pause,
        writer: &ScriptWriter,
        random: &mut Random,
    ) -> Explorer<'a> {
        let case = &start.case;
        let origin = pause.moment.at;
        let failover = case.scenario.target.facts().notice;
        let time = case.scenario.duration;
        // A fault that outlasts the run only accompanies the others.
        let is_active =
            |timed: &&TimedFault| timed.when.is_none() && timed.at <= origin && (origin..=time).contains(&timed.end());
        let active: Vec<&TimedFault> = case.schedule.iter().filter(is_active).collect();
        let input = ScriptInput { seed: Seed(random.next().bits()), failover, time, strikes_startup: false };
        let script = writer.resume(input, origin, &active, start.is_branch.then_some(pause.step.node));
        let period = origin..time.saturating_sub(failover / 2);
        Explorer::new((case, self.tuning), (script, &active), period, random.fork())
    }

    /// Cuts a case off at a checkpoint, and gives it time for a new ending.
    pub(crate) fn branch(&self, Checkpoint { recipe, moment }: &Checkpoint, random: &mut Random) -> Start {
        let root = recipe.root;
        let mut case = self.case(recipe);
        let timeout = case.scenario.target.facts().notice;
        let Tuning { min_continuation, max_continuation, .. } = *self.tuning;
        let from = moment.at;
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
            timed.duration =
                if timed.fault.kind() == Kind::ClockRate { self.scenario.duration } else { timed.duration };
        }
        let longest = self.scenario.duration.min((timeout * MAX_TIMEOUTS).max(recipe.time));
        let time =
            Duration::from_millis(from.as_millis() as u64) + random.scaled(timeout, min_continuation, max_continuation);
        let last_step = case.scenario.steps.iter().map(|step| step.at + Duration::from_millis(1)).max();
        case.scenario.duration =
            time.max(MIN_TIME).max(swarm::min_time(self.scenario)).max(last_step.unwrap_or_default()).min(longest);
        if !self.repertoire.disrupts() {
            self.splice(&mut case, from, random);
            return Start::unchanged(root, case);
        }
        Start { root, case, from, is_branch: true }
    }

    /// Appends the planned faults of another seed, once the case's own have ended. This keeps every limit of the plan.
    /// Without it, hunts with `--also none` found planted bugs 3 times in 214 s, against 7 times in 138 s.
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
        let fits = |timed: &TimedFault| timed.at < case.scenario.duration && timed.number < swarm::EXTRA_NUMBERS;
        let added: Vec<TimedFault> = donor.into_iter().map(shift).filter(fits).collect();
        case.schedule.extend(added);
        case.schedule.sort_by_key(|timed| (timed.at, timed.number));
    }
}

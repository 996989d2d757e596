//! Carries out the experiments of a [checklist](duress_hunt::checklist), with as few starts of the cluster as possible.

use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_checker_api::{Class, Verdict};
use duress_core::seed::Seed;
use duress_fault::{TimedFault, Trigger};
use duress_hunt::checklist::{ChecklistRun, Experiment, ExperimentName};
use duress_hunt::guided::Recipe;
use duress_hunt::{Control, Origin, Purpose, RunResult};
use tracing::debug;

use super::economy;
use super::executor::ProgramExecutor;
use super::pin::schedule;
use crate::real::pool::lock;

/// The number of runs without progress that an experiment gets on its own, before the hunt gives it up.
const MAX_ATTEMPTS: u32 = 2;

impl ProgramExecutor<'_> {
    /// Runs until all of these experiments are done, the search ends, or one of them proves impossible. After a run that
    /// has completed none, the next one has half as many, because one experiment can cost a whole run its verdict.
    pub(super) fn run_experiments(&self, experiments: &[Experiment], control: &Control<'_>) -> Vec<RunResult> {
        let mut left = experiments.to_vec();
        let mut results = Vec::from_iter(self.measure_traffic(experiments, control));
        let mut max_count = usize::MAX;
        let mut attempts = 0;
        while !left.is_empty() && attempts < MAX_ATTEMPTS && control.may_continue() {
            let count = max_count.min(fitting(&left, self.slots_per_run(control)));
            let seed = control.seed.0.wrapping_add(results.len() as u64);
            let began = Instant::now();
            let Some(mut run) = self.run_once(&left[..count], seed, control) else { break };
            let done = &run.checklist.done;
            debug!(seed, count, done = done.len(), "ran experiments of the checklist");
            left.retain(|experiment| !done.contains(&experiment.name));
            if !done.is_empty() {
                attempts = 0;
            } else if count > 1 {
                max_count = count.div_ceil(2);
            } else {
                attempts += 1;
            }
            let obstacle = (attempts == MAX_ATTEMPTS && !control.is_overdue()).then(|| obstacle(&left[0].name, &run));
            run.checklist = ChecklistRun { elapsed: began.elapsed(), obstacle, ..run.checklist };
            let rules_out_valid = run.is_aborted || run.verdict() == (Verdict::Unknown, Some(Class::Unavailable));
            results.push(run);
            // A cluster that has never started would not do so for fewer experiments either.
            if rules_out_valid || !self.opened().1.has_worked() {
                break;
            }
        }
        results
    }

    /// Makes a run without faults, if an experiment needs its traffic and no run has shown that yet.
    fn measure_traffic(&self, experiments: &[Experiment], control: &Control<'_>) -> Option<RunResult> {
        if !experiments.iter().any(Experiment::needs_traffic) || lock(&self.experience).traffic.is_some() {
            return None;
        }
        let recipe = Recipe::new(control.seed.0, self.lengths(1).0, Vec::new()).unvaried();
        self.run(Origin::Derived(Arc::new(recipe)), control)
    }

    /// The number of slots that fit into the scenario, and into the time that the search has left.
    fn slots_per_run(&self, control: &Control<'_>) -> usize {
        let base = &self.swarm.base;
        let slot = self.checklist.slot();
        let affordable =
            control.time_left().map_or(usize::MAX, |left| lock(&self.experience).affordable_rounds(slot, left));
        match base.obstacle_to_rounds() {
            None => affordable,
            Some(_) => (base.duration.div_duration_f64(slot) as usize).max(1),
        }
    }

    /// Returns the run, with the experiments that it has completed.
    fn run_once(&self, experiments: &[Experiment], seed: u64, control: &Control<'_>) -> Option<RunResult> {
        let traffic = lock(&self.experience).traffic.clone();
        let has_traffic = traffic.is_some();
        let script = self.checklist.script(experiments, Seed(seed), &traffic.unwrap_or_default());
        let (time, round) = self.lengths(experiments.iter().map(Experiment::slots).sum());
        let origin = Origin::Derived(Arc::new(Recipe::new(seed, time, script.concat()).in_rounds(round).unvaried()));
        let scenario = self.scenario(&origin);
        let mut run = self.run(origin, control)?;
        // A script that is no valid scenario has been replaced by the seed's own faults.
        let kind = |timed: &TimedFault| timed.fault.kind();
        let has_script = schedule(&scenario).iter().map(kind).eq(script.iter().flatten().map(kind));
        let has_verdict = run.verdict().0 != Verdict::Unknown;
        let outcome = self.trials().recorded(Purpose::Search, &scenario, 0).filter(|_| has_script && has_verdict);
        let Some(outcome) = outcome else { return Some(run) };
        let is_injected = |timed: &TimedFault| outcome.injections.iter().any(|one| one.event.fault == timed.number);
        // A start may be over before the next of its kills.
        let is_optional = |timed: &TimedFault| timed.when.as_ref().and_then(Trigger::awaited).is_some();
        for (experiment, faults) in experiments.iter().zip(&script) {
            let has_faults = faults.iter().all(|timed| is_injected(timed) || is_optional(timed));
            if !has_faults || (experiment.needs_traffic() && !has_traffic) {
                continue;
            }
            run.checklist.done.push(experiment.name.clone());
            if faults.iter().any(|timed| outcome.idle_faults.contains(&timed.number)) {
                run.checklist.idle.push(experiment.name.clone());
            }
        }
        Some(run)
    }

    /// The length of a run with this many slots, and of its rounds if it can have some.
    fn lengths(&self, slots: u32) -> (Duration, Option<Duration>) {
        let base = &self.swarm.base;
        let slot = self.checklist.slot();
        let time = slot * slots;
        match base.obstacle_to_rounds() {
            None => (time, Some(slot)),
            Some(_) => (time.max(economy::min_length(base)).min(base.duration), None),
        }
    }
}

/// The number of the first experiments that fit into this many slots. It is at least 1.
fn fitting(experiments: &[Experiment], slots: usize) -> usize {
    let mut used = 0;
    let fits = |experiment: &&Experiment| {
        used += experiment.slots() as usize;
        used <= slots && experiment.shares_run()
    };
    experiments.iter().take_while(fits).count().max(1)
}

/// The reason why the last attempt at an experiment did not complete it.
fn obstacle(ExperimentName { fault, victim }: &ExperimentName, run: &RunResult) -> String {
    match &run.undecided {
        Some(undecided) => format!("The run with {fault} on {victim} has no verdict: {undecided}"),
        None => format!("The hunt could not inject {fault} on {victim}, or the workload ended before that"),
    }
}

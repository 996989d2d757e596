//! Shrinks the schedule of a failure that reproduces only sometimes.
//!
//! One failing run accepts a candidate, but rejecting it takes several, so all candidates of a pass get their first try
//! before any gets its second. Faults are never shortened: that would approach the target's timeouts, where the failure
//! becomes rare.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use duress_core::ddmin;
use duress_core::plugin::PluginCatalog;
use duress_fault::TimedFault;
use duress_hunt::{Anomaly, GRACE, Purpose};
use duress_scenario::Scenario;

use super::outcome::RunOutcome;
use super::pin::pinned;
use super::swarm::{script, validated};
use super::trials::Trials;
use crate::real::pool::{self, lock};

/// The time that a shortened run keeps before its first fault and after its last.
const MARGIN: Duration = Duration::from_secs(3);

/// The smallest scenario that has shown an anomaly.
pub(super) struct ShrunkSchedule {
    /// The scenario, with its seed.
    pub(super) scenario: Scenario,
    /// A failing run of `scenario`.
    pub(super) outcome: RunOutcome,
    /// The number of runs that shrinking used.
    pub(super) runs: u64,
    /// Whether every rejected candidate had all of its tries.
    pub(super) complete: bool,
    pub(super) elapsed: Duration,
}

impl ShrunkSchedule {
    pub(super) fn new(scenario: Scenario, outcome: RunOutcome) -> ShrunkSchedule {
        ShrunkSchedule { scenario, outcome, runs: 0, complete: true, elapsed: Duration::ZERO }
    }
}

pub(super) struct Shrinker<'a> {
    pub(super) trials: &'a Trials<'a>,
    pub(super) plugins: &'a PluginCatalog<'a>,
    pub(super) anomaly: &'a Anomaly,
    /// The number of runs without the anomaly that reject a candidate.
    pub(super) tries: usize,
    pub(super) began: Instant,
    /// No run starts after this time.
    pub(super) time: Duration,
}

impl Shrinker<'_> {
    /// Removes faults, and then idle time.
    pub(super) fn shrink(&self, best: &mut ShrunkSchedule) {
        let (faults, time) = (pinned(&best.scenario, &best.outcome.injections), best.scenario.time);
        // A failure rarely needs no fault at all, and showing that takes every try, so that candidate comes last.
        let mut faults = ddmin::minimize(faults, |cuts| {
            let candidates: Vec<_> = cuts.map(|cut| (cut.rest(), time)).filter(|(rest, _)| !rest.is_empty()).collect();
            self.improve(best, candidates)
        });
        if faults.len() == 1 && self.improve(best, vec![(Vec::new(), time)]).is_some() {
            faults.clear();
        }
        self.improve(best, shortened(&best.scenario, &faults));
        best.elapsed = self.began.elapsed();
    }

    /// Replaces `best` with a candidate that shows the anomaly, preferring earlier ones, and returns its index.
    fn improve(&self, best: &mut ShrunkSchedule, candidates: Vec<(Vec<TimedFault>, Duration)>) -> Option<usize> {
        let build = |(faults, time)| Scenario { faults: script(faults), time, ..best.scenario.clone() };
        let valid = |(index, one)| Some((index, validated(&build(one), self.plugins).ok()?));
        let (indexes, candidates): (Vec<usize>, Vec<Scenario>) =
            candidates.into_iter().enumerate().filter(|_| best.complete).filter_map(valid).unzip();
        let (count, total) = (candidates.len(), candidates.len() * self.tries);
        let trial = |index: usize| (index % count, index / count);
        // Removing a fault shifts all later timing, so a deterministic run can miss the anomaly by chance too.
        let variant = |candidate: usize, attempt: usize| {
            let offset = if self.trials.runner.is_deterministic() { attempt as u64 } else { 0 };
            let scenario = &candidates[candidate];
            Scenario { seed: scenario.seed.map(|seed| seed.wrapping_add(offset)), ..scenario.clone() }
        };
        let recorded = (0..total).map(trial).filter_map(|(candidate, attempt)| {
            Some(((candidate, attempt), self.trials.recorded(Purpose::Shrink, &variant(candidate, attempt), attempt)?))
        });
        let outcomes = Mutex::new(recorded.collect::<BTreeMap<_, _>>());
        let fails = |outcome: &RunOutcome| outcome.showing(self.anomaly).is_some();
        let wanted = || self.began.elapsed() < self.time && !lock(&outcomes).values().any(fails);
        let is_overdue = || self.began.elapsed() > self.time.saturating_add(GRACE);
        pool::for_each(self.trials.jobs, total, &|index| {
            let (candidate, attempt) = trial(index);
            let record = |outcome| _ = lock(&outcomes).insert((candidate, attempt), outcome);
            self.trials.run(Purpose::Shrink, &variant(candidate, attempt), attempt, (&wanted, &is_overdue), &record)
        });
        let outcomes = lock(&outcomes);
        best.runs += outcomes.len() as u64;
        let Some(((candidate, attempt), outcome)) = outcomes.iter().find(|(_, outcome)| fails(outcome)) else {
            best.complete &= outcomes.len() == total;
            return None;
        };
        (best.scenario, best.outcome) = (variant(*candidate, *attempt), outcome.clone());
        Some(indexes[*candidate])
    }

    /// Runs a scenario `runs` more times, and returns the runs that were carried out.
    pub(super) fn confirm(&self, scenario: &Scenario, runs: usize) -> Vec<RunOutcome> {
        let outcomes = Mutex::new(Vec::new());
        pool::for_each(self.trials.jobs, runs, &|attempt| {
            let record =
                |outcome: RunOutcome| lock(&outcomes).extend(Some(outcome).filter(|run| !run.is_infrastructure()));
            self.trials.run(Purpose::Confirm, scenario, attempt, (&|| true, &|| false), &record)
        });
        std::mem::take(&mut lock(&outcomes))
    }
}

/// The schedule without the idle time at both ends, or only at its end, if that saves at least a fifth of the run.
fn shortened(scenario: &Scenario, faults: &[TimedFault]) -> Vec<(Vec<TimedFault>, Duration)> {
    // The start of a triggered fault is not known, and steps keep their times.
    if faults.iter().any(|timed| timed.when.is_some()) || !scenario.steps.is_empty() {
        return Vec::new();
    }
    let idle = faults.iter().map(|timed| timed.at).min().unwrap_or_default().saturating_sub(MARGIN);
    let end = faults.iter().map(TimedFault::end).max().unwrap_or_default();
    let shifted = |by: Duration| {
        let faults = faults.iter().map(|timed| TimedFault { at: timed.at - by, ..timed.clone() });
        let time = (end + MARGIN).min(scenario.time) - by;
        (faults.collect(), Duration::from_secs_f64(time.as_secs_f64().ceil()))
    };
    let mut candidates = vec![shifted(idle), shifted(Duration::ZERO)];
    candidates.dedup();
    candidates.retain(|(_, time)| *time <= scenario.time * 4 / 5);
    candidates
}

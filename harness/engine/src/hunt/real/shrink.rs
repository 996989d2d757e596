//! Shrinks the schedule of a failure that reproduces only sometimes.
//!
//! Faults are removed by delta debugging (A. Zeller and R. Hildebrandt, IEEE TSE 2002). One failing run accepts a
//! candidate, but rejecting it takes several, so all candidates get their first try before any gets its second. Faults
//! are never shortened: that would approach the target's timeouts, where the failure becomes rare.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use duress_core::plugin::PluginCatalog;
use duress_fault::TimedFault;
use duress_scenario::Scenario;

use super::journal::Purpose;
use super::outcome::{Anomaly, RunOutcome};
use super::pin::{pinned, schedule};
use super::swarm::{script, validated};
use super::trials::Trials;
use crate::real::pool::{self, lock};

/// The time that a shortened run keeps before its first fault and after its last.
const MARGIN: Duration = Duration::from_secs(3);
/// The number of parts into which a schedule is first divided. Most failures need only one or two faults.
const FIRST_PARTS: usize = 4;

/// The smallest scenario that has shown an anomaly.
pub struct ShrunkSchedule {
    /// The scenario, with its seed.
    pub scenario: Scenario,
    /// The number of runs that shrinking used.
    pub runs: u64,
    /// Whether every rejected candidate had all of its tries.
    pub complete: bool,
    /// The duration of shrinking.
    pub elapsed: Duration,
    /// A failing run of `scenario`.
    pub(super) outcome: RunOutcome,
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
    /// Shrinks a scenario, starting from its failing run.
    pub(super) fn shrink(&self, scenario: Scenario, outcome: RunOutcome) -> ShrunkSchedule {
        let mut best = ShrunkSchedule { scenario, outcome, runs: 0, complete: true, elapsed: Duration::ZERO };
        let mut parts = FIRST_PARTS;
        while best.complete {
            let faults = pinned(&best.scenario, &best.outcome.injections);
            let time = best.scenario.time;
            let candidates = selections(&faults, parts).into_iter().map(|faults| (faults, time));
            if !self.improve(&mut best, candidates.collect()) {
                if parts >= faults.len() {
                    let candidates = shortened(&best.scenario, &faults);
                    self.improve(&mut best, candidates);
                    break;
                }
                parts *= 2;
            }
        }
        ShrunkSchedule { elapsed: self.began.elapsed(), ..best }
    }

    /// Replaces `best` with a candidate that shows the anomaly, preferring earlier ones. Returns whether there was one.
    fn improve(&self, best: &mut ShrunkSchedule, candidates: Vec<(Vec<TimedFault>, Duration)>) -> bool {
        let build = |(faults, time)| Scenario { faults: script(faults), time, ..best.scenario.clone() };
        let candidates: Vec<Scenario> =
            candidates.into_iter().filter_map(|one| validated(&build(one), self.plugins).ok()).collect();
        let (count, total) = (candidates.len(), candidates.len() * self.tries);
        let trial = |index: usize| (index % count, index / count);
        // Removing a fault shifts all later timing, so a deterministic run can miss the anomaly by chance too.
        let variant = |candidate: usize, attempt: usize| {
            let offset = if self.trials.executor.is_deterministic() { attempt as u64 } else { 0 };
            let scenario = &candidates[candidate];
            Scenario { seed: scenario.seed.map(|seed| seed.wrapping_add(offset)), ..scenario.clone() }
        };
        let recorded = (0..total).map(trial).filter_map(|(candidate, attempt)| {
            Some(((candidate, attempt), self.trials.recorded(Purpose::Shrink, &variant(candidate, attempt), attempt)?))
        });
        let outcomes = Mutex::new(recorded.collect::<BTreeMap<_, _>>());
        let fails = |outcome: &RunOutcome| outcome.showing(self.anomaly).is_some();
        let wanted = || self.began.elapsed() < self.time && !lock(&outcomes).values().any(fails);
        pool::for_each(self.trials.jobs, total, &|index| {
            let (candidate, attempt) = trial(index);
            let record = |outcome| _ = lock(&outcomes).insert((candidate, attempt), outcome);
            self.trials.run(Purpose::Shrink, &variant(candidate, attempt), attempt, &wanted, &record)
        });
        let outcomes = lock(&outcomes);
        best.runs += outcomes.len() as u64;
        let Some(((candidate, attempt), outcome)) = outcomes.iter().find(|(_, outcome)| fails(outcome)) else {
            best.complete &= outcomes.len() == total;
            return false;
        };
        (best.scenario, best.outcome) = (variant(*candidate, *attempt), outcome.clone());
        true
    }

    /// Runs a scenario `runs` more times. Returns the numbers of runs that showed the anomaly and that were carried out.
    pub(super) fn confirm(&self, scenario: &Scenario, runs: usize) -> (usize, usize) {
        let counts = Mutex::new((0, 0));
        pool::for_each(self.trials.jobs, runs, &|attempt| {
            self.trials.run(Purpose::Confirm, scenario, attempt, &|| true, &|outcome| {
                let (reproduced, finished) = &mut *lock(&counts);
                *reproduced += usize::from(outcome.showing(self.anomaly).is_some());
                *finished += usize::from(!outcome.is_infrastructure());
            })
        });
        *lock(&counts)
    }
}

impl ShrunkSchedule {
    /// The trace hash of the failing run, if it was simulated.
    pub fn trace_hash(&self) -> Option<&str> {
        self.outcome.trace_hash()
    }

    /// The remaining faults.
    pub fn faults(&self) -> Vec<TimedFault> {
        schedule(&self.scenario)
    }
}

/// The distinct proper subsets of one round of delta debugging: each part alone, then all but each part.
fn selections(faults: &[TimedFault], parts: usize) -> Vec<Vec<TimedFault>> {
    let chunks = faults.chunks(faults.len().div_ceil(parts).max(1));
    let without = |chunk: &[TimedFault]| faults.iter().filter(|timed| !chunk.contains(timed)).cloned().collect();
    let alone = chunks.clone().filter(|_| chunks.len() > 2).map(<[_]>::to_vec);
    alone.chain(chunks.clone().map(without)).collect()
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

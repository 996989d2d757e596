//! Shrinks a failing run of programs: its rounds, length, faults, settings, nodes, clients and operations.
//!
//! Every candidate is run, and runs are expensive, so the passes come in the order of their gain per run. A simulated
//! run repeats up to its first difference, so cutting off everything after the violation takes one run. Any other change
//! shifts the rest of the run, and then one failing run accepts a candidate but several are needed to reject it. All
//! candidates of a pass therefore get their first try before any gets its second.
//!
//! Faults are never shortened, except at the cut: that would approach the target's timeouts, where failures become rare.

mod candidate;
mod hardening;
mod last_faults;
mod nodes;
mod passes;
mod rounds;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use duress_checker_api::Class;
use duress_core::plugin::PluginCatalog;
use duress_hunt::Rate;
use duress_hunt::reduce::Reducer;
use duress_hunt::{Anomaly, FailedCheck, GRACE, Purpose};
use duress_scenario::{Scenario, Target};

use self::candidate::{Aim, Candidate};
use super::journal::TrialKey;
use super::landmarks::Landmarks;
use super::outcome::RunOutcome;
use super::swarm::validated;
use super::trials::Trials;
use crate::real::pool::{self, lock};

/// The amount by which the time between the last heal and the end may vary without a change to the schedule.
const QUIET_TOLERANCE: Duration = Duration::from_millis(100);
/// The aims of the first simulated runs of most candidates.
const AIMS: [Aim; 2] = [Aim::Pinned, Aim::Triggered];

/// The smallest scenario that has shown an anomaly.
pub(super) struct ShrunkRun {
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

impl ShrunkRun {
    pub(super) fn new(scenario: Scenario, outcome: RunOutcome) -> ShrunkRun {
        ShrunkRun { scenario, outcome, runs: 0, complete: true, elapsed: Duration::ZERO }
    }
}

pub(super) struct Shrinker<'a> {
    pub(super) trials: &'a Trials<'a>,
    pub(super) plugins: &'a PluginCatalog<'a>,
    pub(super) anomaly: &'a Anomaly,
    /// The target before the hunt varied its settings.
    pub(super) written: &'a Target,
    /// Reads the landmarks of a failing run of a scenario.
    pub(super) landmarks: &'a (dyn Fn(&Scenario, &RunOutcome) -> Landmarks + Sync),
    /// The number of runs without the anomaly that reject a candidate.
    pub(super) tries: usize,
    pub(super) began: Instant,
    /// No run starts after this time.
    pub(super) time: Duration,
}

impl Shrinker<'_> {
    /// Replaces `best` with the smallest failing run that it finds in time.
    pub(super) fn shrink(&self, best: &mut ShrunkRun) {
        if let Some(mut reduction) = self.reduction(best) {
            reduction.run_passes();
        }
        best.elapsed = self.began.elapsed();
    }

    /// Replaces a simulated run with a [robust](hardening) variant, and returns the rate of the runs near that. The
    /// measurement waits for `hits` failing runs. Without the `original` run, `best` stays as it is.
    pub(super) fn harden(&self, best: &mut ShrunkRun, original: Option<&ShrunkRun>, hits: u32) -> Option<Rate> {
        let mut robust = ShrunkRun::new(best.scenario.clone(), best.outcome.clone());
        let mut reduction = self.reduction(&mut robust)?;
        let rate = match original {
            Some(original) => reduction.harden(original, hits),
            None => reduction.rate(hits),
        };
        (best.scenario, best.outcome) = (robust.scenario, robust.outcome);
        rate
    }

    fn reduction<'a>(&'a self, best: &'a mut ShrunkRun) -> Option<Reduction<'a>> {
        let check = best.outcome.showing(self.anomaly)?.clone();
        let landmarks = (self.landmarks)(&best.scenario, &best.outcome);
        let first = FirstRun {
            check,
            quiet: quiet_time(&best.scenario, &landmarks),
            severity: landmarks.max_affected.map(|affected| Severity::of(affected, &best.scenario)),
        };
        let is_exact = self.trials.runner.is_deterministic();
        Some(Reduction { shrinker: self, is_exact, first, best, landmarks, time: self.time, tried: BTreeSet::new() })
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

/// The share of the nodes that had faults at once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Minority,
    HalfOrMore,
    All,
}

impl Severity {
    fn of(affected: usize, scenario: &Scenario) -> Severity {
        match usize::from(scenario.target.nodes()) {
            nodes if affected * 2 < nodes => Severity::Minority,
            nodes if affected < nodes => Severity::HalfOrMore,
            _ => Severity::All,
        }
    }
}

/// The time from the last heal to the end of the main phase.
fn quiet_time(scenario: &Scenario, landmarks: &Landmarks) -> Duration {
    let Candidate { scenario, faults } = Candidate::new(scenario, landmarks);
    scenario.duration.saturating_sub(landmarks.last_heal(&faults))
}

/// The properties of the original run that a smaller one must keep, in order to be the same finding.
struct FirstRun {
    check: FailedCheck,
    quiet: Duration,
    severity: Option<Severity>,
}

impl FirstRun {
    /// Whether the violation is a failure to recover, which a cluster with less time could show without the bug.
    fn is_liveness(&self) -> bool {
        self.check.class == Class::Unavailable
    }

    /// Whether a failing run has no new kind of failure, no harsher faults, and no less time to recover.
    fn admits(&self, check: &FailedCheck, scenario: &Scenario, landmarks: &Landmarks) -> bool {
        let severity = landmarks.max_affected.map(|affected| Severity::of(affected, scenario));
        check.class == self.check.class
            && check.signatures.first().is_none_or(|signature| self.check.signatures.contains(signature))
            && severity.zip(self.severity).is_none_or(|(now, first)| now <= first)
            && (!self.is_liveness() || quiet_time(scenario, landmarks) + QUIET_TOLERANCE >= self.quiet)
    }
}

/// A scenario, and the number of its earlier runs.
type Trial = (Scenario, usize);

/// The state of the shrinking of one finding.
struct Reduction<'a> {
    shrinker: &'a Shrinker<'a>,
    /// Whether a scenario always yields the same run.
    is_exact: bool,
    first: FirstRun,
    best: &'a mut ShrunkRun,
    /// The landmarks of the best run.
    landmarks: Landmarks,
    /// The current pass starts no run after this time.
    time: Duration,
    tried: BTreeSet<TrialKey>,
}

impl Reducer for Reduction<'_> {
    type Input = Candidate;

    const HAS_CHEAP_RUNS: bool = false;

    fn smallest(&self) -> Candidate {
        self.current()
    }

    fn adopt(&mut self, candidates: &mut dyn Iterator<Item = Candidate>) -> Option<usize> {
        self.improve(candidates.collect())
    }

    /// On real processes, a candidate must also fail in its next run.
    fn adopt_lighter(&mut self, candidates: Vec<Candidate>) -> bool {
        let before = (self.best.scenario.clone(), self.best.outcome.clone(), self.landmarks.clone());
        if self.improve(candidates).is_none() {
            return false;
        }
        let again = self.best.scenario.clone();
        let tries = self.shrinker.tries;
        let is_reliable = self.is_exact || tries == 1 || !self.run(&[&(again, tries)]).is_empty();
        if !is_reliable {
            (self.best.scenario, self.best.outcome, self.landmarks) = before;
        }
        is_reliable
    }
}

impl Reduction<'_> {
    /// The best run as a candidate.
    fn current(&self) -> Candidate {
        Candidate::new(&self.best.scenario, &self.landmarks)
    }

    /// Accepts one of `candidates`, preferring earlier ones, and returns its index.
    fn improve(&mut self, candidates: Vec<Candidate>) -> Option<usize> {
        self.improve_with(candidates, &AIMS, self.shrinker.tries)
    }

    /// Like [`improve`](Self::improve), with `tries` runs per candidate. The first simulated runs use `aims`.
    fn improve_with(&mut self, candidates: Vec<Candidate>, aims: &[Aim], tries: usize) -> Option<usize> {
        let candidates = candidates.iter().filter(|_| self.best.complete);
        let each: Vec<Vec<Trial>> = candidates.map(|candidate| self.trials(candidate, aims, tries)).collect();
        let round = |round| each.iter().enumerate().filter_map(move |(index, own)| Some((index, own.get(round)?)));
        let (indexes, trials): (Vec<usize>, Vec<&Trial>) = (0..tries).flat_map(round).unzip();
        let (at, (outcome, landmarks)) = self.run(&trials).into_iter().min_by_key(|(at, _)| (indexes[*at], *at))?;
        (self.best.scenario, self.best.outcome, self.landmarks) = (trials[at].0.clone(), outcome, landmarks);
        Some(indexes[at])
    }

    /// The runs that test a candidate. Empty if it is not a valid scenario.
    fn trials(&self, candidate: &Candidate, aims: &[Aim], tries: usize) -> Vec<Trial> {
        let build = |aim: &Aim| {
            let scenario = candidate.to_scenario(*aim, &self.best.outcome.injections, &self.landmarks);
            validated(&scenario, self.shrinker.plugins).ok()
        };
        let aims = if self.is_exact { aims } else { &[Aim::Rounded] };
        let mut scenarios: Vec<Scenario> = aims.iter().filter_map(build).collect();
        scenarios.dedup();
        let Some(pinned) = build(&Aim::Pinned).filter(|_| self.is_exact) else {
            return (0..tries).filter_map(|attempt| Some((scenarios.first()?.clone(), attempt))).collect();
        };
        let reseeded =
            (1..).map(|offset| Scenario { seed: pinned.seed.map(|seed| seed.wrapping_add(offset)), ..pinned.clone() });
        scenarios.into_iter().chain(reseeded).take(tries).map(|scenario| (scenario, 0)).collect()
    }

    /// Runs `trials` in order until one shows the finding. Returns those that did, by position.
    fn run(&mut self, trials: &[&Trial]) -> BTreeMap<usize, (RunOutcome, Landmarks)> {
        let shrinker = self.shrinker;
        let first = &self.first;
        let time = self.time;
        let finished = Mutex::new(BTreeSet::new());
        let failing = Mutex::new(BTreeMap::new());
        let record = |at: usize, outcome: RunOutcome| {
            lock(&finished).insert(at);
            let (scenario, Some(check)) = (&trials[at].0, outcome.showing(shrinker.anomaly)) else { return };
            let landmarks = (shrinker.landmarks)(scenario, &outcome);
            if first.admits(check, scenario, &landmarks) {
                lock(&failing).insert(at, (outcome, landmarks));
            }
        };
        for (at, (scenario, attempt)) in trials.iter().enumerate() {
            shrinker.trials.recorded(Purpose::Shrink, scenario, *attempt).into_iter().for_each(|run| record(at, run));
        }
        let wanted = || shrinker.began.elapsed() < time && lock(&failing).is_empty();
        let is_overdue = || shrinker.began.elapsed() > shrinker.time.saturating_add(GRACE);
        let pending: Vec<usize> = (0..trials.len()).filter(|at| wanted() && !lock(&finished).contains(at)).collect();
        pool::for_each(shrinker.trials.jobs, pending.len(), &|index| {
            let (scenario, attempt) = trials[pending[index]];
            let record = |outcome| record(pending[index], outcome);
            shrinker.trials.run(Purpose::Shrink, scenario, *attempt, (&wanted, &is_overdue), &record)
        });
        let finished = std::mem::take(&mut *lock(&finished));
        let failing = std::mem::take(&mut *lock(&failing));
        self.tried.extend(finished.iter().map(|at| TrialKey::new(Purpose::Shrink, &trials[*at].0, trials[*at].1)));
        self.best.runs = self.tried.len() as u64;
        self.best.complete &= !failing.is_empty() || finished.len() == trials.len();
        failing
    }
}

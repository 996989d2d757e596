//! Decides whether a build still has the bug of a repro, by a sequential test on the runs near it.
//!
//! A run counts only if it has reached the repro's situation. The stored [`Rate`] says how many such runs must pass, and
//! how many misses show that the situation is gone. The fault then strikes at the [replacements] of its event instead.

use std::collections::BTreeSet;
use std::sync::Mutex;

use duress_core::plugin::PluginCatalog;
use duress_fault::Trigger;
use duress_hunt::Rate;
use duress_hunt::{Anomaly, Purpose};
use duress_scenario::{Faults, Scenario};

use super::nearby::{Neighbourhood, Sample};
use super::outcome::RunOutcome;
use super::replacements;
use super::trials::{IsOverdue, Runner};
use crate::real::pool::{self, lock};
use crate::replay::Reproduction;

/// Without a rate: the numbers of simulated and of real runs that must pass, and the number of misses that end the test.
const UNMEASURED_RUNS: u32 = 8;
const UNMEASURED_REAL_RUNS: u32 = 3;
const UNMEASURED_MISSES: u32 = 4;
/// The test ends once this many runs in a row have had no verdict.
const MAX_UNDECIDED: u32 = 12;
/// The maximum number of triggers that are tried, and of all runs.
const MAX_AIMS: usize = 64;
const MAX_RUNS: usize = 1_000_000;

/// The purpose of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// To answer whether the bug is fixed, with as few runs as that takes.
    Answer,
    /// To find the violation again, for as long as there is time.
    Search,
}

/// A test of one repro.
pub(super) struct Probe<'a> {
    pub(super) runner: &'a dyn Runner,
    pub(super) plugins: &'a PluginCatalog<'a>,
    pub(super) jobs: usize,
    pub(super) goal: Goal,
    /// Whether a further run may start. The first always does.
    pub(super) has_time: &'a (dyn Fn() -> bool + Sync),
    pub(super) is_overdue: IsOverdue<'a>,
    /// Receives each run.
    pub(super) on_run: &'a (dyn Fn(&Scenario, &RunOutcome) + Sync),
}

/// The repro, or a copy of it in which some faults wait for other events.
struct Aim {
    nearby: Neighbourhood,
    /// The numbers of the faults that have another trigger.
    replaced: Vec<u64>,
    started: u32,
    in_progress: u32,
    clean: u32,
    missed: u32,
    is_abandoned: bool,
}

/// The results of a test.
#[derive(Default)]
pub(super) struct Findings {
    /// The first run with each violation. That of the repro comes first.
    pub(super) violations: Vec<(Anomaly, Scenario, RunOutcome)>,
    pub(super) is_shown: bool,
    /// The numbers of all runs, and of those with each kind of result. `clean` has only those that count towards a fix.
    pub(super) runs: u64,
    pub(super) shown: u64,
    pub(super) other: u64,
    pub(super) clean: u64,
    pub(super) undecided: u64,
    /// The number of clean runs that each trigger needs.
    pub(super) needed: u32,
    /// Whether each trigger had them, and the triggers stand for the repro's situation.
    pub(super) is_complete: bool,
    /// A fault that the runs have missed for good, and that has no replacement.
    pub(super) missing: Option<u64>,
    /// The triggers that have taken the place of the repro's, with the numbers of their faults.
    pub(super) replacements: Vec<(u64, Trigger)>,
    /// The reason of the latest run without a verdict.
    pub(super) last_undecided: Option<String>,
}

/// The state of a test.
struct Progress<'a> {
    goal: Goal,
    reproduction: &'a Reproduction,
    /// The runs that come first. They have the repro's seed, so they do not count towards a fix.
    repetitions: Vec<Scenario>,
    aims: Vec<Aim>,
    max_misses: u32,
    undecided_streak: u32,
    findings: Findings,
}

impl Probe<'_> {
    /// Tests a repro. With `is_replayed`, its own run has already passed.
    pub(super) fn run(
        &self,
        repro: &Scenario,
        anomaly: &Anomaly,
        reproduction: &Reproduction,
        is_replayed: bool,
    ) -> Findings {
        let is_simulated = self.runner.is_deterministic();
        let nearby = Neighbourhood::new(repro, anomaly, &reproduction.situation);
        let mut repetitions = Vec::new();
        if is_simulated && matches!(repro.faults, Faults::Scripted(_)) && nearby.scenario.faults != repro.faults {
            repetitions.push(nearby.scenario.clone());
        }
        if is_simulated && !is_replayed {
            repetitions.push(repro.clone());
        }
        let unmeasured = if is_simulated { UNMEASURED_RUNS } else { UNMEASURED_REAL_RUNS };
        let needed = reproduction.rate.and_then(Rate::runs_for_a_fix).unwrap_or(unmeasured);
        let progress = Mutex::new(Progress {
            goal: self.goal,
            reproduction,
            repetitions,
            aims: vec![Aim::new(nearby, Vec::new())],
            max_misses: reproduction.rate.and_then(Rate::runs_for_a_miss).unwrap_or(UNMEASURED_MISSES),
            undecided_streak: 0,
            findings: Findings { needed, ..Findings::default() },
        });
        // The rate of real processes is that of the repro itself.
        let repeated = Some(repro).filter(|_| !is_simulated && self.goal == Goal::Answer);
        // A thread ends when no run is due, but the runs in progress may then make further ones necessary.
        let mut started = 0;
        while started < MAX_RUNS {
            let before = lock(&progress).findings.runs;
            pool::for_each(self.jobs, MAX_RUNS - started, &|index| {
                (started + index == 0 || (self.has_time)()) && self.run_next(&progress, repeated)
            });
            match lock(&progress).findings.runs {
                runs if runs == before => break,
                runs => started = runs as usize,
            }
        }
        let mut progress = lock(&progress);
        progress.findings.is_complete = progress.is_complete();
        std::mem::take(&mut progress.findings)
    }

    /// Carries out the next run that is due, and returns whether there was one.
    fn run_next(&self, progress: &Mutex<Progress<'_>>, repeated: Option<&Scenario>) -> bool {
        let Some((aim, scenario)) = lock(progress).next(self.plugins) else { return false };
        let scenario = repeated.cloned().unwrap_or(scenario);
        let mut outcome = None;
        self.runner.admit(&|| !lock(progress).has_ended(), &mut || {
            outcome = self.runner.execute(&scenario, Purpose::Regression, self.is_overdue);
        });
        if let Some(outcome) = &outcome {
            (self.on_run)(&scenario, outcome);
        }
        let mut progress = lock(progress);
        if let Some(index) = aim {
            progress.aims[index].in_progress -= 1;
        }
        let Some(outcome) = outcome else { return false };
        progress.record(aim, scenario, outcome);
        true
    }
}

impl Aim {
    fn new(nearby: Neighbourhood, replaced: Vec<u64>) -> Aim {
        Aim { nearby, replaced, started: 0, in_progress: 0, clean: 0, missed: 0, is_abandoned: false }
    }
}

impl Progress<'_> {
    fn has_ended(&self) -> bool {
        match self.goal {
            Goal::Answer => !self.findings.violations.is_empty() || self.undecided_streak >= MAX_UNDECIDED,
            Goal::Search => self.findings.is_shown,
        }
    }

    fn is_complete(&self) -> bool {
        let mut active = self.aims.iter().filter(|aim| !aim.is_abandoned).peekable();
        self.findings.missing.is_none()
            && active.peek().is_some()
            && active.all(|aim| aim.clean >= self.findings.needed)
    }

    /// The next run, with the position of its aim. The aims take turns.
    fn next(&mut self, plugins: &PluginCatalog<'_>) -> Option<(Option<usize>, Scenario)> {
        if self.has_ended() {
            return None;
        }
        if let Some(scenario) = self.repetitions.pop() {
            return Some((None, scenario));
        }
        let goal = self.goal;
        let needed = self.findings.needed;
        let is_due = |aim: &Aim| goal == Goal::Search || (!aim.is_abandoned && aim.clean + aim.in_progress < needed);
        let due = self.aims.iter_mut().enumerate().filter(|(_, aim)| is_due(aim));
        let (index, aim) = due.min_by_key(|(_, aim)| aim.started)?;
        (aim.started, aim.in_progress) = (aim.started + 1, aim.in_progress + 1);
        Some((Some(index), aim.nearby.run(aim.started.into(), plugins)))
    }

    fn record(&mut self, aim: Option<usize>, scenario: Scenario, outcome: RunOutcome) {
        let _span = tracing::debug_span!("nearby", run = self.findings.runs, seed = scenario.seed, aim).entered();
        let nearby = &self.aims[aim.unwrap_or(0)].nearby;
        let findings = &mut self.findings;
        let sample = nearby.classify(&scenario, &outcome);
        findings.runs += 1;
        self.undecided_streak = if sample == Sample::Undecided { self.undecided_streak + 1 } else { 0 };
        match (sample, aim) {
            (Sample::Shown, _) => {
                findings.shown += 1;
                if !std::mem::replace(&mut findings.is_shown, true) {
                    findings.violations.insert(0, (nearby.anomaly.clone(), scenario, outcome));
                }
            }
            (Sample::Other(checks), _) => {
                findings.other += 1;
                for anomaly in checks.iter().map(|check| check.anomaly()) {
                    if findings.violations.iter().all(|(known, ..)| *known != anomaly) {
                        findings.violations.push((anomaly, scenario.clone(), outcome.clone()));
                    }
                }
            }
            (Sample::Undecided, _) => {
                findings.undecided += 1;
                findings.last_undecided = outcome.undecided.map(|undecided| undecided.to_string());
            }
            (Sample::Clean, Some(index)) => {
                findings.clean += 1;
                self.aims[index].clean += 1;
            }
            (Sample::Missed(faults), Some(index)) => {
                let aim = &mut self.aims[index];
                aim.missed += 1;
                if aim.clean == 0 && aim.missed >= self.max_misses && !aim.is_abandoned {
                    aim.is_abandoned = true;
                    self.replace(index, &faults, &outcome);
                }
            }
            (Sample::Clean | Sample::Missed(_), None) => {}
        }
    }

    /// Adds the aims that stand in for one whose runs all lack the `missing` faults.
    fn replace(&mut self, index: usize, missing: &BTreeSet<u64>, outcome: &RunOutcome) {
        let nearby = self.aims[index].nearby.clone();
        let replaced = self.aims[index].replaced.clone();
        // Later faults may be missing only because they wait for the first.
        let Some(&number) = missing.first() else { return };
        let position = match &nearby.scenario.faults {
            Faults::Scripted(faults) => faults.iter().enumerate().find(|(_, timed)| timed.number == number),
            _ => None,
        };
        let is_replaceable = nearby.situation.triggers.contains(&number) && !replaced.contains(&number);
        let (Some((position, timed)), Some(events), true) = (position, &outcome.events, is_replaceable) else {
            self.findings.missing.get_or_insert(number);
            return;
        };
        let found = replacements::find(timed, events, self.reproduction.events.as_ref());
        let room = MAX_AIMS.saturating_sub(self.aims.len());
        if !found.are_conclusive || found.triggers.len() > room {
            self.findings.missing.get_or_insert(number);
        }
        for trigger in found.triggers.into_iter().take(room) {
            let mut nearby = nearby.clone();
            if let Faults::Scripted(faults) = &mut nearby.scenario.faults {
                faults[position].when = Some(trigger.clone());
            }
            self.findings.replacements.push((number, trigger.event().clone()));
            self.aims.push(Aim::new(nearby, [&replaced[..], &[number]].concat()));
        }
    }
}

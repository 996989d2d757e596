//! Turns a shrunk run of simulated programs into a repro that survives a rebuild, and measures its rate.
//!
//! The smallest failing run often depends on a coincidence that any change to the program undoes. So each trigger is
//! widened as far as the run still fails, and among a few variants the one wins whose nearby runs fail most often.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use duress_fault::{ProgramEvent, TimedFault, Trigger, Window};
use duress_hunt::Rate;
use duress_hunt::{GRACE, Purpose};
use duress_program_sim_api::TrapFiring;
use duress_scenario::{Scenario, Workload};

use super::candidate::{Aim, Candidate};
use super::{Reduction, ShrunkRun};
use crate::hunt::programs::landmarks::Landmarks;
use crate::hunt::programs::nearby::{Neighbourhood, remove_site};
use crate::hunt::programs::outcome::RunOutcome;
use crate::hunt::programs::pin::schedule;
use crate::real::pool::{self, lock};

/// A measurement ends after this many runs for each failing run that it waits for.
const MAX_RUNS_PER_HIT: u32 = 25;
/// The same for a single test. It meets its race at most once, so two preemptions at random places rarely show it.
const MAX_TEST_RUNS_PER_HIT: u32 = 100;
/// The number of seeds with which a variant with more load must fail once.
const LOAD_TRIES: usize = 4;
/// The factor for the original rate, in the variant with the most load. The chance of a race in each request grows with it.
const LOAD_FACTOR: f64 = 10.0;

/// A failing run.
type Variant = (Scenario, RunOutcome, Landmarks);

/// A way to make a shrunk run fail more often.
enum Change {
    /// The last fault waits for a call.
    Aim,
    /// The run gets this multiple of the original load.
    Load(f64),
    /// The run gets this many of the original run's last faults back, and its load.
    LastFaults(usize),
    /// The run gets the faults and the load of its original round back.
    Unshrink,
}

/// The changes that leave the smallest repro come first.
const CHANGES: [Change; 6] = [
    Change::Aim,
    Change::Load(1.0),
    Change::LastFaults(2),
    Change::LastFaults(4),
    Change::Unshrink,
    Change::Load(LOAD_FACTOR),
];

impl Reduction<'_> {
    /// Makes the best run robust, and returns its rate. A measurement waits for `hits` failing runs.
    pub(super) fn harden(&mut self, original: &ShrunkRun, hits: u32) -> Option<Rate> {
        let has_triggers = self.current().faults.iter().any(duress_scheduler::is_precise);
        // A script with times also runs on real processes, so it is preferred if it is reliable.
        if has_triggers {
            let triggered = self.variant();
            if self.improve_with(vec![self.current()], &[Aim::Timed], 1).is_some() {
                if hits == 0 || is_reliable(self.measure(hits, hits)) {
                    return self.rate(hits);
                }
                self.restore(triggered);
            }
            self.widen_triggers();
        }
        if hits == 0 {
            return None;
        }
        let shrunk = self.variant();
        let mut best = (self.measure(hits, hits), self.variant());
        for change in CHANGES {
            if is_reliable(best.0) {
                break;
            }
            if matches!(change, Change::LastFaults(_) | Change::Unshrink) && !is_rare(best.0) {
                continue;
            }
            self.restore(shrunk.clone());
            let still_fails = match change {
                Change::Aim => self.aim_last_fault(),
                Change::Load(factor) => self.add_load(&original.scenario.workload, factor),
                Change::LastFaults(count) => self.restore_last_faults(original, count),
                Change::Unshrink => self.unshrink(original),
            };
            if still_fails {
                let rate = self.measure(hits, hits);
                // The counts are small, and a variant is a larger repro, so it must be clearly better.
                if is_reliable(rate) || rate.shown >= 2 * best.0.shown + 2 {
                    best = (rate, self.variant());
                }
            }
        }
        self.restore(best.1);
        self.rate(hits)
    }

    /// The rate of the best run, if it could be measured at all.
    pub(super) fn rate(&self, hits: u32) -> Option<Rate> {
        let is_test = self.best.scenario.workload.runs_single_test();
        let runs_per_hit = if is_test { MAX_TEST_RUNS_PER_HIT } else { MAX_RUNS_PER_HIT };
        Some(self.measure(hits, hits.saturating_mul(runs_per_hit))).filter(|rate| rate.runs > 0)
    }

    fn variant(&self) -> Variant {
        (self.best.scenario.clone(), self.best.outcome.clone(), self.landmarks.clone())
    }

    fn restore(&mut self, variant: Variant) {
        (self.best.scenario, self.best.outcome, self.landmarks) = variant;
    }

    /// Counts the runs near the best one, in their order, until `hits` of them have shown the violation.
    fn measure(&self, hits: u32, max_runs: u32) -> Rate {
        let shrinker = self.shrinker;
        let mut rate = Rate::default();
        let Some(situation) = &self.best.outcome.situation else { return rate };
        let nearby = Neighbourhood::new(&self.best.scenario, shrinker.anomaly, situation);
        let finished = Mutex::new((Rate::default(), BTreeMap::new()));
        let is_incomplete = || lock(&finished).0.shown < hits;
        let wanted = || shrinker.began.elapsed() < shrinker.time;
        let is_overdue = || shrinker.began.elapsed() > shrinker.time.saturating_add(GRACE);
        pool::for_each(shrinker.trials.jobs, max_runs as usize, &|index| {
            let record = |outcome: RunOutcome| {
                let (rate, outcomes) = &mut *lock(&finished);
                nearby.count(&outcome, rate);
                outcomes.insert(index, outcome);
            };
            let scenario = nearby.run(index as u64 + 1, shrinker.plugins);
            shrinker.trials.run(Purpose::Confirm, &scenario, 0, (&wanted, &is_overdue), &record) && is_incomplete()
        });
        // Counting again in order makes the result independent of the number of jobs.
        for outcome in lock(&finished).1.values().filter(|outcome| !outcome.is_infrastructure()) {
            if rate.shown < hits {
                nearby.count(outcome, &mut rate);
            }
        }
        rate
    }

    /// Replaces each trigger by the widest one with which the run still fails.
    fn widen_triggers(&mut self) {
        // Only the runs of the shrinker record the functions of their events.
        if self.improve_with(vec![self.current()], &[Aim::Unchanged], 1).is_none() {
            return;
        }
        for index in 0..self.current().faults.len() {
            let current = self.current();
            let timed = &current.faults[index];
            if !self.landmarks.faults.trigger_nodes.contains_key(&timed.number) {
                continue;
            }
            let mut firings = self.best.outcome.simulation.iter().flat_map(|record| &record.firings);
            let mut candidates = Vec::new();
            for wider in wider_triggers(timed, firings.find(|firing| firing.fault == timed.number)) {
                let mut candidate = current.clone();
                candidate.faults[index] = wider;
                candidates.push(candidate);
            }
            self.improve_with(candidates, &[Aim::Unchanged], 1);
        }
    }

    /// Makes the last fault with a fixed time wait for the call on a file that came just before it.
    fn aim_last_fault(&mut self) -> bool {
        let is_accepted = self.aimed().is_some_and(|aimed| self.improve_with(vec![aimed], &[Aim::Pinned], 1).is_some());
        if is_accepted {
            self.widen_triggers();
        }
        is_accepted
    }

    fn aimed(&self) -> Option<Candidate> {
        let mut candidate = self.current();
        let events = self.best.outcome.events.as_ref()?;
        let fixed =
            candidate.faults.iter_mut().filter(|timed| timed.when.is_none() && timed.fault.selector().is_some());
        let timed = fixed.max_by_key(|timed| timed.at)?;
        let node = events.faults.hosts.get(&timed.number)?.first()?;
        let (class, time) = events.last_call(node, events.faults.spans.get(&timed.number)?.start)?;
        // The window opens at a whole millisecond, and before the call.
        let delay = Duration::from_millis(time.saturating_sub(Duration::from_micros(100)).as_millis() as u64);
        let earlier = events.count(Some(node), Some(delay), Some(time)).get(&class).copied().unwrap_or(0);
        let event = class.trigger(Some(node.clone()), earlier + 1)?;
        timed.when = Some(Trigger::Within(Box::new(Window { since: None, delay, event, timeout: None })));
        timed.at = Duration::ZERO;
        Some(candidate)
    }

    /// Returns to the original run, or to its last round if that fails alone.
    fn restore_original(&mut self, original: &ShrunkRun) {
        let landmarks = (self.shrinker.landmarks)(&original.scenario, &original.outcome);
        self.restore((original.scenario.clone(), original.outcome.clone(), landmarks));
        self.keep_one_round();
    }

    /// Returns to the last faults of the original run. A fault that one run can do without may still make the bug likelier.
    fn restore_last_faults(&mut self, original: &ShrunkRun, count: usize) -> bool {
        if count <= self.current().faults.len() {
            return false;
        }
        self.restore_original(original);
        if self.round_count() == 1 {
            self.cut_end();
        }
        let still_fails = self.improve(Vec::from_iter(self.with_last_faults(count))).is_some();
        if still_fails {
            self.cut_at_violation();
        }
        still_fails
    }

    /// Returns to the original run, up to its violation. Several rounds would have so many triggers that no other build
    /// reaches the repro's situation.
    fn unshrink(&mut self, original: &ShrunkRun) -> bool {
        let shrunk_faults = self.current().faults.len();
        self.restore_original(original);
        self.remove_rounds();
        if self.best.scenario.rounds().count() > 1 || schedule(&self.best.scenario).len() <= shrunk_faults {
            return false;
        }
        self.cut_at_violation();
        true
    }

    /// Gives the run a multiple of the original load, because a race needs requests at the same time.
    fn add_load(&mut self, original: &Workload, factor: f64) -> bool {
        let mut loaded = self.current().edited(|scenario| scenario.workload = original.clone());
        loaded.scenario.workload.set_rate(original.rate().map(|rate| rate * factor));
        // More load could be the cause of a failure to recover.
        if loaded.scenario.workload == self.best.scenario.workload || (factor > 1.0 && self.first.is_liveness()) {
            return false;
        }
        if loaded.faults.is_empty() {
            let time = loaded.scenario.duration.div_f64(factor);
            loaded = loaded.ending_at(time, &self.landmarks);
        }
        self.improve_with(vec![loaded], &[Aim::Pinned], LOAD_TRIES).is_some()
    }
}

/// Whether at least half of the runs have shown the violation.
fn is_reliable(rate: Rate) -> bool {
    rate.shown > 0 && rate.shown * 2 >= rate.runs
}

/// Whether less than a quarter of the runs have shown the violation. Above that, a few dozen runs can check a fix, and
/// further faults would only hide the cause.
fn is_rare(rate: Rate) -> bool {
    rate.shown == 0 || rate.shown * 4 < rate.runs
}

/// The fault with other descriptions of the event that has fired its trigger, the widest first.
fn wider_triggers(timed: &TimedFault, firing: Option<&TrapFiring>) -> Vec<TimedFault> {
    let mut anywhere = timed.clone();
    remove_site(&mut anywhere);
    let edited = |edit: &dyn Fn(&mut Trigger)| {
        let mut copy = anywhere.clone();
        copy.when.iter_mut().for_each(|when| edit(when.event_mut()));
        copy
    };
    let mut descriptions = Vec::new();
    match (timed.when.as_ref().map(Trigger::event), firing) {
        (Some(Trigger::Program { event: ProgramEvent::Disk { site: Some(_), .. }, .. }), Some(firing)) => {
            descriptions.push(anywhere.clone());
            if let Some(function) = &firing.function {
                descriptions.push(edited(&|trigger| {
                    if let Trigger::Program { caller, .. } = trigger {
                        *caller = Some(function.into());
                    }
                }));
            }
            descriptions.push(edited(&|trigger| {
                if let Trigger::Program { nth, .. } = trigger {
                    *nth = firing.occurrence;
                }
            }));
        }
        (
            Some(Trigger::Program { event: ProgramEvent::Function(_), .. }),
            Some(TrapFiring { function: Some(name), .. }),
        ) => {
            descriptions.push(edited(&|trigger| {
                if let Trigger::Program { event, .. } = trigger {
                    *event = ProgramEvent::Function(name.into());
                }
            }));
            descriptions.push(timed.clone());
        }
        _ => descriptions.push(timed.clone()),
    }
    // After a timeout, a fault would strike in another situation.
    let mut wider: Vec<TimedFault> = descriptions.iter().cloned().map(without_timeout).collect();
    wider.extend(descriptions.pop());
    wider.dedup();
    wider.retain(|one| one != timed);
    wider
}

fn without_timeout(mut timed: TimedFault) -> TimedFault {
    if let Some(Trigger::Within(window)) = &mut timed.when {
        window.timeout = None;
    }
    timed
}

//! The runs near a repro of programs. A hunt measures how often they show the violation, and a check of a later build
//! draws from the same runs.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_checker_api::Class;
use duress_core::plugin::PluginCatalog;
use duress_fault::{ProgramEvent, TimedFault, Trigger};
use duress_hunt::Rate;
use duress_hunt::{Anomaly, FailedCheck, Neighbour, Property, remove_known};
use duress_scenario::{Faults, Scenario};
use tracing::debug;

use super::outcome::RunOutcome;
use super::pin::{schedule, whole_millis};
use super::races::preemption_mut;
use super::swarm::{script, validated};
use crate::check::known_findings;
use crate::replay::Situation;

/// The time that is added after the last fault, because a repro ends at its violation.
const EXTRA_TIME: Duration = Duration::from_secs(2);
/// The load that a run has at least, if it has more than the repro.
const MIN_RATE: f64 = 40.0;
const MIN_CONCURRENCY: u16 = 4;
/// The changes to a trigger's occurrence, because a rebuild may add or remove a few of its events. Runs take them in turn, so
/// that a short check leaves none out.
const OCCURRENCE_SHIFTS: [i32; 9] = [0, 1, 0, -1, 0, 2, 0, -2, 3];
/// The factor for the timeouts of triggers, in the runs with more load.
const TIMEOUT_FACTOR: u32 = 4;

/// The evidence of one run about a repro's bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Sample {
    /// It has the repro's violation.
    Shown,
    /// It has these other violations, none of which is a known finding.
    Other(Vec<FailedCheck>),
    /// It has reached the situation without a violation.
    Clean,
    /// It lacks these faults, or has them only after the timeouts of their triggers.
    Missed(BTreeSet<u64>),
    /// It has no verdict.
    Undecided,
}

/// A repro, as the source of nearby runs.
#[derive(Clone)]
pub(super) struct Neighbourhood {
    /// The repro's scenario, with a script of faults.
    pub(super) scenario: Scenario,
    pub(super) anomaly: Anomaly,
    /// The faults and triggers that a run must have to count.
    pub(super) situation: Situation,
}

impl Neighbourhood {
    /// Call sites are left out of the triggers, because any rebuild changes them. For the same reason, preemptions
    /// are widened, and they last to the end so that more requests meet them.
    pub(super) fn new(repro: &Scenario, anomaly: &Anomaly, situation: &Situation) -> Neighbourhood {
        let mut scenario = repro.clone();
        let mut situation = situation.clone();
        if let Faults::Planned(_) = scenario.faults {
            // Another seed would draw other faults from a plan. A limit applies only to the faults as written.
            if !Property::from_name(&anomaly.checker).is_limit() {
                scenario.faults = script(schedule(repro));
            }
            situation = Situation::default();
        }
        if let Faults::Scripted(faults) = &mut scenario.faults {
            faults.iter_mut().for_each(remove_site);
            for timed in faults.iter_mut() {
                let Some(preemption) = preemption_mut(timed) else { continue };
                *preemption = preemption.widened();
                timed.duration = timed.duration.max(repro.duration.saturating_sub(timed.at));
            }
        }
        Neighbourhood { scenario, anomaly: anomaly.clone(), situation }
    }

    /// The run with this number, which starts at 1. Each has a seed of its own, so the runs are independent.
    pub(super) fn run(&self, number: u64, plugins: &PluginCatalog<'_>) -> Scenario {
        let repro = &self.scenario;
        let property = Property::from_name(&self.anomaly.checker);
        let first = repro.seed.unwrap_or_default();
        let seed = first.wrapping_add(number);
        let reseeded = Scenario { seed: Some(seed), ..repro.clone() };
        // A limit says nothing about a run with other times or another load, and a single test has neither.
        if property.is_limit() || repro.workload.runs_single_test() {
            return reseeded;
        }
        let mut neighbour = Neighbour::new(first, number);
        let extra_time = if repro.faults == Faults::None { EXTRA_TIME.min(repro.duration / 4) } else { EXTRA_TIME };
        let mut scenario = Scenario { duration: whole_millis(repro.duration + extra_time), ..reseeded.clone() };
        if let Faults::Scripted(faults) = &repro.faults {
            if !repro.steps.is_empty() || repro.rounds().count() > 1 {
                neighbour.delay = Duration::ZERO;
            }
            let rounds = repro.rounds();
            let mut faults = rounds.join(rounds.split(faults).iter().map(|faults| neighbour.moved(faults)).collect());
            faults.sort_by_key(|timed| timed.number);
            shift_occurrence(&mut faults, number as usize);
            if neighbour.has_load {
                faults.iter_mut().for_each(extend_timeout);
            }
            scenario.faults = Faults::Scripted(faults);
            scenario.duration += neighbour.delay;
        }
        // More load could be the cause of a failure to recover.
        if neighbour.has_load && property != Property::Unavailable {
            let workload = &mut scenario.workload;
            workload.set_rate(workload.rate().map(|rate| rate.max(MIN_RATE)));
            workload.set_concurrency(workload.concurrency().max(MIN_CONCURRENCY));
        }
        validated(&scenario, plugins).unwrap_or(reseeded)
    }

    pub(super) fn classify(&self, scenario: &Scenario, outcome: &RunOutcome) -> Sample {
        if outcome.showing(&self.anomaly).is_some() {
            debug!("the run has the repro's violation");
            return Sample::Shown;
        }
        let mut others = outcome.failed.clone();
        remove_known(&known_findings(&self.scenario), &mut others);
        if !others.is_empty() {
            // More load than the user has asked for could be the cause of a failure to recover.
            let has_more_load = scenario.workload != self.scenario.workload;
            others.retain(|check| !has_more_load || check.class != Class::Unavailable);
            debug!(counted = others.len(), has_more_load, "the run has other violations");
            return if others.is_empty() { Sample::Undecided } else { Sample::Other(others) };
        }
        let Some(reached) = outcome.situation.as_ref().filter(|_| outcome.is_complete()) else {
            debug!("the run does not count: it is incomplete");
            return Sample::Undecided;
        };
        let missing = self.situation.missing_from(reached);
        if !missing.is_empty() {
            debug!(faults = ?missing, "the run does not count: faults did not strike as recorded");
            return Sample::Missed(missing);
        }
        // A run with a known finding is not `undecided`, whatever it lacks.
        let has_gap = outcome.undecided.is_some() || (outcome.has_unmet && !outcome.failed.is_empty());
        let lacks_input = outcome.unchecked_invariants.contains(&self.anomaly.signature);
        if has_gap || lacks_input {
            debug!(has_gap, lacks_input, "the run does not count: it has no verdict");
            return Sample::Undecided;
        }
        debug!("the run counts: it reached the situation and passed");
        Sample::Clean
    }

    /// Adds a run of the program with the bug to a rate.
    pub(super) fn count(&self, outcome: &RunOutcome, rate: &mut Rate) {
        rate.runs += 1;
        if outcome.situation.as_ref().is_some_and(|reached| self.situation.missing_from(reached).is_empty()) {
            rate.reached += 1;
            rate.shown += u32::from(outcome.showing(&self.anomaly).is_some());
        }
    }
}

pub(super) fn remove_site(timed: &mut TimedFault) {
    if let Some(Trigger::Program { event: ProgramEvent::Disk { site, .. }, .. }) =
        timed.when.as_mut().map(Trigger::event_mut)
    {
        *site = None;
    }
}

/// Changes the occurrence of one trigger. The next trigger has its turn once this one has had all changes.
fn shift_occurrence(faults: &mut [TimedFault], number: usize) {
    let mut occurrences = Vec::new();
    for when in faults.iter_mut().filter_map(|timed| timed.when.as_mut()) {
        if let Trigger::Program { nth, .. } | Trigger::Logs { nth, .. } = when.event_mut() {
            occurrences.push(nth);
        }
    }
    let round = number / OCCURRENCE_SHIFTS.len();
    let step = number % OCCURRENCE_SHIFTS.len();
    let Some(position) = round.checked_rem(occurrences.len()) else { return };
    *occurrences[position] = occurrences[position].saturating_add_signed(OCCURRENCE_SHIFTS[step]).max(1);
}

fn extend_timeout(timed: &mut TimedFault) {
    if let Some(Trigger::Within(window)) = &mut timed.when {
        window.timeout = window.timeout.map(|timeout| timeout.saturating_mul(TIMEOUT_FACTOR));
    }
}

//! An edited copy of a failing run, and the ways of turning it into a scenario.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::history::Host;
use duress_fault::{Fault, Grudge, Leeway, Selector, TimedFault, Trigger, TriggerRole};
use duress_scenario::{Faults, Scenario};

use crate::hunt::programs::landmarks::Landmarks;
use crate::hunt::programs::pin::{self, Injection, schedule, whole_millis};

/// A fault that starts within this time of an election probably depends on it.
const ELECTION_WINDOW: Duration = Duration::from_millis(250);
/// The shortest duration of a scenario.
const MIN_TIME: Duration = Duration::from_secs(1);

/// The way in which a candidate's faults choose their victims and times.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Aim {
    /// As in the scenario of the failing run.
    Unchanged,
    /// Random victims become those of the failing run, or the leader if they had that role.
    Pinned,
    /// Pinned, with times in whole milliseconds.
    Rounded,
    /// Every fault that hit the leader follows that role, and one that came just after an election waits for it.
    Triggered,
}

/// A scenario whose faults still have the numbers of the failing run.
#[derive(Clone)]
pub(super) struct Candidate {
    /// Everything but the faults.
    pub(super) scenario: Scenario,
    /// The faults, in the order of their numbers.
    pub(super) faults: Vec<TimedFault>,
}

impl Candidate {
    /// The run of `scenario` that had these landmarks.
    pub(super) fn new(scenario: &Scenario, landmarks: &Landmarks) -> Candidate {
        let mut faults = schedule(scenario);
        faults.sort_by_key(|timed| timed.number);
        // A script cannot postpone a fault, as a plan can.
        for timed in faults.iter_mut().filter(|timed| timed.leeway != Leeway::None) {
            let latest = scenario.time.saturating_sub(timed.lasts);
            timed.at = landmarks.start(timed).map_or(timed.at, |start| start.min(latest));
        }
        let mut scenario = scenario.clone();
        // A smaller run must still get a verdict once the bug is fixed.
        scenario.limits.min_ok = scenario.limits.min_ok.min(1);
        Candidate { scenario, faults }
    }

    /// A copy with an edited scenario.
    pub(super) fn edited(&self, edit: impl FnOnce(&mut Scenario)) -> Candidate {
        let mut candidate = self.clone();
        edit(&mut candidate.scenario);
        candidate
    }

    /// A copy with only the faults that `keep` accepts.
    pub(super) fn with_faults(&self, keep: impl Fn(&TimedFault) -> bool) -> Candidate {
        Candidate { faults: self.faults.iter().filter(|timed| keep(timed)).cloned().collect(), ..self.clone() }
    }

    /// Ends the run no later than `time`. Faults that are active then are healed.
    pub(super) fn ending_at(mut self, time: Duration, landmarks: &Landmarks) -> Candidate {
        let time = whole_millis(time).max(MIN_TIME).min(self.scenario.time);
        self.faults.retain_mut(|timed| {
            let left = time.saturating_sub(landmarks.start(timed).unwrap_or(time));
            timed.lasts = timed.lasts.min(left);
            left >= Duration::from_millis(1)
        });
        self.scenario.steps.retain(|step| step.at < time);
        self.scenario.time = time;
        self
    }

    /// A copy that starts its faults earlier, and ends earlier, by the same amount.
    pub(super) fn shifted(&self, by: Duration) -> Candidate {
        let mut candidate = self.edited(|scenario| scenario.time = scenario.time.saturating_sub(by).max(MIN_TIME));
        for timed in candidate.faults.iter_mut().filter(|timed| timed.when.is_none()) {
            timed.at = timed.at.saturating_sub(by);
        }
        candidate
    }

    /// Renames the hosts that faults name. A host without a new name is left out, as is a fault that has none left.
    pub(super) fn renamed(mut self, rename: impl Fn(&Host) -> Option<Host>) -> Candidate {
        let names = |selector: &mut Selector| {
            let Selector::Names(names) = selector else { return true };
            *names = names.iter().filter_map(&rename).collect();
            !names.is_empty()
        };
        self.faults.retain_mut(|timed| {
            if let Some(Trigger::Becomes { node, .. } | Trigger::Logs { node, .. }) = &mut timed.when {
                *node = node.as_ref().and_then(&rename);
            }
            match &mut timed.fault {
                Fault::Links { grudge: Grudge::Links { links, .. }, .. } => {
                    *links = links.iter().filter_map(|(from, to)| rename(from).zip(rename(to))).collect();
                    !links.is_empty()
                }
                Fault::Links { grudge: Grudge::Between { groups, .. }, .. } => {
                    groups.retain_mut(|(from, to)| names(from) && names(to));
                    !groups.is_empty()
                }
                Fault::Links { .. } => true,
                Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => names(selector),
            }
        });
        self
    }

    /// The scenario to run. `injections` and `landmarks` are those of the failing run.
    pub(super) fn to_scenario(&self, aim: Aim, injections: &[Injection], landmarks: &Landmarks) -> Scenario {
        // Numbers key the random decisions of a fault, so their order is kept.
        let numbers: BTreeMap<u64, u64> = self.faults.iter().map(|timed| timed.number).zip(1..).collect();
        let nodes = self.scenario.node_names();
        let build = |original: &TimedFault| {
            let mut timed = original.clone();
            if aim != Aim::Unchanged {
                pin::pin_victims(&mut timed, injections, &nodes);
            }
            if aim == Aim::Triggered {
                pin::follow_leader(&mut timed, injections, &nodes);
                self.follow_election(&mut timed, landmarks);
            }
            if let Some(Trigger::Faults { numbers: awaited, .. }) = &mut timed.when {
                let renumbered: Option<_> = awaited.iter().map(|number| numbers.get(number).copied()).collect();
                match renumbered {
                    Some(renumbered) => *awaited = renumbered,
                    None => {
                        let latest = self.scenario.time.saturating_sub(timed.lasts);
                        (timed.when, timed.at) = (None, landmarks.start(original).unwrap_or(timed.at).min(latest));
                    }
                }
            }
            if aim == Aim::Rounded {
                let end = whole_millis(timed.end());
                timed.at = whole_millis(timed.at);
                timed.lasts = end - timed.at;
            }
            TimedFault { number: numbers[&original.number], ..timed }
        };
        let faults: Vec<TimedFault> = self.faults.iter().map(build).collect();
        let faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
        Scenario { faults, ..self.scenario.clone() }
    }

    /// Makes a fault that came just after an election wait for that election.
    fn follow_election(&self, timed: &mut TimedFault, landmarks: &Landmarks) {
        let Some(start) = landmarks.starts.get(&timed.number).filter(|_| timed.when.is_none()) else { return };
        // An election probably goes away with the last fault before it.
        let remains = |election: &&Duration| {
            let cause = landmarks.starts.iter().filter(|(_, at)| at < election).max_by_key(|(_, at)| **at);
            cause.is_none_or(|(number, _)| self.faults.iter().any(|kept| kept.number == *number))
        };
        let elections: Vec<_> = landmarks.elections.iter().filter(|at| *at <= start).filter(remains).collect();
        if let Some(delay) = elections.last().map(|at| *start - **at).filter(|delay| *delay <= ELECTION_WINDOW) {
            let trigger = Trigger::Becomes { node: None, role: TriggerRole::Primary, nth: elections.len() as u32 };
            (timed.when, timed.at) = (Some(trigger), Duration::from_millis(delay.as_millis() as u64));
        }
    }
}

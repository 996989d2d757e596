//! An edited copy of a failing run, and the ways of turning it into a scenario.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_fault::{Leeway, Selector, TimedFault, Trigger, TriggerRole, Window};
use duress_hunt::reduce::Input;
use duress_scenario::{Faults, Scenario};

use crate::hunt::programs::landmarks::{FaultTimes, Landmarks};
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
    /// Pinned, and every fault starts at the time at which it did.
    Timed,
}

/// A scenario whose faults still have the numbers of the failing run.
#[derive(Clone)]
pub(super) struct Candidate {
    /// Everything but the faults.
    pub(super) scenario: Scenario,
    /// The faults, in the order of their numbers.
    pub(super) faults: Vec<TimedFault>,
}

impl Input for Candidate {
    fn scenario_mut(&mut self) -> &mut Scenario {
        &mut self.scenario
    }

    fn faults_mut(&mut self) -> &mut Vec<TimedFault> {
        &mut self.faults
    }
}

impl Candidate {
    /// The run of `scenario` that had these landmarks.
    pub(super) fn new(scenario: &Scenario, landmarks: &Landmarks) -> Candidate {
        let mut faults = schedule(scenario);
        faults.sort_by_key(|timed| timed.number);
        // A script cannot postpone a fault, as a plan can.
        for timed in faults.iter_mut().filter(|timed| timed.leeway != Leeway::None) {
            let latest = scenario.duration.saturating_sub(timed.duration);
            timed.at = landmarks.start(timed).map_or(timed.at, |start| start.min(latest));
        }
        let mut scenario = scenario.clone();
        // A violation or an outage ends a run, and its later rounds never begin.
        if let Some(clock) = landmarks.clock.as_ref().filter(|clock| clock.rounds.count() > 1) {
            let mut rounds = clock.rounds.split(&faults);
            rounds.truncate(clock.begun_rounds().max(1));
            (faults, scenario.duration) = (clock.rounds.join(rounds), clock.scheduled_end());
            faults.sort_by_key(|timed| timed.number);
        }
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
        let time = whole_millis(time).max(MIN_TIME).min(self.scenario.duration);
        self.faults.retain_mut(|timed| {
            let waiting = || Some(landmarks.onset(timed).filter(|_| timed.when.is_some())? + timed.at);
            let left = time
                .saturating_sub(landmarks.start(timed).filter(|start| *start < time).or_else(waiting).unwrap_or(time));
            timed.duration = timed.duration.min(left);
            left >= Duration::from_millis(1)
        });
        self.scenario.steps.retain(|step| step.at < time);
        self.scenario.duration = time;
        self
    }

    /// A copy that starts its faults earlier, and ends earlier, by the same amount.
    pub(super) fn shifted(&self, by: Duration) -> Candidate {
        let mut candidate =
            self.edited(|scenario| scenario.duration = scenario.duration.saturating_sub(by).max(MIN_TIME));
        candidate.faults.iter_mut().filter_map(TimedFault::fixed_time_mut).for_each(|at| *at = at.saturating_sub(by));
        candidate
    }

    /// The first of the times that count from the start of the main phase.
    pub(super) fn first_fixed_time(&self) -> Option<Duration> {
        self.faults.iter().filter_map(TimedFault::fixed_time).min()
    }

    /// Gives fixed times to the faults that wait for removed ones, and to those that `is_timed` selects.
    pub(super) fn detached(&self, landmarks: &Landmarks, is_timed: impl Fn(&TimedFault) -> bool) -> Candidate {
        let is_kept = |number: &u64| self.faults.iter().any(|timed| timed.number == *number);
        let detach = |timed: &TimedFault| {
            let Some(when) = &timed.when else { return timed.clone() };
            let is_attached = when.awaited().is_none_or(|(numbers, _)| numbers.iter().all(is_kept));
            let latest = self.scenario.duration.saturating_sub(timed.duration);
            match when.window().filter(|window| window.since.is_some()) {
                _ if is_attached && !is_timed(timed) => timed.clone(),
                Some(window) if !is_timed(timed) => {
                    let delay = landmarks.onset(timed).unwrap_or(latest).min(latest.saturating_sub(timed.at));
                    let window = Window { since: None, delay, ..window.clone() };
                    TimedFault { when: Some(Trigger::Within(Box::new(window))), ..timed.clone() }
                }
                _ => {
                    let FaultTimes { trigger_nodes, hosts, .. } = &landmarks.faults;
                    let hit = hosts.get(&timed.number).filter(|_| timed.fault.selector().is_some());
                    let node = trigger_nodes.get(&timed.number).or_else(|| hit?.first());
                    let node = node.map_or(Selector::One, |node| Selector::Names(vec![node.clone()]));
                    let at = landmarks.start(timed).unwrap_or(timed.at).min(latest);
                    TimedFault { when: None, at, fault: timed.fault.with_trigger_node(&node), ..timed.clone() }
                }
            }
        };
        Candidate { faults: self.faults.iter().map(detach).collect(), ..self.clone() }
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
            if let Some(awaited) = timed.when.as_mut().and_then(Trigger::awaited_mut) {
                *awaited = awaited.iter().filter_map(|number| numbers.get(number).copied()).collect();
            }
            if aim == Aim::Rounded {
                let end = whole_millis(timed.end());
                timed.at = whole_millis(timed.at);
                timed.duration = end - timed.at;
            }
            TimedFault { number: numbers[&original.number], ..timed }
        };
        let is_timed = |timed: &TimedFault| match aim {
            // A fault in the start-up has no time in the main phase.
            Aim::Timed => landmarks.start(timed).is_some_and(|start| !start.is_zero()),
            Aim::Pinned | Aim::Triggered => landmarks.has_timed_out(timed),
            Aim::Unchanged | Aim::Rounded => false,
        };
        let faults: Vec<TimedFault> = self.detached(landmarks, is_timed).faults.iter().map(build).collect();
        let faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
        let mut scenario = Scenario { faults, ..self.scenario.clone() };
        scenario.limits.round.take_if(|round| *round >= scenario.duration);
        scenario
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
            let trigger = Trigger::Becomes { node: None, role: TriggerRole::Leader, nth: elections.len() as u32 };
            (timed.when, timed.at) = (Some(trigger), Duration::from_millis(delay.as_millis() as u64));
        }
    }
}

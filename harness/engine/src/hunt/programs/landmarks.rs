//! The moments of a failing run that tell the shrinker where to cut and what a fault was aimed at.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::Run;
use duress_core::history::{Event, EventKind, Host, Stage, Time};
use duress_fault::{Kind, TimedFault};
use duress_hunt::aiming::{Span, opening};
use duress_scenario::Scenario;
use duress_scheduler::TRIGGERS_FAULT;

use super::clock::ScheduleClock;

/// A fault that started later than this after its time had to wait for a victim.
const MAX_LATENESS: Duration = Duration::from_millis(50);

/// When the faults of a run came, and what fired their triggers.
#[derive(Clone, Debug, Default)]
pub(super) struct FaultTimes {
    pub(super) spans: BTreeMap<u64, Span>,
    /// The node whose event fired each precise trigger. One that timed out has none.
    pub(super) trigger_nodes: BTreeMap<u64, Host>,
    /// The faults that hit that node.
    pub(super) hits: BTreeSet<u64>,
    /// The hosts of each fault.
    pub(super) hosts: BTreeMap<u64, Vec<Host>>,
}

impl FaultTimes {
    pub(super) fn new(events: &[Event], clock: &ScheduleClock) -> FaultTimes {
        let mut times = FaultTimes::default();
        for Event { time, kind } in events {
            if clock.round_at(time.0).is_none() && !clock.is_startup(time.0) {
                continue;
            }
            let at = clock.on_schedule(time.0);
            match kind {
                EventKind::Fact(fact) if fact.what == TRIGGERS_FAULT => {
                    times.trigger_nodes.extend(fact.value.as_u64().map(|number| (number, fact.node.clone())));
                }
                EventKind::Fault(fault) if Kind::named(&fault.kind).is_none() => {}
                EventKind::Fault(fault) if fault.stage == Stage::Start => {
                    times.spans.entry(fault.fault).or_insert(Span { start: at, end: None });
                    times.hosts.entry(fault.fault).or_insert_with(|| fault.hosts.clone());
                    let mut hosts = fault.hosts.iter().chain(fault.links.iter().flat_map(|(from, to)| [from, to]));
                    let node = times.trigger_nodes.get(&fault.fault);
                    times.hits.extend(hosts.any(|host| Some(host) == node).then_some(fault.fault));
                }
                EventKind::Fault(fault) => _ = times.spans.entry(fault.fault).and_modify(|span| span.end = Some(at)),
                _ => {}
            }
        }
        times
    }
}

/// The course of a run, on the clock of its schedule.
#[derive(Clone, Debug, Default)]
pub(super) struct Landmarks {
    /// The time at which the violation was complete, if that is known and lies in the main phase.
    pub(super) violation: Option<Duration>,
    /// The start of each fault that was injected, by number.
    pub(super) starts: BTreeMap<u64, Duration>,
    pub(super) faults: FaultTimes,
    /// The times at which a node became the leader.
    pub(super) elections: Vec<Duration>,
    /// The largest number of nodes that had a fault of their own at once. `None` if the run is not on record.
    pub(super) max_affected: Option<usize>,
    /// `None` if the run is not on record.
    pub(super) clock: Option<ScheduleClock>,
}

impl Landmarks {
    /// The landmarks of a run, whose violation was complete at the given time.
    pub(super) fn new(run: &Run<'_>, violation: Option<Time>, scenario: &Scenario) -> Landmarks {
        let clock = ScheduleClock::new(run.events, scenario.rounds());
        let nodes = scenario.node_names();
        let violation = violation.filter(|at| at.0 < clock.end() && clock.round_at(at.0).is_some());
        let mut landmarks = Landmarks { violation: violation.map(|at| clock.on_schedule(at.0)), ..Default::default() };
        let mut active = BTreeMap::new();
        let mut terms = BTreeMap::new();
        let mut max_affected = 0;
        for event in run.events {
            let at = clock.on_schedule(event.time.0);
            match &event.kind {
                EventKind::Fault(fault) if Kind::named(&fault.kind).is_none() => {}
                EventKind::Fault(fault) if fault.stage == Stage::Start => {
                    landmarks.starts.entry(fault.fault).or_insert(at);
                    if fault.links.is_empty() {
                        active.insert(fault.fault, &fault.hosts);
                    }
                    let hosts = active.values().copied().flatten().filter(|host| nodes.contains(host));
                    max_affected = max_affected.max(hosts.collect::<BTreeSet<_>>().len());
                }
                EventKind::Fault(fault) => _ = active.remove(&fault.fault),
                EventKind::Observation(report) if report.role.is_some() => {
                    let term = report.leads.then_some(report.term);
                    if terms.insert(&report.node, term) != Some(term) && report.leads && !clock.is_startup(event.time.0)
                    {
                        landmarks.elections.push(at);
                    }
                }
                _ => {}
            }
        }
        let faults = FaultTimes::new(run.events, &clock);
        Landmarks { max_affected: Some(max_affected), faults, clock: Some(clock), ..landmarks }
    }

    /// The time at which a fault started, or should have. `None` if its trigger is not known to have fired.
    pub(super) fn start(&self, timed: &TimedFault) -> Option<Duration> {
        let actual = self.starts.get(&timed.number).copied();
        match timed.when {
            None => actual.filter(|actual| *actual > timed.at + MAX_LATENESS).or(Some(timed.at)),
            Some(_) => actual,
        }
    }

    /// Whether a fault has started without the event that it waited for. Only a fault with a timeout waits until a
    /// membership change is safe, so administrative faults do not count.
    pub(super) fn has_timed_out(&self, timed: &TimedFault) -> bool {
        let has_fired = self.faults.trigger_nodes.contains_key(&timed.number);
        timed.has_timeout() && !has_fired && self.start(timed).is_some() && !timed.fault.kind().is_admin()
    }

    /// The time from which a fault affected the run. A trap changes a run as soon as it is set.
    pub(super) fn onset(&self, timed: &TimedFault) -> Option<Duration> {
        let window = timed.when.as_ref().filter(|when| when.window().is_some());
        window.and_then(|when| opening(when, &self.faults.spans)).or_else(|| self.start(timed))
    }

    /// The time at which the last of `faults` was healed.
    pub(super) fn last_heal(&self, faults: &[TimedFault]) -> Duration {
        faults.iter().filter_map(|timed| Some(self.start(timed)? + timed.duration)).max().unwrap_or_default()
    }
}

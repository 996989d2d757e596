//! Turns the random choices of a run's faults into explicit ones.
//!
//! A fault's victims depend on its position in the scenario, which changes when other faults are removed. A fault that
//! hit the leader is aimed at that role, because another node may win the election in the next run.

use std::time::Duration;

use duress_core::history::{Event, EventKind, Evidence, FaultEvent, Host, Stage, Time};
use duress_core::seed::Seed;
use duress_fault::{Fault, Grudge, Selector, TimedFault};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

/// A fault as it was injected.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Injection {
    pub(super) event: FaultEvent,
    /// The most recently elected node that still claimed to lead.
    pub(super) leader: Option<Host>,
}

pub(super) fn injections(events: &[Event]) -> Vec<Injection> {
    let mut leaders = Vec::new();
    let mut injected = Vec::new();
    for event in events {
        match &event.kind {
            EventKind::Observation(report) if report.role.is_some() && !report.leads => {
                leaders.retain(|node| *node != report.node);
            }
            EventKind::Observation(report) if report.leads && !leaders.contains(&report.node) => {
                leaders.push(report.node.clone());
            }
            EventKind::Fault(event) if event.stage == Stage::Start => {
                injected.push(Injection { event: event.clone(), leader: leaders.last().cloned() });
            }
            EventKind::Evidence(evidence) if evidence.measured.contains_key(Evidence::NOT_INJECTED) => {
                injected.retain(|injection: &Injection| injection.event.fault != evidence.fault);
            }
            _ => {}
        }
    }
    injected
}

/// The schedule of a scenario that has a seed.
pub(super) fn schedule(scenario: &Scenario) -> Vec<TimedFault> {
    scenario.schedule(Seed(scenario.seed.unwrap_or_default())).faults().to_vec()
}

/// Rounds up to milliseconds, which is finer than the timing of real faults. Only zero becomes zero.
pub(super) fn whole_millis(time: Duration) -> Duration {
    Duration::new(time.as_secs(), time.subsec_nanos().div_ceil(1_000_000) * 1_000_000)
}

/// The scenario's schedule with the victims that a run chose.
pub(super) fn pinned(scenario: &Scenario, injected: &[Injection]) -> Vec<TimedFault> {
    let nodes = scenario.node_names();
    let pin = |mut timed: TimedFault| {
        pin_victims(&mut timed, injected, &nodes);
        TimedFault { at: whole_millis(timed.at), duration: whole_millis(timed.duration), ..timed }
    };
    schedule(scenario).into_iter().map(pin).collect()
}

/// Gives a fault with random victims those that it had in a run. Its times stay as they are.
pub(super) fn pin_victims(timed: &mut TimedFault, injected: &[Injection], nodes: &[Host]) {
    let injection = injected.iter().find(|injection| injection.event.fault == timed.number);
    if let Some(Injection { event, .. }) = injection.filter(|_| is_random(&timed.fault)) {
        let start = Event { time: Time::default(), kind: EventKind::Fault(event.clone()) };
        *timed = duress_hunt::resolve_selectors(std::slice::from_ref(timed), &[start]).remove(0);
        follow_leader(timed, injected, nodes);
    }
}

/// Aims a fault at the leader, if it hit only that node in a run.
pub(super) fn follow_leader(timed: &mut TimedFault, injected: &[Injection], nodes: &[Host]) {
    let injection = injected.iter().find(|injection| injection.event.fault == timed.number);
    let Some(Injection { event, leader: Some(leader) }) = injection else { return };
    match &mut timed.fault {
        Fault::Hosts { selector, .. } | Fault::Admin { selector, .. }
            if event.hosts == std::slice::from_ref(leader) =>
        {
            *selector = Selector::Leader;
        }
        Fault::Links { grudge, .. } if isolates(event, leader, nodes) => *grudge = Grudge::LeaderAlone,
        _ => {}
    }
}

fn is_random(fault: &Fault) -> bool {
    let is_explicit = |grudge: &Grudge| matches!(grudge, Grudge::Links { .. } | Grudge::Between { .. });
    matches!(fault.selector(), Some(Selector::One | Selector::Minority | Selector::Majority))
        || fault.grudge().is_some_and(|grudge| !grudge.needs_leader() && !is_explicit(grudge))
}

/// Whether a fault hit exactly the links between `node` and all other nodes.
fn isolates(event: &FaultEvent, node: &Host, nodes: &[Host]) -> bool {
    let is_peer_link =
        |(from, to): &(Host, Host)| (from == node && nodes.contains(to)) || (to == node && nodes.contains(from));
    event.links.len() + 2 == 2 * nodes.len() && event.links.iter().all(is_peer_link)
}

//! Edits of a case that the shrinking passes share.

use std::time::Duration;

use duress_core::history::{Event, EventKind, FaultEvent, Phase, Stage};
use duress_fault::{Fault, Grudge, Selector, Sides, Trigger};
use duress_machine_sim::TimedFault;
use duress_scenario::Workload;

use crate::case::grudge_of;

/// Sets the number of slots, and keeps the rate per slot.
pub(super) fn set_concurrency(workload: &mut Workload, count: u16) {
    let before = f64::from(workload.concurrency());
    workload.set_rate(workload.rate().map(|rate| rate * f64::from(count) / before));
    workload.set_concurrency(count);
}

/// Merges two untriggered, lasting faults that are equal or differ only in their links.
pub(super) fn merge(one: &TimedFault, other: &TimedFault) -> Option<TimedFault> {
    if one.when.is_some() || other.when.is_some() || one.duration.is_zero() || other.duration.is_zero() {
        return None;
    }
    let fault = match (&one.fault, &other.fault) {
        (one, other) if one == other => one.clone(),
        (
            Fault::Links { grudge: Grudge::Links { links, one_way }, clients, effect, port },
            Fault::Links {
                grudge: Grudge::Links { links: more, one_way: other_one_way },
                effect: other,
                port: other_port,
                ..
            },
        ) if effect == other && one_way == other_one_way && port == other_port => {
            let mut links = links.clone();
            links.extend(more.iter().filter(|link| !links.contains(link)).cloned().collect::<Vec<_>>());
            Fault::Links {
                grudge: Grudge::Links { links, one_way: *one_way },
                clients: *clients,
                effect: *effect,
                port: *port,
            }
        }
        _ => return None,
    };
    let at = one.at.min(other.at);
    Some(TimedFault { fault, at, duration: one.end().max(other.end()) - at, ..one.clone() })
}

/// Whether the trigger depends on other faults.
pub(super) fn waits_for_faults(trigger: &Trigger) -> bool {
    matches!(trigger, Trigger::Faults { .. })
}

/// Replaces the triggers that `select` accepts with the times at which they fired in a run.
pub(super) fn resolve_triggers(
    schedule: &[TimedFault],
    events: &[Event],
    select: fn(&Trigger) -> bool,
) -> Vec<TimedFault> {
    let mut resolved = schedule.to_vec();
    let mut began = None;
    for event in events {
        match &event.kind {
            EventKind::Phase { phase: Phase::Main } => began = Some(event.time),
            EventKind::Fault(hit) if hit.stage == Stage::Start && !hit.hosts.is_empty() => {
                let waited =
                    |timed: &&mut TimedFault| timed.number == hit.fault && timed.when.as_ref().is_some_and(select);
                if let (Some(began), Some(timed)) = (began, resolved.iter_mut().find(waited)) {
                    timed.when = None;
                    timed.at = Duration::from_nanos(event.time.0.saturating_sub(began.0));
                }
            }
            _ => {}
        }
    }
    resolved.sort_by_key(|timed| (timed.at, timed.number));
    resolved
}

/// Replaces selectors and grudges with the hosts and links that they resolved to in a run. Faults that matched no host
/// are unchanged.
pub fn resolve_selectors(schedule: &[TimedFault], events: &[Event]) -> Vec<TimedFault> {
    let mut named = schedule.to_vec();
    for event in events {
        let EventKind::Fault(hit) = &event.kind else { continue };
        if hit.stage != Stage::Start {
            continue;
        }
        if let Some(timed) = named.iter_mut().find(|timed| timed.number == hit.fault) {
            name_victims(&mut timed.fault, hit);
        }
    }
    named
}

fn name_victims(fault: &mut Fault, hit: &FaultEvent) {
    match fault {
        Fault::Links { grudge, clients, .. } if !hit.links.is_empty() => {
            (*grudge, *clients) = (grudge_of(&hit.links), Sides::Stay);
        }
        Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } if !hit.hosts.is_empty() => {
            *selector = Selector::Names(hit.hosts.clone())
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use duress_core::history::{Host, Time};
    use duress_fault::FaultTransition;

    use super::*;

    #[test]
    fn links_are_written_in_pairs_where_they_can_be() {
        let link = |from: &str, to: &str| (from.into(), to.into());
        let both = [link("n1", "n2"), link("n2", "n1")];
        assert_eq!(grudge_of(&both), Grudge::Links { links: vec![link("n1", "n2")], one_way: false });
        assert_eq!(grudge_of(&both[1..]), Grudge::Links { links: vec![link("n2", "n1")], one_way: true });
    }

    #[test]
    fn faults_that_waited_for_others_begin_when_they_did() {
        let event = |ms: u64, kind| Event { time: Time(ms * 1_000_000), kind };
        let fault = |fault, stage, hosts: &[&str]| {
            let hosts = hosts.iter().map(|host| Host::from(*host)).collect();
            EventKind::Fault(FaultEvent {
                fault,
                stage,
                kind: "kill".into(),
                what: String::new(),
                hosts,
                links: vec![],
            })
        };
        let timed = |number, at, when| TimedFault {
            when,
            ..TimedFault::new(
                number,
                Duration::from_millis(at),
                Duration::from_millis(100),
                Fault::Hosts { selector: Selector::One, effect: duress_fault::HostFault::power_loss(true) },
            )
        };
        let after = |number| Some(Trigger::Faults { numbers: [number].into(), transition: FaultTransition::Ends });
        let operations = Some(Trigger::Operations(5));
        let schedule =
            [timed(1, 50, after(2)), timed(2, 10, None), timed(3, 0, after(1)), timed(4, 0, operations.clone())];
        let events = [
            event(1000, EventKind::Phase { phase: Phase::Main }),
            event(1010, fault(2, Stage::Start, &["n1"])),
            event(1020, fault(4, Stage::Start, &["n2"])),
            event(1160, fault(1, Stage::Start, &["n3"])),
            event(1900, fault(3, Stage::Start, &[])),
        ];
        let expected = [timed(3, 0, after(1)), timed(4, 0, operations), timed(2, 10, None), timed(1, 160, None)];
        assert_eq!(
            resolve_triggers(&schedule, &events, waits_for_faults),
            expected,
            "3 matched no host, and 4 waits for no fault"
        );
    }
}

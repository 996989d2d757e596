//! Tests of triggers, including a comparison with a naive oracle.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_fault::{Fault, FaultTransition, Schedule, Selector, TimedFault, Trigger, TriggerRole, TriggerWatcher};
use proptest::prelude::*;

fn becomes(node: Option<&str>, wanted_role: TriggerRole, nth: u32) -> Trigger {
    Trigger::Becomes { node: node.map(Into::into), role: wanted_role, nth }
}

fn watcher(triggers: &[Trigger]) -> TriggerWatcher {
    TriggerWatcher::new(triggers.iter().enumerate().map(|(i, trigger)| (i as u64 + 1, trigger)))
}

#[test]
fn existing_role_does_not_fire() {
    let mut watcher = watcher(&[becomes(Some("n1"), TriggerRole::Leader, 1), becomes(None, TriggerRole::Leader, 1)]);
    assert_eq!(watcher.role("n1", "primary", true, 1), [0_u64; 0], "nothing counts before the main phase");
    watcher.begin();
    assert_eq!(watcher.role("n1", "primary", true, 1), [0_u64; 0]);
    assert_eq!(watcher.role("n2", "backup", false, 1), [0_u64; 0]);
    assert_eq!(watcher.role("n2", "primary", true, 2), [2]);
    assert_eq!(watcher.role("n1", "backup", false, 2), [0_u64; 0]);
    assert_eq!(watcher.role("n1", "primary", true, 3), [1], "n1 became primary again");
    assert_eq!(watcher.role("n1", "primary", true, 3), [0_u64; 0]);
    assert!(watcher.is_idle());
}

#[test]
fn new_term_counts_as_becoming_primary() {
    let mut watcher = watcher(&[becomes(None, TriggerRole::Leader, 2), becomes(None, TriggerRole::Follower, 2)]);
    watcher.begin();
    assert_eq!(watcher.role("n1", "leader", true, 1), [0_u64; 0]);
    assert_eq!(watcher.role("n2", "follower", false, 1), [0_u64; 0]);
    assert_eq!(watcher.role("n2", "follower", false, 2), [0_u64; 0], "a follower's new term is not a role change");
    assert_eq!(watcher.role("n1", "leader", true, 2), [1]);
    assert_eq!(watcher.waiting().collect::<Vec<_>>(), [2]);
}

#[test]
fn regaining_role_after_restart_fires() {
    let mut watcher =
        watcher(&[becomes(Some("n3"), TriggerRole::Down, 1), becomes(Some("n3"), TriggerRole::Replica, 1)]);
    watcher.role("n3", "replica", false, 0);
    watcher.begin();
    assert_eq!(watcher.down("n3"), [1]);
    assert_eq!(watcher.role("n3", "recovering", false, 0), [0_u64; 0]);
    assert_eq!(watcher.role("n3", "replica", false, 0), [2]);
}

#[test]
fn faults_wait_for_faults() {
    let fault_trigger =
        |numbers: &[u64], transition| Trigger::Faults { numbers: numbers.iter().copied().collect(), transition };
    let mut watcher = watcher(&[
        fault_trigger(&[7, 8], FaultTransition::Starts),
        fault_trigger(&[7, 8], FaultTransition::Ends),
        Trigger::Operations(2),
    ]);
    assert_eq!(watcher.operation(), [0_u64; 0]);
    watcher.begin();
    assert_eq!(watcher.fault(9, FaultTransition::Starts), [0_u64; 0]);
    assert_eq!(watcher.fault(8, FaultTransition::Starts), [1], "fires on the first start");
    assert_eq!(watcher.fault(7, FaultTransition::Starts), [0_u64; 0]);
    assert_eq!(watcher.fault(8, FaultTransition::Ends), [0_u64; 0]);
    assert_eq!(watcher.fault(8, FaultTransition::Ends), [0_u64; 0], "a repeated event counts once");
    assert_eq!(watcher.operation(), [0_u64; 0]);
    assert_eq!(watcher.operation(), [3]);
    assert_eq!(watcher.fault(7, FaultTransition::Ends), [2], "fires on the last end");
}

#[test]
fn displays_triggers() {
    let describe = |trigger: Trigger| trigger.to_string();
    assert_eq!(describe(becomes(Some("n2"), TriggerRole::Leader, 1)), "when n2 becomes leader");
    assert_eq!(describe(becomes(None, TriggerRole::Down, 2)), "when any node becomes down for the 2nd time");
    assert_eq!(
        describe(becomes(None, TriggerRole::Candidate, 12)),
        "when any node becomes candidate for the 12th time"
    );
    let fault_trigger = |numbers: &[u64], transition| {
        describe(Trigger::Faults { numbers: numbers.iter().copied().collect(), transition })
    };
    assert_eq!(fault_trigger(&[3], FaultTransition::Ends), "when fault 3 ends");
    assert_eq!(fault_trigger(&[3, 4], FaultTransition::Ends), "when faults 3, 4 have ended");
    assert_eq!(fault_trigger(&[3], FaultTransition::Starts), "when fault 3 starts");
    assert_eq!(describe(Trigger::Operations(500)), "after 500 operations");
    for (wanted_role, _) in TriggerRole::ALL {
        assert_eq!(TriggerRole::named(wanted_role.name()), Some(*wanted_role));
    }
}

fn timed(number: u64, at: u64, duration: u64, when: Option<Trigger>) -> TimedFault {
    let at = Duration::from_secs(at);
    let duration = Duration::from_secs(duration);
    TimedFault { when, ..TimedFault::new(number, at, duration, Fault::kill(Selector::One)) }
}

fn fault_trigger(numbers: &[u64], transition: FaultTransition) -> Option<Trigger> {
    Some(Trigger::Faults { numbers: numbers.iter().copied().collect(), transition })
}

#[test]
fn computes_earliest_starts() {
    let schedule = Schedule::new(vec![
        timed(1, 2, 3, None),
        timed(2, 1, 4, fault_trigger(&[1], FaultTransition::Ends)),
        timed(3, 0, 1, fault_trigger(&[1, 2], FaultTransition::Ends)),
        timed(4, 2, 1, fault_trigger(&[3, 1], FaultTransition::Starts)),
        timed(5, 7, 1, Some(becomes(None, TriggerRole::Leader, 3))),
        timed(6, 0, 1, fault_trigger(&[7], FaultTransition::Starts)),
        timed(7, 0, 1, fault_trigger(&[6], FaultTransition::Starts)),
    ]);
    let earliest: Vec<(u64, u64)> = schedule.earliest().into_iter().map(|(n, at)| (n, at.as_secs())).collect();
    assert_eq!(earliest, [(1, 2), (2, 6), (3, 10), (4, 4), (5, 7)], "6 and 7 wait for each other");
}

#[test]
fn renumbers_by_position() {
    let schedule = Schedule::new(vec![
        timed(30, 0, 1, fault_trigger(&[7, 12], FaultTransition::Ends)),
        timed(12, 1, 1, None),
        timed(9, 2, 1, fault_trigger(&[4], FaultTransition::Starts)),
    ]);
    let wanted =
        [timed(1, 0, 1, fault_trigger(&[2], FaultTransition::Ends)), timed(2, 1, 1, None), timed(3, 2, 1, None)];
    assert_eq!(schedule.renumbered(), wanted);
}

const ROLES: [(&str, bool, TriggerRole); 4] = [
    ("leader", true, TriggerRole::Leader),
    ("follower", false, TriggerRole::Follower),
    ("candidate", false, TriggerRole::Candidate),
    ("recovering", false, TriggerRole::Recovering),
];

proptest! {
    /// Each trigger fires exactly once, at the nth matching change.
    #[test]
    fn the_nth_change_fires(
        reports in prop::collection::vec((0usize..3, 0usize..4, 0u64..3), 0..60),
        node in prop::option::of(0usize..3), wanted_role in 0usize..4, nth in 1u32..4, begins in 0usize..10,
    ) {
        let name = |node: usize| format!("n{}", node + 1);
        let trigger = Trigger::Becomes { node: node.map(|node| name(node).into()), role: ROLES[wanted_role].2, nth };
        let mut watcher = watcher(&[trigger]);
        let mut last: [Option<(usize, u64)>; 3] = [None; 3];
        let mut changes = 0;
        let mut fired = BTreeSet::new();
        for (at, (reporter, role, term)) in reports.into_iter().enumerate() {
            if at == begins {
                watcher.begin();
            }
            let (role_name, leads, _) = ROLES[role];
            let now = (role, if leads { term } else { 0 });
            let changed = last[reporter].replace(now) != Some(now);
            let counts = at >= begins && changed && role == wanted_role && node.is_none_or(|node| node == reporter);
            changes += u32::from(counts);
            let found = watcher.role(&name(reporter), role_name, leads, term);
            prop_assert_eq!(!found.is_empty(), counts && changes == nth, "at {}", at);
            for number in found {
                prop_assert!(fired.insert(number));
            }
        }
    }
}

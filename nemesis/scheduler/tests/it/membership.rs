//! Membership changes, faults without a duration, and log triggers.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use duress_core::history::{FaultEvent, Stage};
use duress_core::seed::Seed;
use duress_fault::{AdminFault, Fault, Host, Kind, LogPattern, Plan, Selector, TimedFault, Trigger};
use duress_scheduler::{ClusterSnapshot, FaultCommand, FaultFindings, FaultScheduler, NodeSnapshot, RunConfig};

const SECOND: Duration = Duration::from_secs(1);

/// A scheduler for four nodes, of which n4 is absent.
fn scheduler(schedule: Vec<TimedFault>) -> FaultScheduler {
    let nodes = ["n1", "n2", "n3", "n4"].map(Host::from).into();
    FaultScheduler::new(&RunConfig {
        nodes,
        absent: vec!["n4".into()],
        schedule,
        serving_nodes: 4,
        heal_first: Some(3),
        ..RunConfig::default()
    })
}

/// Executes commands and timers until none is left, and returns the fault events.
fn drive(scheduler: &mut FaultScheduler, commands: Vec<FaultCommand>) -> Vec<FaultEvent> {
    let mut commands = VecDeque::from(commands);
    let mut timers = BTreeSet::new();
    let mut events = Vec::new();
    let mut now = 0;
    let snapshot = ClusterSnapshot { nodes: vec![NodeSnapshot { is_up: true, leader_term: Some(1) }; 4], holder: None };
    let findings = FaultFindings { confirmed: vec!["done".into()], ..FaultFindings::default() };
    for _ in 0..1_000_000 {
        match commands.pop_front() {
            Some(FaultCommand::Wait { at, timer }) => timers.extend([(at, timer)]),
            Some(FaultCommand::Observe { number }) => commands.extend(scheduler.choose(number, &snapshot, now)),
            Some(FaultCommand::Inject { number, .. }) => commands.extend(scheduler.applied(number, Vec::new(), now)),
            Some(FaultCommand::Measure { number, stage }) => {
                commands.extend(scheduler.measured(number, stage, findings.clone(), now))
            }
            Some(FaultCommand::Heal { number }) => commands.extend(scheduler.healed(number, Vec::new(), now)),
            Some(FaultCommand::Fault(event)) => events.push(event),
            Some(_) => {}
            None => {
                let Some((at, timer)) = timers.pop_first() else { return events };
                now = at;
                commands.extend(scheduler.wake(timer));
            }
        }
    }
    panic!("the schedule never ends: {events:?}");
}

fn run(schedule: Vec<TimedFault>) -> Vec<FaultEvent> {
    let mut scheduler = scheduler(schedule);
    let commands = scheduler.begin(0);
    drive(&mut scheduler, commands)
}

#[test]
fn selectors_follow_the_membership() {
    let node = |name: &str| Selector::Names(vec![name.into()]);
    let admin = |effect, selector| Fault::Admin { selector, effect };
    let steps = [
        (1, Fault::kill(Selector::All), "kill: n1 n2 n3 (all)"),
        (0, admin(AdminFault::AddNode, Selector::One), "add-node: n4 (one)"),
        (0, admin(AdminFault::AddNode, Selector::One), "add-node: not injected: no absent node is left to add"),
        (0, admin(AdminFault::RemoveNode, node("n1")), "remove-node: n1"),
        (1, admin(AdminFault::RemoveNode, node("n2")), "remove-node: n2"),
        (0, admin(AdminFault::ReplaceNode, Selector::Leader), "replace-node: n2 (leader)"),
        (1, Fault::kill(node("n1")), "kill: not injected: n1 is not a member"),
        (0, admin(AdminFault::RemoveNode, Selector::All), "remove-node: not injected: at least one member must remain"),
        (1, Fault::kill(Selector::All), "kill: n2 n3 n4 (all)"),
    ];
    let schedule = (1..).zip(&steps).map(|(n, (duration, fault, _))| {
        TimedFault::new(u64::from(n), SECOND * 5 * n, SECOND * *duration, fault.clone())
    });
    let ended = run(schedule.collect()).into_iter().filter(|event| event.stage == Stage::End);
    assert_eq!(ended.map(|event| event.what).collect::<Vec<_>>(), steps.map(|(.., expected)| expected));
}

#[test]
fn planned_changes_take_turns_and_spare_a_majority() {
    let kinds = vec![Kind::AddNode, Kind::RemoveNode, Kind::ReplaceNode, Kind::Wipe, Kind::Kill];
    let plan = Plan {
        kinds,
        interval: SECOND / 10,
        duration: SECOND / 5,
        overlap: 3,
        spare_nodes: 1,
        kill: vec![Selector::One],
        ..Plan::default()
    };
    for seed in 0..20 {
        let mut active = 0;
        for event in run(plan.schedule(Seed(seed), 3 * SECOND).faults().to_vec()) {
            assert_eq!(event.hosts.len(), 1, "seed {seed}: {event:?}");
            // Three or four members cannot spare two.
            assert!(event.stage == Stage::End || event.kind == "kill" || active == 0, "seed {seed}: {event:?}");
            active += if event.stage == Stage::Start { 1 } else { -1 };
        }
    }
}

#[test]
fn planned_damage_stays_within_a_minority() {
    let plan = Plan { kinds: vec![Kind::Damage], ..Plan::default() };
    let events = run(plan.schedule(Seed(1), 100 * SECOND).faults().to_vec());
    assert_eq!(events.iter().flat_map(|event| &event.hosts).collect::<BTreeSet<_>>().len(), 1);
}

#[test]
fn the_quorum_is_a_majority_of_the_members() {
    let mut scheduler = scheduler(Vec::new());
    scheduler.begin(0);
    scheduler.end_main_phase(true, 0);
    let held = scheduler.held().unwrap();
    assert_eq!((held.healed.len(), held.unavailable.len()), (2, 1));
}

#[test]
fn a_log_line_starts_a_fault_before_the_main_phase() {
    let when =
        Some(Trigger::Logs { node: Some("n2".into()), pattern: LogPattern::new(r"segment \d").unwrap(), nth: 2 });
    let fault = TimedFault::new(1, Duration::ZERO, SECOND, Fault::kill(Selector::One));
    let mut scheduler = scheduler(vec![TimedFault { when, ..fault }]);
    for (node, line) in [(0, "segment 1"), (1, "segment x"), (1, "segment 1")] {
        assert_eq!(scheduler.log_line(node, line, 0), []);
    }
    let commands = scheduler.log_line(1, "created segment 2", 0);
    assert_eq!(drive(&mut scheduler, commands).len(), 2);
    assert!(!scheduler.awaits_logs());
}

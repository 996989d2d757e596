//! Every fault passes through its states exactly once, regardless of the driver's behaviour and timing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::fake_driver::{DriverAction, FakeDriver};
use duress_core::history::fault_details::Ending;
use duress_core::history::{Stage, takes_down};
use duress_core::seed::Seed;
use duress_fault::{
    Effect, Fault, FaultTransition, Grudge, HostFault, Kind, Leeway, LinkFault, Plan, Selector, Share, TimedFault,
    Trigger, TriggerRole,
};
use duress_scheduler::{
    ClusterSnapshot, FaultActivity, FaultCommand, FaultFindings, FaultTimer, NodeSnapshot, OutageCause, QuorumSplit,
    UNSCHEDULED,
};
use proptest::prelude::*;

fn selector() -> impl Strategy<Value = Selector> {
    prop_oneof![
        Just(Selector::One),
        Just(Selector::Minority),
        Just(Selector::Majority),
        Just(Selector::All),
        Just(Selector::Leader),
        Just(Selector::Follower),
        Just(Selector::Holder),
        Just(Selector::Client),
    ]
}

fn fault() -> impl Strategy<Value = Fault> {
    let host_fault = prop_oneof![
        Just(HostFault::Kill),
        Just(HostFault::Stop),
        Just(HostFault::Suspend),
        Just(HostFault::Slow(Share::percent(10))),
        Just(HostFault::CrashLoop { every: Duration::from_millis(100) }),
        Just(HostFault::power_loss(false)),
    ];
    let links = prop_oneof![Just(Grudge::Halves), Just(Grudge::LeaderAlone), Just(Grudge::SingleLink)];
    prop_oneof![
        (selector(), host_fault)
            .prop_map(|(targets, host_fault)| Fault::Hosts { selector: targets, effect: host_fault }),
        links.prop_map(|grudge| Fault::links(grudge, LinkFault::Cut)),
    ]
}

fn trigger() -> impl Strategy<Value = Option<Trigger>> {
    let transition = prop_oneof![Just(FaultTransition::Starts), Just(FaultTransition::Ends)];
    prop_oneof![
        4 => Just(None),
        1 => (1u32..3).prop_map(|nth| Some(Trigger::Becomes { node: None, role: TriggerRole::Leader, nth })),
        1 => (1u64..20).prop_map(|count| Some(Trigger::Operations(count))),
        1 => (proptest::collection::btree_set(1u64..8, 1..3), transition)
            .prop_map(|(numbers, transition)| Some(Trigger::Faults { numbers, transition })),
    ]
}

fn schedule() -> impl Strategy<Value = Vec<TimedFault>> {
    let one = (fault(), trigger(), 0u64..8000, 1u64..4000);
    proptest::collection::vec(one, 0..8).prop_map(|faults| {
        let faults = faults.into_iter().zip(1..).map(|((fault, when, at, duration), number)| {
            let [at, duration] = [at, duration].map(Duration::from_millis);
            TimedFault { when, ..TimedFault::new(number, at, duration, fault) }
        });
        faults.collect()
    })
}

/// Whether a fault must skip hosts that other faults keep down.
fn skips_down_hosts(fault: &Fault) -> bool {
    matches!(fault, Fault::Hosts { .. })
}

/// Checks the invariants of every run.
fn check(driver: &FakeDriver) -> Result<(), TestCaseError> {
    let mut applied = BTreeSet::new();
    let mut undone = BTreeSet::new();
    let mut held: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
    let mut over = false;
    for action in &driver.actions {
        match action {
            DriverAction::MainOver => over = true,
            DriverAction::Applied { number, resolved } => {
                prop_assert!(applied.insert(*number), "{number} is applied twice");
                let holds = !over || *number > UNSCHEDULED;
                prop_assert!(holds, "{number} is injected after the end");
                let fault = driver.faults.iter().find(|timed| timed.number == *number).map(|timed| &timed.fault);
                for host in &resolved.hosts {
                    let others = held.entry(host.to_string()).or_default();
                    let free = others.is_empty() || !fault.is_some_and(skips_down_hosts);
                    prop_assert!(free, "{number} hits {host}, which {others:?} hold down");
                    if crate::fake_driver::holds_down(resolved) {
                        others.insert(*number);
                    }
                }
            }
            DriverAction::Undone { number } => {
                prop_assert!(applied.contains(number) && undone.insert(*number), "{number} is undone out of turn");
                held.values_mut().for_each(|others| {
                    others.remove(number);
                });
            }
            DriverAction::Struck { number, .. } => {
                prop_assert!(applied.contains(number) && !undone.contains(number), "{number} strikes out of turn");
            }
        }
    }
    prop_assert_eq!(&applied, &undone, "every injected fault is healed");
    prop_assert_eq!(driver.scheduler.activity(), FaultActivity::Idle);

    // The history has a start, an end and evidence for each, in order. An abandoned fault has evidence only for its
    // start.
    let mut recorded: BTreeMap<u64, Vec<(&str, Stage, bool)>> = BTreeMap::new();
    for command in &driver.records {
        match command {
            FaultCommand::Fault(event) => recorded.entry(event.fault).or_default().push(("event", event.stage, true)),
            FaultCommand::Evidence(evidence) => {
                recorded.entry(evidence.fault).or_default().push(("evidence", evidence.stage, evidence.proven));
            }
            _ => {}
        }
    }
    for (number, recorded) in &recorded {
        let sequence: Vec<(&str, Stage)> = recorded.iter().map(|(record, stage, _)| (*record, *stage)).collect();
        let whole =
            [("event", Stage::Start), ("evidence", Stage::Start), ("event", Stage::End), ("evidence", Stage::End)];
        let given_up = [("event", Stage::Start), ("event", Stage::End), ("evidence", Stage::Start)];
        if applied.contains(number) || *number > UNSCHEDULED {
            prop_assert_eq!(&sequence[..], &whole[..], "fault {}", number);
        } else {
            prop_assert!(sequence == given_up || sequence == given_up[2..], "fault {number}: {sequence:?}");
            prop_assert!(recorded.iter().all(|(record, _, verified)| *record == "event" || !verified));
        }
    }
    // Every scripted fault is on record, whether or not it was injected.
    for timed in &driver.faults {
        prop_assert!(recorded.contains_key(&timed.number), "fault {} is not on record", timed.number);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn every_fault_completes_exactly_once(faults in schedule(), seed: u64, first in proptest::option::of(1usize..5)) {
        let mut driver = FakeDriver::new(faults, seed, first);
        driver.run(Duration::from_secs(6));
        check(&driver)?;
    }

    #[test]
    fn commands_are_deterministic(faults in schedule(), seed: u64) {
        let run = || {
            let mut driver = FakeDriver::new(faults.clone(), seed, Some(2));
            driver.run(Duration::from_secs(6));
            (driver.actions, driver.records)
        };
        prop_assert_eq!(run(), run());
    }

    /// A fault's targets depend only on its number and the cluster's state. Other faults matter only if they keep hosts
    /// down.
    #[test]
    fn removing_a_fault_preserves_other_targets(seed: u64, number in 1u64..5) {
        let slow = |number| {
            let fault = Fault::Hosts { selector: Selector::One, effect: HostFault::Slow(Share::percent(10)) };
            TimedFault::new(number, Duration::from_millis(500 * number), Duration::from_millis(700), fault)
        };
        let hits = |faults: Vec<TimedFault>| {
            let mut driver = FakeDriver::quiet(faults, seed);
            driver.run(Duration::from_secs(4));
            let hits = driver.actions.into_iter().filter_map(|action| match action {
                DriverAction::Applied { number, resolved } => Some((number, resolved.hosts)),
                _ => None,
            });
            hits.collect::<BTreeMap<_, _>>()
        };
        let mut all = hits((1..5).map(slow).collect());
        let without = hits((1..5).filter(|other| *other != number).map(slow).collect());
        all.remove(&number);
        prop_assert_eq!(all, without);
    }
}

#[test]
fn fault_without_target_is_abandoned_after_timeout() {
    let fault =
        TimedFault::new(1, Duration::from_millis(100), Duration::from_millis(50), Fault::kill(Selector::Holder));
    // The fault is due at 100 ms and waits three seconds, or until its last retry if the main phase ends sooner.
    for (main, given_up) in [(5, 3_100_000_000), (1, 995_000_000)] {
        let mut driver = FakeDriver::quiet(vec![fault.clone()], 1);
        driver.run(Duration::from_secs(main));
        assert!(driver.actions.iter().all(|action| *action == DriverAction::MainOver));
        let last = driver.records.last().cloned();
        assert_eq!(last, Some(FaultCommand::Abandoned { kind: "kill" }));
        let Some(FaultCommand::Evidence(evidence)) = driver.records.iter().rev().nth(1) else {
            panic!("{:?}", driver.records)
        };
        assert_eq!(evidence.what, "kill: not injected: no client host holds a lock");
        assert_eq!(driver.last_record, given_up);
    }
}

#[test]
fn planned_fault_retargets_without_leader_if_plan_allows() {
    let verified_stages = |plan: Plan| {
        let schedule = plan.schedule(Seed(1), Duration::from_secs(10));
        let aimed = |timed: &&TimedFault| timed.fault != timed.fault.on_any_node();
        let fault = TimedFault { at: Duration::ZERO, ..schedule.faults().iter().find(aimed).unwrap().clone() };
        let mut driver = FakeDriver::leaderless(vec![fault], 1);
        driver.run(Duration::from_secs(10));
        let verified = |command: &FaultCommand| matches!(command, FaultCommand::Evidence(evidence) if evidence.proven);
        driver.records.iter().filter(|command| verified(command)).count()
    };
    let pauses = |pause| Plan { kinds: vec![Kind::Pause], pause, ..Plan::default() };
    let cuts = |grudges| Plan { kinds: vec![Kind::Partition], grudges, ..Plan::default() };
    assert_eq!(verified_stages(pauses(vec![Selector::One, Selector::Leader])), 2);
    assert_eq!(verified_stages(pauses(vec![Selector::Leader])), 0);
    assert_eq!(verified_stages(cuts(vec![Grudge::IsolateOne, Grudge::LeaderAlone])), 2);
    assert_eq!(verified_stages(cuts(vec![Grudge::LeaderAlone])), 0);
}

/// The recorded evidence of the faults that were not injected.
fn not_injected(driver: &FakeDriver) -> Vec<(u64, &str)> {
    let unverified = driver.records.iter().filter_map(|command| match command {
        FaultCommand::Evidence(evidence) if evidence.stage == Stage::Start && !evidence.proven => {
            Some((evidence.fault, &*evidence.what))
        }
        _ => None,
    });
    unverified.collect()
}

#[test]
fn planned_fault_waits_for_candidates_to_heal() {
    let s = Duration::from_secs;
    let run = |leeway, fault, main| {
        let second = TimedFault { leeway, ..TimedFault::new(2, s(2), s(1), fault) };
        let mut driver = FakeDriver::quiet(vec![TimedFault::new(1, s(1), s(7), Fault::kill(Selector::All)), second], 1);
        driver.run(s(main));
        driver
    };
    let hit = |driver: &FakeDriver| {
        driver.actions.iter().any(|action| matches!(action, DriverAction::Applied { number: 2, .. }))
    };
    let pause = Fault::pause(Selector::One);
    let crash = Fault::kill(Selector::One);
    let given_up = [(2, "pause: not injected: all eligible hosts are already down")];

    let waited = run(Leeway::Time, pause.clone(), 10);
    assert!(hit(&waited) && not_injected(&waited).is_empty());
    assert_eq!(not_injected(&run(Leeway::None, pause.clone(), 10)), given_up);
    // If the main phase ends first, a plan can spare a second crash, but not its only pause.
    assert_eq!(not_injected(&run(Leeway::Time, pause, 7)), given_up);
    let spared = run(Leeway::Time, crash.clone(), 7);
    assert!(!hit(&spared) && not_injected(&spared).is_empty());
    assert_eq!(not_injected(&run(Leeway::None, crash, 3)).len(), 1);
}

#[test]
fn records_faults_that_were_never_attempted() {
    let crash = |number| {
        TimedFault::new(number, Duration::from_secs(number), Duration::from_secs(1), Fault::kill(Selector::One))
    };
    let mut driver = FakeDriver::quiet(vec![crash(1), crash(3)], 1);
    driver.begin();
    driver.records = driver.scheduler.end_main_phase(false, 2_000_000_000);
    let busy = (1, "kill: not injected: the nemesis was busy until the main phase ended");
    let never_due = (3, "kill: not injected: scheduled for 3s, but the main phase ended earlier");
    assert_eq!(not_injected(&driver), [busy, never_due]);
}

#[test]
fn slow_verification_does_not_postpone_the_heal() {
    let mut scheduler = FakeDriver::quiet(Vec::new(), 1).scheduler;
    scheduler.begin(0);
    let snapshot = ClusterSnapshot { nodes: vec![NodeSnapshot { is_up: true, leader_term: None }; 5], holder: None };
    for (number, verified, healed) in [(1, 150, 400), (2, 900, 900)] {
        scheduler.add(number, Fault::pause(Selector::One), Duration::from_nanos(300), 0);
        scheduler.choose(number, &snapshot, 0);
        scheduler.applied(number, Vec::new(), 100);
        let commands = scheduler.measured(number, Stage::Start, FaultFindings::default(), verified);
        assert_eq!(commands.last(), Some(&FaultCommand::Wait { at: healed, timer: FaultTimer::Heal { number } }));
    }
    assert_eq!(scheduler.next_heal(), Some((400, 1)));
    scheduler.heal(1);
    assert_eq!(scheduler.next_heal(), Some((400, 2)));
}

#[test]
fn quorum_heals_first_and_restarts_fenced_members() {
    let mut driver = FakeDriver::quiet(Vec::new(), 7);
    driver.heal_first(3);
    driver.begin();
    let held = QuorumSplit::draw(&driver.nodes, &driver.clients, 3, driver.seed.derive("heal"))
        .expect("some nodes are outside the quorum");
    let shut_off = driver.nodes.iter().position(|node| *node == held.healed[0]).expect("it is a node");
    let by = (shut_off + 1) % driver.nodes.len();
    driver.shut_off(shut_off, by);
    driver.main_over();
    assert_eq!(driver.scheduler.held(), Some(&held));
    assert_eq!(driver.scheduler.activity(), FaultActivity::HoldOnly);
    assert_eq!(driver.scheduler.repair_quorum(), [FaultCommand::Start { node: shut_off }]);
    driver.end_hold();
    driver.settle();
    assert_eq!(driver.scheduler.activity(), FaultActivity::Idle);
    assert_eq!(driver.scheduler.held(), None);
}

#[test]
fn second_outage_fails_repair_unless_fenced() {
    let fenced = OutageCause::Fenced { by: 1, gone: true };
    for (again, verified) in
        [(fenced.clone(), true), (OutageCause::Halt("it can't read".into(), Ending::Exited(1).into()), false)]
    {
        let mut scheduler = FakeDriver::quiet(Vec::new(), 1).scheduler;
        scheduler.outage_started(0, fenced.clone(), 0);
        let commands = scheduler.outage_started(0, again, 1);
        let FaultCommand::Evidence(end) = &commands[1] else { panic!("{commands:?}") };
        assert_eq!((end.stage, end.proven), (Stage::End, verified));
    }
}

#[test]
fn history_agrees_on_which_faults_take_nodes_down() {
    for (kind, _) in Kind::ALL {
        let down = kind
            .default_effects()
            .iter()
            .any(|effect| matches!(effect, Effect::Hosts(host_fault) if host_fault.takes_down()));
        assert_eq!(takes_down(kind.name()), down || matches!(kind, Kind::Wipe | Kind::Restore), "{kind}");
    }
    let exit = OutageCause::Exit(String::new(), Ending::Exited(1).into());
    let halt = OutageCause::Halt(String::new(), Ending::Exited(1).into());
    for departure in [OutageCause::Fenced { by: 0, gone: true }, exit, halt] {
        assert!(takes_down(departure.kind()), "{departure:?}");
    }
}

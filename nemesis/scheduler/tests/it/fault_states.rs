//! Every fault passes through its states exactly once, regardless of the driver's behaviour and timing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::fake_driver::{Seen, World};
use duress_core::history::{Stage, takes_down};
use duress_core::seed::Seed;
use duress_fault::{
    Effect, Fault, Grudge, HostHarm, Kind, Leeway, LinkHarm, Part, Plan, Selector, Share, Timed, Trigger, Turn,
};
use duress_scheduler::{Departure, Found, HeldBack, NodeSight, Order, Sight, Standing, UNSCHEDULED, Wake};
use proptest::prelude::*;

fn selector() -> impl Strategy<Value = Selector> {
    prop_oneof![
        Just(Selector::One),
        Just(Selector::Minority),
        Just(Selector::Majority),
        Just(Selector::All),
        Just(Selector::Primary),
        Just(Selector::Backup),
        Just(Selector::Holder),
        Just(Selector::Client),
    ]
}

fn fault() -> impl Strategy<Value = Fault> {
    let harm = prop_oneof![
        Just(HostHarm::Kill),
        Just(HostHarm::Stop),
        Just(HostHarm::Suspend),
        Just(HostHarm::Slow(Share::percent(10))),
        Just(HostHarm::CrashLoop { every: Duration::from_millis(100) }),
        Just(HostHarm::power_loss(false)),
    ];
    let links = prop_oneof![Just(Grudge::Halves), Just(Grudge::PrimaryAlone), Just(Grudge::SingleLink)];
    prop_oneof![
        (selector(), harm).prop_map(|(who, harm)| Fault::Hosts { who, harm }),
        links.prop_map(|grudge| Fault::links(grudge, LinkHarm::Cut)),
    ]
}

fn trigger() -> impl Strategy<Value = Option<Trigger>> {
    let turn = prop_oneof![Just(Turn::Starts), Just(Turn::Ends)];
    prop_oneof![
        4 => Just(None),
        1 => (1u32..3).prop_map(|nth| Some(Trigger::Becomes { node: None, part: Part::Primary, nth })),
        1 => (1u64..20).prop_map(|count| Some(Trigger::Operations(count))),
        1 => (proptest::collection::btree_set(1u64..8, 1..3), turn)
            .prop_map(|(numbers, turn)| Some(Trigger::Faults { numbers, turn })),
    ]
}

fn schedule() -> impl Strategy<Value = Vec<Timed>> {
    let one = (fault(), trigger(), 0u64..8000, 1u64..4000);
    proptest::collection::vec(one, 0..8).prop_map(|faults| {
        let faults = faults.into_iter().zip(1..).map(|((fault, when, at, lasts), number)| {
            let [at, lasts] = [at, lasts].map(Duration::from_millis);
            Timed { when, ..Timed::new(number, at, lasts, fault) }
        });
        faults.collect()
    })
}

/// Whether a fault must skip hosts that other faults keep down.
fn passes_over(fault: &Fault) -> bool {
    matches!(fault, Fault::Hosts { .. })
}

/// Checks the invariants of every run.
fn check(world: &World) -> Result<(), TestCaseError> {
    let mut applied = BTreeSet::new();
    let mut undone = BTreeSet::new();
    let mut held: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
    let mut over = false;
    for seen in &world.story {
        match seen {
            Seen::MainOver => over = true,
            Seen::Applied { number, resolved } => {
                prop_assert!(applied.insert(*number), "{number} is applied twice");
                let holds = !over || *number > UNSCHEDULED;
                prop_assert!(holds, "{number} is injected after the end");
                let fault = world.faults.iter().find(|timed| timed.number == *number).map(|timed| &timed.fault);
                for host in &resolved.hosts {
                    let others = held.entry(host.to_string()).or_default();
                    let free = others.is_empty() || !fault.is_some_and(passes_over);
                    prop_assert!(free, "{number} hits {host}, which {others:?} hold down");
                    if crate::fake_driver::holds_down(resolved) {
                        others.insert(*number);
                    }
                }
            }
            Seen::Undone { number } => {
                prop_assert!(applied.contains(number) && undone.insert(*number), "{number} is undone out of turn");
                held.values_mut().for_each(|others| {
                    others.remove(number);
                });
            }
            Seen::Struck { number, .. } => {
                prop_assert!(applied.contains(number) && !undone.contains(number), "{number} strikes out of turn");
            }
        }
    }
    prop_assert_eq!(&applied, &undone, "every injected fault is healed");
    prop_assert_eq!(world.conductor.standing(), Standing::Nothing);

    // The history has a start, an end and evidence for each, in order. An abandoned fault has evidence only for its
    // start.
    let mut told: BTreeMap<u64, Vec<(&str, Stage, bool)>> = BTreeMap::new();
    for order in &world.records {
        match order {
            Order::Fault(event) => told.entry(event.fault).or_default().push(("event", event.stage, true)),
            Order::Evidence(evidence) => {
                told.entry(evidence.fault).or_default().push(("evidence", evidence.stage, evidence.proven));
            }
            _ => {}
        }
    }
    for (number, told) in &told {
        let words: Vec<(&str, Stage)> = told.iter().map(|(what, stage, _)| (*what, *stage)).collect();
        let whole =
            [("event", Stage::Start), ("evidence", Stage::Start), ("event", Stage::End), ("evidence", Stage::End)];
        let given_up = [("event", Stage::Start), ("event", Stage::End), ("evidence", Stage::Start)];
        if applied.contains(number) || *number > UNSCHEDULED {
            prop_assert_eq!(&words[..], &whole[..], "fault {}", number);
        } else {
            prop_assert!(words == given_up || words == given_up[2..], "fault {number}: {words:?}");
            prop_assert!(told.iter().all(|(what, _, proven)| *what == "event" || !proven));
        }
    }
    // Every scripted fault is on record, whether or not it was injected.
    for timed in &world.faults {
        prop_assert!(told.contains_key(&timed.number), "fault {} is not on record", timed.number);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn every_fault_has_one_whole_life(faults in schedule(), seed: u64, first in proptest::option::of(1usize..5)) {
        let mut world = World::new(faults, seed, first);
        world.run(Duration::from_secs(6));
        check(&world)?;
    }

    #[test]
    fn equal_worlds_get_equal_orders(faults in schedule(), seed: u64) {
        let run = || {
            let mut world = World::new(faults.clone(), seed, Some(2));
            world.run(Duration::from_secs(6));
            (world.story, world.records)
        };
        prop_assert_eq!(run(), run());
    }

    /// A fault's targets depend only on its number and the cluster's state. Other faults matter only if they keep hosts
    /// down.
    #[test]
    fn what_is_left_out_changes_nothing_else(seed: u64, number in 1u64..5) {
        let slow = |number| {
            let fault = Fault::Hosts { who: Selector::One, harm: HostHarm::Slow(Share::percent(10)) };
            Timed::new(number, Duration::from_millis(500 * number), Duration::from_millis(700), fault)
        };
        let hits = |faults: Vec<Timed>| {
            let mut world = World::quiet(faults, seed);
            world.run(Duration::from_secs(4));
            let hits = world.story.into_iter().filter_map(|seen| match seen {
                Seen::Applied { number, resolved } => Some((number, resolved.hosts)),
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
fn a_fault_waits_for_whom_it_is_to_hit_and_is_given_up_at_last() {
    let fault = Timed::new(1, Duration::from_millis(100), Duration::from_millis(50), Fault::crash(Selector::Holder));
    // The fault is due at 100 ms and waits three seconds, or until its last retry if the main phase ends sooner.
    for (main, given_up) in [(5, 3_100_000_000), (1, 995_000_000)] {
        let mut world = World::quiet(vec![fault.clone()], 1);
        world.run(Duration::from_secs(main));
        assert!(world.story.iter().all(|seen| *seen == Seen::MainOver));
        let last = world.records.last().cloned();
        assert_eq!(last, Some(Order::GaveUp { kind: "crash" }));
        let Some(Order::Evidence(evidence)) = world.records.iter().rev().nth(1) else { panic!("{:?}", world.records) };
        assert_eq!(evidence.what, "crash: not injected: no client host holds a lock");
        assert_eq!(world.last_record, given_up);
    }
}

#[test]
fn a_planned_fault_that_finds_no_leader_hits_anybody_if_the_plan_could_have_drawn_that() {
    let lives = |plan: Plan| {
        let schedule = plan.schedule(Seed(1), Duration::from_secs(10));
        let aimed = |timed: &&Timed| timed.fault != timed.fault.at_anybody();
        let fault = Timed { at: Duration::ZERO, ..schedule.faults().iter().find(aimed).unwrap().clone() };
        let mut world = World::leaderless(vec![fault], 1);
        world.run(Duration::from_secs(10));
        let proven = |order: &Order| matches!(order, Order::Evidence(evidence) if evidence.proven);
        world.records.iter().filter(|order| proven(order)).count()
    };
    let pauses = |pause| Plan { kinds: vec![Kind::Pause], pause, ..Plan::default() };
    let cuts = |grudges| Plan { kinds: vec![Kind::Partition], grudges, ..Plan::default() };
    assert_eq!(lives(pauses(vec![Selector::One, Selector::Primary])), 2);
    assert_eq!(lives(pauses(vec![Selector::Primary])), 0);
    assert_eq!(lives(cuts(vec![Grudge::IsolateOne, Grudge::PrimaryAlone])), 2);
    assert_eq!(lives(cuts(vec![Grudge::PrimaryAlone])), 0);
}

/// The recorded evidence of the faults that were not injected.
fn not_injected(world: &World) -> Vec<(u64, &str)> {
    let unproven = world.records.iter().filter_map(|order| match order {
        Order::Evidence(evidence) if evidence.stage == Stage::Start && !evidence.proven => {
            Some((evidence.fault, &*evidence.what))
        }
        _ => None,
    });
    unproven.collect()
}

#[test]
fn a_planned_fault_waits_for_the_heal_of_those_whom_it_could_hit() {
    let s = Duration::from_secs;
    let run = |leeway, fault, main| {
        let second = Timed { leeway, ..Timed::new(2, s(2), s(1), fault) };
        let mut world = World::quiet(vec![Timed::new(1, s(1), s(7), Fault::crash(Selector::All)), second], 1);
        world.run(s(main));
        world
    };
    let hit = |world: &World| world.story.iter().any(|seen| matches!(seen, Seen::Applied { number: 2, .. }));
    let (pause, crash) = (Fault::pause(Selector::One), Fault::crash(Selector::One));
    let given_up = [(2, "pause: not injected: every host that it could hit is already down")];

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
fn a_fault_that_was_due_and_never_looked_at_is_on_record() {
    let crash =
        |number| Timed::new(number, Duration::from_secs(number), Duration::from_secs(1), Fault::crash(Selector::One));
    let mut world = World::quiet(vec![crash(1), crash(3)], 1);
    world.begin();
    world.records = world.conductor.main_over(false, 2_000_000_000);
    let busy = (1, "crash: not injected: the nemesis was busy until the main phase was over");
    let never_due = (3, "crash: not injected: it was due at 3s, but the main phase ended earlier");
    assert_eq!(not_injected(&world), [busy, never_due]);
}

#[test]
fn slow_verification_does_not_postpone_the_heal() {
    let mut conductor = World::quiet(Vec::new(), 1).conductor;
    conductor.begin(0);
    let sight = Sight { nodes: vec![NodeSight { runs: true, leads: None }; 5], holder: None };
    for (number, verified, healed) in [(1, 150, 400), (2, 900, 900)] {
        conductor.add(number, Fault::pause(Selector::One), Duration::from_nanos(300), 0);
        conductor.choose(number, &sight, 0);
        conductor.applied(number, Vec::new(), 100);
        let orders = conductor.measured(number, Stage::Start, Found::default(), verified);
        assert_eq!(orders.last(), Some(&Order::Wait { at: healed, wake: Wake::Ends { number } }));
    }
    assert_eq!(conductor.next_heal(), Some((400, 1)));
    conductor.heal(1);
    assert_eq!(conductor.next_heal(), Some((400, 2)));
}

#[test]
fn a_quorum_is_healed_first_and_what_was_shut_off_in_it_is_started() {
    let mut world = World::quiet(Vec::new(), 7);
    world.heal_first(3);
    world.begin();
    let held = HeldBack::draw(&world.nodes, &world.clients, 3, world.seed.derive("heal")).expect("there is a rest");
    let shut_off = world.nodes.iter().position(|node| *node == held.healed[0]).expect("it is a node");
    let by = (shut_off + 1) % world.nodes.len();
    world.shut_off(shut_off, by);
    world.main_over();
    assert_eq!(world.conductor.held(), Some(&held));
    assert_eq!(world.conductor.standing(), Standing::Rest);
    assert_eq!(world.conductor.quorum(), [Order::Start { node: shut_off }]);
    world.end_hold();
    world.settle();
    assert_eq!(world.conductor.standing(), Standing::Nothing);
    assert_eq!(world.conductor.held(), None);
}

#[test]
fn a_node_that_leaves_again_before_it_serves_is_not_healed_unless_it_was_shut_off() {
    let fenced = Departure::Fenced { by: 1, gone: true };
    for (again, proven) in [(fenced.clone(), true), (Departure::Halt("it can't read".into()), false)] {
        let mut conductor = World::quiet(Vec::new(), 1).conductor;
        conductor.left(0, fenced.clone(), 0);
        let orders = conductor.left(0, again, 1);
        let Order::Evidence(end) = &orders[1] else { panic!("{orders:?}") };
        assert_eq!((end.stage, end.proven), (Stage::End, proven));
    }
}

#[test]
fn those_who_read_a_history_know_which_faults_take_nodes_down() {
    for (kind, _) in Kind::ALL {
        let down = kind.typical().iter().any(|effect| matches!(effect, Effect::Hosts(harm) if harm.takes_down()));
        assert_eq!(takes_down(kind.name()), down, "{kind}");
    }
    let (exit, halt) = (Departure::Exit(String::new()), Departure::Halt(String::new()));
    for departure in [Departure::Fenced { by: 0, gone: true }, exit, halt] {
        assert!(takes_down(departure.kind()), "{departure:?}");
    }
}

//! Simulated crash loops, throttling, and memory and descriptor limits. Each fault's effect appears in the history and
//! ends when it heals.

use std::time::Duration;

use crate::support::*;
use duress_checker_api::Verdict;
use duress_core::history::{EventKind, Evidence, Outcome, Stage};
use duress_core::seed::Seed;
use duress_fault::{ClockChange, Clocks, Fault, Grudge, HostFault, LinkFault, Selector, Share, Sides};
use duress_kv::{paxos, quorum};
use duress_machine_sim::{SimPlan, SimRun, TimedFault};

const MS: Duration = Duration::from_millis(1);

fn n1() -> Selector {
    Selector::Names(vec!["n1".into()])
}

fn on(selector: Selector, effect: HostFault, at: Duration, duration: Duration) -> TimedFault {
    TimedFault::new(1, at, duration, Fault::Hosts { selector, effect })
}

/// A run of three Paxos nodes for two seconds under these faults, which must be valid.
fn run(seed: u64, schedule: Vec<TimedFault>) -> SimRun {
    run_for(seed, Duration::from_secs(2), schedule)
}

fn run_for(seed: u64, time: Duration, schedule: Vec<TimedFault>) -> SimRun {
    let mut plan = SimPlan::new(3, 5, time, Seed(seed));
    plan.config.schedule = schedule;
    let config = paxos::Config::new(3, Seed(seed));
    let run = paxos_cluster().run(&plan, &config, &mut *registers(&plan, 1500));
    let results = check_run(&run, &register_options(), true);
    assert!(complete(&run) && results.verdict == Verdict::Valid, "{}", explain(seed, &run, &results));
    run
}

fn evidence(run: &SimRun, fault: u64, stage: Stage) -> &Evidence {
    let is_match =
        |kind: &'_ EventKind| matches!(kind, EventKind::Evidence(one) if one.fault == fault && one.stage == stage);
    let found = run.events.iter().map(|event| &event.kind).find(|kind| is_match(kind));
    match found {
        Some(EventKind::Evidence(evidence)) => evidence,
        _ => panic!("no evidence for the {stage:?} of fault {fault}"),
    }
}

/// Operations that succeeded in a span of time.
fn succeeded(run: &SimRun, from: Duration, to: Duration) -> usize {
    let within = |time: u64| (from.as_nanos() as u64..to.as_nanos() as u64).contains(&time);
    let ok = |kind: &EventKind| matches!(kind, EventKind::Complete(done) if done.outcome == Outcome::Ok);
    run.events.iter().filter(|event| within(event.time.0) && ok(&event.kind)).count()
}

#[test]
fn cluster_tolerates_crash_loop() {
    for seed in 0..10 {
        let effect = HostFault::CrashLoop { every: 20 * MS };
        let run = run(seed, vec![on(n1(), effect, 500 * MS, 400 * MS)]);
        // One kill at the start and one every 20 ms, including during startup.
        assert_eq!(evidence(&run, 1, Stage::End).measured["lives_n1"], 20.0);
    }
}

#[test]
fn a_crash_in_a_crash_loop_keeps_the_node_down() {
    let effect = HostFault::CrashLoop { every: 10 * MS };
    let kill = Fault::Hosts { selector: n1(), effect: HostFault::Kill };
    let kill = TimedFault::new(2, 600 * MS, 200 * MS, kill);
    let run = run(1, vec![on(n1(), effect, 500 * MS, 400 * MS), kill]);
    let kills = evidence(&run, 1, Stage::End).measured["lives_n1"];
    assert!((15.0..=25.0).contains(&kills), "the node is down half of the time: {kills}");
}

#[test]
fn memory_limit_kills_in_some_runs() {
    let mut deaths = [0; 2];
    for seed in 0..40 {
        let effect = HostFault::Memory { headroom: 1 << 20 };
        let run = run(seed, vec![on(Selector::Leader, effect, 500 * MS, 400 * MS)]);
        let end = evidence(&run, 1, Stage::End);
        let died: f64 = end.measured.values().sum();
        deaths[died as usize] += 1;
        assert!(end.what.contains("responded after"), "{}", end.what);
    }
    assert!(deaths[0] >= 2 && deaths[1] >= 20, "{deaths:?}");
}

#[test]
fn descriptor_limit_blocks_only_new_connections() {
    let from = 500 * MS;
    let to = 3000 * MS;
    let none = on(Selector::All, HostFault::Descriptors { spare: 0 }, from, to - from);
    let run = |schedule| run_for(3, Duration::from_secs(4), schedule);
    let alone = run(vec![none.clone()]);
    assert!(succeeded(&alone, from, to) > 100, "existing connections keep working");
    // The nodes' connections are broken by a partition, and can't be made again after it.
    let links = (1..=3).flat_map(|a| (1..=3).map(move |b| (format!("n{a}").into(), format!("n{b}").into())));
    let grudge = Grudge::Links { links: links.filter(|(a, b)| a != b).collect(), one_way: false };
    let cut = Fault::Links { grudge, clients: Sides::Stay, effect: LinkFault::Cut, port: None };
    let cut = TimedFault::new(2, from, 1500 * MS, cut);
    let both = run(vec![none, cut.clone()]);
    let healed = from + cut.duration + 200 * MS;
    assert_eq!(succeeded(&both, healed, to), 0, "no node can reconnect");
    assert!(succeeded(&both, to + 300 * MS, 4000 * MS) > 100, "nodes reconnect when descriptors are available");
    assert!(succeeded(&run(vec![cut]), healed, to) > 100, "the partition alone does not cause the outage");
}

#[test]
fn slow_hosts_do_less() {
    let from = 500 * MS;
    let to = 1500 * MS;
    let free = run(5, Vec::new());
    let clients = Selector::Names((1..=5).map(|client| format!("c{client}").into()).collect());
    for selector in [Selector::All, clients] {
        let slow = run(5, vec![on(selector.clone(), HostFault::Slow(Share::percent(10)), from, to - from)]);
        let less = succeeded(&slow, from, to);
        let more = succeeded(&free, from, to);
        assert!(less * 2 < more && less > 0, "{selector:?}: {less} instead of {more}");
        assert!(evidence(&slow, 1, Stage::Start).what.contains("10%"));
    }
}

#[test]
fn clocks_stay_suspended_until_last_suspension_ends() {
    let inner = TimedFault { number: 2, ..on(n1(), HostFault::Suspend, 600 * MS, 100 * MS) };
    let run = run(1, vec![on(n1(), HostFault::Suspend, 500 * MS, 400 * MS), inner]);
    for fault in [1, 2] {
        assert!([Stage::Start, Stage::End].into_iter().all(|stage| evidence(&run, fault, stage).proven), "{fault}");
    }
    assert!(evidence(&run, 2, Stage::End).measured.is_empty(), "the clocks are still suspended");
    let behind = evidence(&run, 1, Stage::End).measured["behind_ms_n1"];
    assert!((399.0..=401.0).contains(&behind), "{behind}");
}

fn is_verified(run: &SimRun, fault: u64) -> bool {
    [Stage::Start, Stage::End].into_iter().all(|stage| evidence(run, fault, stage).proven)
}

#[test]
fn a_node_that_restarts_during_a_pause_stays_paused() {
    let restarts = [HostFault::Kill, HostFault::Shutdown, HostFault::CrashLoop { every: 20 * MS }];
    for (outer, inner) in [HostFault::Stop, HostFault::Suspend].into_iter().flat_map(|o| restarts.map(|i| (o, i))) {
        let restart = TimedFault { number: 2, ..on(Selector::All, inner, 400 * MS, 100 * MS) };
        let run = run(1, vec![on(Selector::All, outer, 300 * MS, 1500 * MS), restart]);
        assert_eq!(succeeded(&run, 350 * MS, 1800 * MS), 0, "{inner} during {outer}");
        assert!(is_verified(&run, 1) && is_verified(&run, 2), "{inner} during {outer}");
    }
}

#[test]
fn overlapping_clock_rates_multiply() {
    let half = HostFault::Clock { clocks: Clocks::All, change: ClockChange::Rate(-500_000) };
    for seed in 0..4 {
        let second = TimedFault { number: 2, ..on(n1(), half, 600 * MS, 400 * MS) };
        let run = run(seed, vec![on(n1(), half, 500 * MS, 400 * MS), second]);
        assert!(is_verified(&run, 1) && is_verified(&run, 2), "seed {seed}");
        assert_eq!(evidence(&run, 2, Stage::Start).measured["n1_wall_ppm"].round(), -750_000.0);
    }
}

/// The successes of one client shortly after `effect` hits the node that it depends on most.
fn fewest_successes_during(effect: HostFault) -> usize {
    let successes = |node: &str| {
        let mut plan = SimPlan::new(3, 1, Duration::from_secs(1), Seed(1));
        plan.config.schedule = vec![on(Selector::Names(vec![node.into()]), effect, 300 * MS, 300 * MS)];
        let run = quorum_cluster().run(&plan, &quorum::Config::new(3, 2, 2, Seed(1)), &mut *registers(&plan, 1500));
        assert!(evidence(&run, 1, Stage::Start).proven && evidence(&run, 1, Stage::End).proven);
        let start = run.events.iter().find(|event| matches!(event.kind, EventKind::Fault(_))).unwrap().time.0;
        succeeded(&run, Duration::from_nanos(start) + 40 * MS, Duration::from_nanos(start) + 100 * MS)
    };
    ["n1", "n2", "n3"].map(successes).into_iter().min().unwrap()
}

#[test]
fn clients_notice_a_kill_at_once_but_a_power_loss_only_by_timeouts() {
    assert!(fewest_successes_during(HostFault::Kill) > 0);
    assert_eq!(fewest_successes_during(HostFault::power_loss(false)), 0);
}

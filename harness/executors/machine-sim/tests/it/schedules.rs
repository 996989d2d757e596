//! Faults that wait for their triggers, and quorums that must serve alone.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::support::*;
use duress_checker_api::Verdict;
use duress_core::history::{Event, EventKind, Phase, Stage};
use duress_core::seed::Seed;
use duress_fault::{Fault, FaultTransition, Grudge, Selector, Trigger, TriggerRole};
use duress_kv::primary_backup::{self, Failover, Replication};
use duress_kv::{bugs::Bug, paxos};
use duress_machine_sim::{SimOutcome, SimPlan, SimRun, TimedFault};

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn plan(seed: u64, nodes: usize) -> SimPlan {
    SimPlan::new(nodes, 3, Duration::from_secs(5), Seed(seed))
}

fn timed(number: u64, at: u64, duration: u64, fault: Fault, when: Option<Trigger>) -> TimedFault {
    TimedFault { when, ..TimedFault::new(number, ms(at), ms(duration), fault) }
}

fn paxos_run(plan: &SimPlan) -> SimRun {
    paxos_cluster().run(
        plan,
        &paxos_config(plan.config.seed.0, plan.config.nodes.len() as u16),
        &mut *registers(plan, 150),
    )
}

/// When a fault starts or ends, in nanoseconds.
fn time_of(run: &SimRun, fault: u64, stage: Stage) -> Option<u64> {
    let is = |event: &&Event| matches!(&event.kind, EventKind::Fault(f) if f.fault == fault && f.stage == stage);
    run.events.iter().find(is).map(|event| event.time.0)
}

fn main_began(run: &SimRun) -> usize {
    let begins = |event: &Event| event.kind == EventKind::Phase { phase: Phase::Main };
    run.events.iter().position(begins).expect("the main phase begins")
}

fn becomes(role: TriggerRole, nth: u32) -> Option<Trigger> {
    Some(Trigger::Becomes { node: None, role, nth })
}

#[test]
fn triggered_fault_starts_on_time() {
    for seed in 0..20 {
        let mut plan = plan(seed, 3);
        plan.config.schedule = vec![
            timed(1, 1000, 1000, Fault::kill(Selector::Leader), None),
            timed(2, 30, 500, Grudge::LeaderAlone.into(), becomes(TriggerRole::Leader, 1)),
            timed(
                3,
                0,
                300,
                Fault::pause(Selector::One),
                Some(Trigger::Faults { numbers: [2].into(), transition: FaultTransition::Ends }),
            ),
        ];
        let run = paxos_run(&plan);
        let main = main_began(&run);
        let leads = |event: &&Event| matches!(&event.kind, EventKind::Observation(report) if report.leads);
        let crash = time_of(&run, 1, Stage::Start).expect("the leader is killed");
        let led = run.events[main..].iter().filter(leads).find(|event| event.time.0 > crash);
        let led = led.expect("a new leader is elected").time.0;
        let cut = time_of(&run, 2, Stage::Start).expect("the new leader is isolated");
        assert_eq!(cut, led + 30_000_000, "seed {seed}");
        let healed = time_of(&run, 2, Stage::End).expect("the partition is healed");
        assert_eq!(healed, cut + 500_000_000);
        assert_eq!(time_of(&run, 3, Stage::Start), Some(healed), "the pause follows at once");
    }
}

#[test]
fn operations_are_counted_from_the_beginning_of_the_main_phase() {
    let mut plan = plan(3, 3);
    plan.config.schedule = vec![timed(1, 0, 300, Fault::kill(Selector::One), Some(Trigger::Operations(40)))];
    let run = paxos_run(&plan);
    let start = time_of(&run, 1, Stage::Start).expect("the fault is injected");
    let ended = |event: &&Event| matches!(event.kind, EventKind::Complete(_)) && event.time.0 <= start;
    assert_eq!(run.events[main_began(&run)..].iter().filter(ended).count(), 40);
}

#[test]
fn unfired_trigger_leaves_fault_unverified() {
    let mut plan = plan(1, 3);
    plan.config.schedule = vec![
        timed(1, 1000, 500, Fault::pause(Selector::One), None),
        timed(2, 0, 500, Fault::kill(Selector::One), becomes(TriggerRole::Down, 1)),
        timed(
            3,
            4900,
            500,
            Fault::kill(Selector::One),
            Some(Trigger::Faults { numbers: [1].into(), transition: FaultTransition::Starts }),
        ),
    ];
    let run = paxos_run(&plan);
    let mut unverified = Vec::new();
    for event in &run.events {
        if let EventKind::Evidence(evidence) = &event.kind
            && !evidence.proven
        {
            unverified.push((evidence.fault, evidence.what.as_str()));
        }
    }
    assert_eq!(
        unverified,
        [
            (2, "kill: not injected: the trigger never fired (when any node becomes down)"),
            (3, "kill: not injected: the main phase ended before the fault was due"),
        ]
    );
    let results = check_run(&run, &register_options(), true);
    let report = results.reports.iter().find(|report| report.checker == "faults-proven").expect("the checker ran");
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.summary.contains("never fired"), "{}", report.summary);
}

#[test]
fn a_fault_that_the_run_never_reaches_makes_it_unknown() {
    let mut plan = plan(1, 3);
    plan.config.max_operations = 20;
    plan.config.schedule = vec![timed(1, 0, 1, Fault::pause(Selector::One), None)];
    let without = paxos_run(&plan);
    plan.config.schedule.push(timed(2, 4000, 500, Fault::kill(Selector::One), None));
    let run = paxos_run(&plan);
    assert_eq!(run.trace_hash, without.trace_hash);
    let results = check_run(&run, &register_options(), true);
    let report = results.reports.iter().find(|report| report.checker == "faults-proven").expect("the checker ran");
    assert_eq!(report.verdict, Verdict::Unknown);
    assert_eq!(report.coverage[0].to_string(), "1 of 2 faults injected");
}

#[test]
fn leaving_out_a_triggered_fault_leaves_the_others_alone() {
    let mut plan = plan(8, 5);
    plan.config.schedule = vec![
        timed(1, 1000, 800, Fault::kill(Selector::Leader), None),
        timed(2, 4000, 500, Grudge::Halves.into(), None),
        timed(3, 3800, 100, Fault::pause(Selector::One), becomes(TriggerRole::Down, 1)),
    ];
    let with = paxos_run(&plan);
    plan.config.schedule.pop();
    let without = paxos_run(&plan);
    let until = |run: &SimRun| {
        let early = run.events.iter().take_while(|event| event.time.0 < 4_000_000_000);
        early.cloned().collect::<Vec<Event>>()
    };
    assert_eq!(until(&with), until(&without));
}

/// The nodes that are held back while the others must serve.
fn held_back(run: &SimRun, nodes: usize) -> (String, usize) {
    let event = run.events.iter().find_map(|event| match &event.kind {
        EventKind::Fault(fault) if fault.what.contains("must serve") => Some(fault),
        _ => None,
    });
    let fault = event.expect("some nodes stay unavailable");
    let hosts: BTreeSet<_> = fault.hosts.iter().filter(|host| host.starts_with('n')).collect();
    // All nodes are at one end of a cut link or the other.
    (fault.kind.to_string(), if fault.kind == "kill" { hosts.len() } else { nodes - 3 })
}

#[test]
fn quorum_serves_before_the_rest_is_healed() {
    let mut kinds = BTreeSet::new();
    for seed in 0..40 {
        let mut plan = plan(seed, 5);
        plan.config.heal_first = Some(3);
        plan.config.schedule = all_faults(&plan, true);
        let run = paxos_run(&plan);
        let results = check_run(&run, &register_options(), true);
        assert!(complete(&run), "{}", explain(seed, &run, &results));
        assert_ne!(results.verdict, Verdict::Invalid, "{}", explain(seed, &run, &results));
        let (kind, away) = held_back(&run, 5);
        assert_eq!(away, 2);
        kinds.insert(kind);
    }
    assert_eq!(kinds.len(), 2, "{kinds:?}");
}

#[test]
fn a_vote_serves_with_two_of_three_and_a_fixed_primary_does_not() {
    let run = |seed: u64, failover: Failover| {
        let mut plan = plan(seed, 3);
        plan.config.heal_first = Some(2);
        plan.config.recovery = Duration::from_secs(8);
        plan.config.schedule = common_faults(&plan, ms(700), true);
        let config =
            primary_backup::Config { failover, ..primary_backup::Config::new(3, plan.config.seed.derive("target")) };
        primary_backup_cluster().run(&plan, &config, &mut *registers(&plan, 100))
    };
    let mut stuck = 0;
    for seed in 0..20 {
        let voted = run(seed, Failover::Vote);
        assert!(matches!(voted.ended, SimOutcome::Complete { .. }), "seed {seed}: {:?}", voted.ended);
        let fixed = run(seed, Failover::None);
        if let SimOutcome::Unavailable { away, stuck: nodes } = &fixed.ended {
            assert_eq!(away.as_slice(), ["n1"], "only losing the primary blocks service");
            assert!(!nodes.is_empty());
            stuck += 1;
        }
    }
    assert!((3..15).contains(&stuck), "n1 should be down in a third of the runs, not in {stuck} of 20");
}

#[test]
fn duelling_proposers_are_unavailable() {
    let mut unavailable = 0;
    for seed in 0..30 {
        let mut plan = plan(seed, 5);
        plan.config.heal_first = Some(3);
        plan.config.recovery = Duration::from_secs(10);
        plan.config.schedule = vec![timed(1, 1000, 1000, Fault::kill(Selector::All), None)];
        let config = paxos::Config { bug: Some(Bug::DuellingProposers), ..paxos_config(seed, 5) };
        let run = paxos_cluster().run(&plan, &config, &mut *registers(&plan, 100));
        match &run.ended {
            SimOutcome::Unavailable { stuck, .. } => {
                assert!(stuck.iter().all(|(_, why)| !why.is_empty()));
                unavailable += 1;
            }
            SimOutcome::NeverServed => unavailable += 1,
            _ => {}
        }
    }
    assert!(unavailable > 0, "dueling proposers livelock in some run");
}

/// `examples/takeover-cut.yaml`: a primary that is cut off just after it took over.
#[test]
fn isolating_new_primary_loses_only_unreplicated_writes() {
    let run = |seed: u64, replication: Replication| {
        let mut plan = SimPlan::new(3, 2, Duration::from_secs(9), Seed(seed));
        plan.config.concurrency = 8;
        plan.config.schedule = vec![
            timed(1, 2000, 1500, Fault::kill(Selector::Leader), None),
            timed(2, 200, 2000, Grudge::LeaderAlone.into(), becomes(TriggerRole::Leader, 1)),
        ];
        let target = plan.config.seed.derive("target");
        let config = primary_backup::Config { replication, ..primary_backup::Config::new(3, target) };
        let run = primary_backup_cluster().run(&plan, &config, &mut *registers(&plan, 3600));
        let results = check_run(&run, &register_options(), true);
        (explain(seed, &run, &results), results.verdict)
    };
    let mut lost = 0;
    for seed in 0..10 {
        let (why, verdict) = run(seed, Replication::Sync);
        assert_eq!(verdict, Verdict::Valid, "{why}");
        let (_, verdict) = run(seed, Replication::Async);
        lost += u32::from(verdict == Verdict::Invalid);
    }
    assert!(lost >= 8, "asynchronous replication lost something in {lost} of 10 runs only");
}

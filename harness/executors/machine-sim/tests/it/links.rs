//! Simulated link faults are verified, have their intended effect and don't violate the bundled service's guarantees.

use std::time::Duration;

use crate::support::*;
use duress_checker_api::Verdict;
use duress_core::history::{EventKind, Outcome};
use duress_core::seed::Seed;
use duress_fault::{Checksum, DelayDistribution, Fault, Grudge, LinkFault, Share, Sides};
use duress_machine_sim::{SimPlan, SimRun, TimedFault, Transport};

const MILLIS: fn(u64) -> Duration = Duration::from_millis;

fn all_link_faults() -> Vec<LinkFault> {
    let share = Share::percent(10);
    vec![
        LinkFault::Cut,
        LinkFault::Loss(share),
        LinkFault::Duplicate(share),
        LinkFault::Corrupt { share, checksum: Checksum::Wrong },
        LinkFault::Corrupt { share, checksum: Checksum::Right },
        LinkFault::Reorder { share, by: MILLIS(20) },
        LinkFault::Delay { by: MILLIS(30), jitter: MILLIS(10), shape: DelayDistribution::Uniform },
        LinkFault::Delay { by: MILLIS(30), jitter: MILLIS(10), shape: DelayDistribution::Normal },
        LinkFault::Delay { by: MILLIS(30), jitter: MILLIS(10), shape: DelayDistribution::Pareto },
        LinkFault::Bandwidth { rate: 200_000 },
        LinkFault::BlackHole { above: 120 },
        LinkFault::Reset,
        LinkFault::Flap { every: MILLIS(150) },
    ]
}

fn link_fault(grudge: Grudge, link_fault: LinkFault) -> Fault {
    Fault::Links { grudge, clients: Sides::Split, effect: link_fault, port: None }
}

fn plan(seed: u64, transport: Transport, faults: Vec<Fault>) -> SimPlan {
    let mut plan = SimPlan::new(3, 3, Duration::from_secs(4), Seed(seed));
    plan.network.transport = transport;
    let timed = |(number, fault)| TimedFault::new(number, MILLIS(1000), MILLIS(1500), fault);
    plan.config.schedule = (1..).zip(faults).map(timed).collect();
    plan
}

fn paxos_run(plan: &SimPlan) -> SimRun {
    paxos_cluster().run(
        plan,
        &paxos_config(plan.config.seed.0, plan.config.nodes.len() as u16),
        &mut *registers(plan, 150),
    )
}

/// Asserts that the run is valid and every injection and heal was verified.
fn assert_valid(run: &SimRun, context: &str) {
    let results = check_run(run, &register_options(), true);
    assert_eq!(results.verdict, Verdict::Valid, "{context}: {results:?}");
    for event in &run.events {
        if let EventKind::Evidence(evidence) = &event.kind {
            assert!(evidence.proven, "{context}: {}", evidence.what);
        }
    }
}

#[test]
fn every_link_fault_is_verified_and_tolerated() {
    for transport in [Transport::Stream, Transport::Datagram] {
        for effect in all_link_faults() {
            for seed in 0..4 {
                let run = paxos_run(&plan(seed, transport, vec![link_fault(Grudge::Halves, effect)]));
                assert_valid(&run, &format!("{effect}, {transport:?}, seed {seed}"));
            }
        }
    }
}

#[test]
fn combined_link_faults_are_tolerated_and_replay() {
    for seed in 0..6 {
        let faults =
            all_link_faults().into_iter().filter(|effect| !matches!(effect, LinkFault::Cut | LinkFault::Reset));
        let plan = plan(seed, Transport::Stream, faults.map(|effect| link_fault(Grudge::Halves, effect)).collect());
        let run = paxos_run(&plan);
        assert_valid(&run, &format!("seed {seed}"));
        assert_eq!(run.trace_hash, paxos_run(&plan).trace_hash, "seed {seed}");
    }
}

/// The number of operations that succeeded while the fault was active.
fn served(run: &SimRun) -> usize {
    let during = |nanos: u64| (1_200_000_000..2_500_000_000).contains(&nanos);
    let began = run
        .events
        .iter()
        .find(|event| matches!(event.kind, EventKind::Phase { phase: duress_core::history::Phase::Main }));
    let began = began.expect("the main phase begins").time.0;
    run.events
        .iter()
        .filter(|event| during(event.time.0.saturating_sub(began)))
        .filter(|event| matches!(&event.kind, EventKind::Complete(done) if done.outcome == Outcome::Ok))
        .count()
}

/// A severe fault of each kind on the primary's links reduces throughput.
#[test]
fn link_faults_reduce_throughput() {
    let baseline: usize = (0..5).map(|seed| served(&paxos_run(&plan(seed, Transport::Stream, Vec::new())))).sum();
    for effect in [
        LinkFault::Loss(Share::percent(60)),
        LinkFault::Corrupt { share: Share::percent(60), checksum: Checksum::Wrong },
        LinkFault::Corrupt { share: Share::percent(60), checksum: Checksum::Right },
        LinkFault::BlackHole { above: 20 },
        LinkFault::Reset,
        LinkFault::Bandwidth { rate: 1000 },
        LinkFault::Delay { by: MILLIS(400), jitter: MILLIS(100), shape: DelayDistribution::Uniform },
        LinkFault::Flap { every: MILLIS(400) },
    ] {
        let served: usize = (0..5)
            .map(|seed| {
                served(&paxos_run(&plan(seed, Transport::Stream, vec![link_fault(Grudge::LeaderAlone, effect)])))
            })
            .sum();
        assert!(served < baseline * 9 / 10, "{effect}: {served} operations, and {baseline} without");
    }
}

//! Full runs of the bundled service: correct configurations pass and incorrect ones are caught.

use std::time::Duration;

use crate::support::*;
use duress_checker_api::{Results, Verdict};
use duress_core::seed::Seed;
use duress_fault::{Fault, Grudge, HostFault, Selector};
use duress_kv::primary_backup::{self, Failover};
use duress_kv::{paxos, quorum};
use duress_machine_sim::{Crash, Network, SimPlan, SimRun, TimedFault, Transport};
use duress_standard_workloads::{lock, set};
use duress_workload_api::ConfiguredWorkload;

fn plan(seed: u64, nodes: usize, seconds: u64) -> SimPlan {
    SimPlan::new(nodes, 5, Duration::from_secs(seconds), Seed(seed))
}

/// A network that loses, duplicates and reorders messages.
fn lossy_network() -> Network {
    let spike = Duration::from_millis(80);
    let mut network = Network { transport: Transport::Datagram, loss: 0.02, duplicate: 0.05, ..Network::default() };
    network.reorder = 0.05;
    network.spread = 3.0;
    network.latency.spikes = 0.005;
    network.latency.spike = spike;
    network
}

/// Asserts that every run completes, none is invalid and at least 90% are valid.
fn must_hold(seeds: u64, mut run: impl FnMut(u64) -> (SimRun, Results)) {
    let mut valid = 0;
    let mut last_doubt = String::new();
    for seed in 0..seeds {
        let (run, results) = run(seed);
        assert!(complete(&run), "{}", explain(seed, &run, &results));
        assert_ne!(results.verdict, Verdict::Invalid, "{}", explain(seed, &run, &results));
        if results.verdict == Verdict::Valid {
            valid += 1;
        } else {
            last_doubt = explain(seed, &run, &results);
        }
    }
    assert!(valid * 10 >= seeds * 9, "{valid} of {seeds} valid; last unknown verdict: {last_doubt}");
}

/// Some run must be invalid by the named checker. Returns the first seed.
fn must_break(seeds: u64, checker: &str, mut run: impl FnMut(u64) -> (SimRun, Results)) -> u64 {
    for seed in 0..seeds {
        let (_, results) = run(seed);
        let invalid = |report: &duress_checker_api::Report| report.verdict == Verdict::Invalid;
        if results.reports.iter().any(|report| report.checker == checker && invalid(report)) {
            return seed;
        }
    }
    panic!("{checker} found nothing in {seeds} seeds");
}

fn run_registers<M: Bundled>(
    cluster: &mut Cluster<M>,
    plan: &SimPlan,
    config: &M::Config,
    leads: bool,
) -> (SimRun, Results) {
    let run = cluster.run(plan, config, &mut *registers(plan, 150));
    let results = check_run(&run, &register_options(), leads);
    (run, results)
}

#[test]
fn paxos_tolerates_every_fault() {
    let mut cluster = paxos_cluster();
    must_hold(150, |seed| {
        let mut plan = plan(seed, 5, 3);
        plan.config.schedule = all_faults(&plan, true);
        plan.disk.crash = Crash::Either;
        if seed % 2 == 1 {
            plan.network = lossy_network();
        }
        run_registers(&mut cluster, &plan, &paxos_config(seed, 5), true)
    });
}

#[test]
fn paxos_lease_reads_tolerate_every_fault_but_drift() {
    let mut cluster = paxos_cluster();
    must_hold(60, |seed| {
        let mut plan = plan(seed, 3, 3);
        plan.config.schedule = all_faults(&plan, true);
        let config = paxos::Config { reads: paxos::Reads::Lease, ..paxos_config(seed, 3) };
        run_registers(&mut cluster, &plan, &config, true)
    });
}

#[test]
fn paxos_reads_from_any_node_are_stale() {
    let mut cluster = Cluster::<paxos::Paxos>::new(Kv { sticky: false, ..Kv::logged() });
    must_break(50, "linearizable", |seed| {
        let mut plan = plan(seed, 3, 3);
        plan.config.schedule = common_faults(&plan, Duration::from_millis(600), true);
        let config = paxos::Config { reads: paxos::Reads::Local, ..paxos_config(seed, 3) };
        run_registers(&mut cluster, &plan, &config, true)
    });
}

fn quorum_config(seed: u64, read: u16, write: u16) -> quorum::Config {
    quorum::Config::new(3, read, write, Seed(seed).derive("target"))
}

#[test]
fn quorums_that_overlap_hold_and_others_are_stale() {
    let mut cluster = quorum_cluster();
    must_hold(100, |seed| {
        let mut plan = plan(seed, 3, 3);
        plan.config.schedule = all_faults(&plan, false);
        run_registers(&mut cluster, &plan, &quorum_config(seed, 2, 2), false)
    });
    must_break(20, "linearizable", |seed| {
        let mut plan = plan(seed, 3, 3);
        plan.config.schedule = common_faults(&plan, Duration::from_millis(600), false);
        run_registers(&mut cluster, &plan, &quorum_config(seed, 1, 1), false)
    });
}

/// Air traffic control: the link between the two nodes and one client's link to the primary fail,
/// the others stay.
fn air_traffic_control(seed: u64, failover: Failover, nodes: usize) -> (SimRun, Results) {
    let mut cluster = primary_backup_cluster();
    let mut plan = plan(seed, nodes, 5);
    let cut = |a: usize, b: &str| (plan.config.nodes[a].clone(), b.into());
    let mut links: Vec<_> = vec![cut(0, "n2"), cut(0, "c1")];
    if nodes > 2 && seed.is_multiple_of(2) {
        links.push(cut(0, "n3"));
    }
    let fault = Fault::from(Grudge::Links { links, one_way: false });
    let at = Duration::from_secs(1);
    let duration = Duration::from_secs(3);
    plan.config.schedule = vec![TimedFault::new(1, at, duration, fault)];
    let seed = Seed(seed).derive("target");
    let config = primary_backup::Config { failover, ..primary_backup::Config::new(nodes as u16, seed) };
    run_registers(&mut cluster, &plan, &config, true)
}

#[test]
fn self_promotion_causes_split_brain() {
    must_break(5, "split-brain", |seed| air_traffic_control(seed, Failover::Timeout, 2));
}

#[test]
fn fencing_and_voting_prevent_split_brain() {
    must_hold(100, |seed| air_traffic_control(seed, Failover::Fenced, 2));
    must_hold(100, |seed| air_traffic_control(seed, Failover::Vote, 3));
}

#[test]
fn voting_and_fencing_tolerate_every_fault() {
    let mut cluster = primary_backup_cluster();
    for (failover, nodes) in [(Failover::Vote, 3), (Failover::Fenced, 2)] {
        must_hold(60, |seed| {
            let mut plan = plan(seed, nodes, 3);
            plan.config.schedule = all_faults(&plan, true);
            let target = Seed(seed).derive("target");
            let config = primary_backup::Config { failover, ..primary_backup::Config::new(nodes as u16, target) };
            run_registers(&mut cluster, &plan, &config, true)
        });
    }
}

#[test]
fn acknowledged_writes_survive_total_power_loss() {
    let mut cluster = paxos_cluster();
    let options = ConfiguredWorkload::new(&set::SetWorkload, &[("rate", 200.0.into())]);
    must_hold(60, |seed| {
        let mut plan = plan(seed, 3, 3);
        let power = |number: u64, at: u64| {
            TimedFault::new(
                number,
                Duration::from_millis(at),
                Duration::from_millis(100),
                Fault::Hosts { selector: Selector::All, effect: HostFault::power_loss(true) },
            )
        };
        plan.config.schedule = vec![power(1, 700), power(2, 1900)];
        let run = cluster.run(&plan, &paxos_config(seed, 3), &mut *workload(&plan, &options));
        let results = check_run(&run, &options, true);
        (run, results)
    });
}

#[test]
fn restart_detects_torn_records() {
    let mut cluster = paxos_cluster();
    let mut found = std::collections::BTreeMap::new();
    for seed in 0..60 {
        let mut plan = plan(seed, 3, 2);
        plan.disk.sync.high = Duration::from_millis(20);
        plan.config.schedule = (0..6)
            .map(|n| {
                TimedFault::new(
                    n,
                    Duration::from_millis(300 * n + 100),
                    Duration::from_millis(50),
                    Fault::Hosts { selector: Selector::One, effect: HostFault::power_loss(true) },
                )
            })
            .collect();
        let run = cluster.run(&plan, &paxos_config(seed, 3), &mut *registers(&plan, 400));
        for (situation, count) in run.coverage.counts() {
            if situation.event == "restart" {
                *found.entry(situation.context).or_insert(0) += count;
            }
        }
    }
    let torn = found.get("with a torn last record").copied().unwrap_or_default();
    let lost = found.get("with unsynced records lost").copied().unwrap_or_default();
    assert!(torn > 10 && lost > 10, "{found:?}");
    assert_eq!(found.get("with a damaged log"), None, "a torn batch is no damage: {found:?}");
}

/// Pauses a lock holder in its critical section until its lease has expired.
fn paused_holder(seed: u64, fencing: bool) -> (SimRun, Results) {
    let mut cluster = quorum_cluster();
    let mut plan = plan(seed, 3, 8);
    plan.config.fencing = fencing;
    plan.config.schedule =
        vec![TimedFault::new(1, Duration::from_secs(2), Duration::from_secs(3), Fault::pause(Selector::Holder))];
    let work = Duration::from_millis(200);
    let options = ConfiguredWorkload::new(&lock::LockWorkload, &[("fencing", fencing.into()), ("work", work.into())]);
    let run = cluster.run(&plan, &quorum_config(seed, 2, 2), &mut *workload(&plan, &options));
    let results = check_run(&run, &options, false);
    (run, results)
}

#[test]
fn a_paused_holder_breaks_a_lock_without_fencing() {
    let checker = "mutual-exclusion";
    must_break(5, checker, |seed| paused_holder(seed, false));
    must_hold(20, |seed| paused_holder(seed, true));
}

//! The disk faults that a correctly syncing cluster must tolerate, and those that it can't.

use std::time::Duration;

use crate::support::*;
use duress_checker_api::{Results, Verdict};
use duress_core::history::{EventKind, Stage};
use duress_core::seed::Seed;
use duress_fault::{DiskFault, Fault, HostFault, Selector};
use duress_machine_sim::{SimPlan, SimRun, TimedFault};

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn timed(number: u64, at: u64, duration: u64, selector: Selector, effect: HostFault) -> TimedFault {
    TimedFault::new(number, ms(at), ms(duration), Fault::Hosts { selector, effect })
}

fn run(seed: u64, nodes: usize, schedule: Vec<TimedFault>) -> (SimRun, Results) {
    let mut plan = SimPlan::new(nodes, 4, Duration::from_secs(3), Seed(seed));
    plan.config.schedule = schedule;
    let run = paxos_cluster().run(&plan, &paxos_config(seed, nodes as u16), &mut *registers(&plan, 300));
    let results = check_run(&run, &register_options(), true);
    (run, results)
}

#[test]
fn paxos_tolerates_disk_faults_and_power_loss() {
    let mut valid = 0;
    const SEEDS: u64 = 80;
    for seed in 0..SEEDS {
        let decide = |number: u64, topic: u64| Seed(seed).decide(&[number, topic]);
        let fault = |number: u64| {
            let selector = [Selector::One, Selector::Minority, Selector::All];
            let selector = selector[decide(number, 0).below(3) as usize].clone();
            let effect = match decide(number, 1).below(8) {
                0 => HostFault::power_loss(false),
                1 => HostFault::power_loss(true),
                2 => HostFault::Disk(DiskFault::ReadOnly),
                3 => HostFault::Disk(DiskFault::SyncFails),
                4 => HostFault::Disk(DiskFault::ReadError),
                5 => HostFault::Disk(DiskFault::Full),
                6 => HostFault::Disk(DiskFault::Slow(ms(30))),
                _ => HostFault::Kill,
            };
            timed(number, decide(number, 2).below(2800), 20 + decide(number, 3).below(600), selector, effect)
        };
        let (run, results) = run(seed, 5, (1..9).map(fault).collect());
        assert!(complete(&run), "{}", explain(seed, &run, &results));
        assert_ne!(results.verdict, Verdict::Invalid, "{}", explain(seed, &run, &results));
        valid += u64::from(results.verdict == Verdict::Valid);
    }
    // All of a fault's candidate hosts may already be down.
    assert!(valid * 10 >= SEEDS * 7, "{valid} of {SEEDS} valid");
}

#[test]
fn lying_disks_lose_acknowledged_writes_on_power_loss() {
    let mut lost = 0;
    for seed in 0..10 {
        let lies = timed(1, 300, 2000, Selector::All, HostFault::Disk(DiskFault::SyncLies));
        let power = timed(2, 1500, 200, Selector::All, HostFault::power_loss(false));
        let (_, results) = run(seed, 3, vec![lies.clone(), power.clone()]);
        lost += u64::from(results.verdict == Verdict::Invalid);
        // Neither fault loses data on its own.
        for schedule in [vec![lies], vec![power]] {
            let (run, results) = run(seed, 3, schedule);
            assert_eq!(results.verdict, Verdict::Valid, "{}", explain(seed, &run, &results));
        }
    }
    assert!(lost >= 9, "only {lost} of 10 runs lost data");
}

#[test]
fn corrupted_node_stays_down_until_healed() {
    let mut stayed_down = 0;
    for seed in 0..20 {
        let n1 = || Selector::Names(vec!["n1".into()]);
        let schedule = vec![
            timed(1, 1000, 1200, n1(), HostFault::Disk(DiskFault::BitFlip)),
            timed(2, 1100, 200, n1(), HostFault::Kill),
        ];
        let (run, results) = run(seed, 3, schedule);
        assert!(complete(&run), "{}", explain(seed, &run, &results));
        assert_eq!(results.verdict, Verdict::Valid, "{}", explain(seed, &run, &results));
        let restarted = run.events.iter().find_map(|event| match &event.kind {
            EventKind::Evidence(evidence) if evidence.fault == 2 && evidence.stage == Stage::End => {
                Some(evidence.what.contains("responded after"))
            }
            _ => None,
        });
        stayed_down += u32::from(restarted == Some(false));
    }
    // A flip in the last record looks like a torn write and is truncated.
    assert!(stayed_down >= 15, "the node started with a corrupt log in {} of 20 runs", 20 - stayed_down);
}

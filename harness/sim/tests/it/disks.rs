//! The disk faults that a correctly syncing cluster must tolerate, and those that it can't.

use std::time::Duration;

use crate::support::*;
use duress_checker_api::{Results, Verdict};
use duress_core::history::{EventKind, Stage};
use duress_core::seed::Seed;
use duress_fault::{DiskHarm, Fault, HostHarm, Selector};
use duress_sim::{SimPlan, SimRun, Timed};

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn timed(number: u64, at: u64, lasts: u64, who: Selector, harm: HostHarm) -> Timed {
    Timed::new(number, ms(at), ms(lasts), Fault::Hosts { who, harm })
}

fn run(seed: u64, nodes: usize, schedule: Vec<Timed>) -> (SimRun, Results) {
    let mut plan = SimPlan::new(nodes, 4, Duration::from_secs(3), Seed(seed));
    plan.course.schedule = schedule;
    let run = paxos_world().run(&plan, &paxos_config(seed, nodes as u16), &mut *registers(&plan, 300));
    let results = judge(&run, &register_options(), true);
    (run, results)
}

#[test]
fn paxos_stands_disks_that_fail_and_power_that_is_lost() {
    let mut valid = 0;
    const SEEDS: u64 = 80;
    for seed in 0..SEEDS {
        let decide = |number: u64, what: u64| Seed(seed).decide(&[number, what]);
        let fault = |number: u64| {
            let who = [Selector::One, Selector::Minority, Selector::All];
            let who = who[decide(number, 0).below(3) as usize].clone();
            let harm = match decide(number, 1).below(8) {
                0 => HostHarm::power_loss(false),
                1 => HostHarm::power_loss(true),
                2 => HostHarm::Disk(DiskHarm::ReadOnly),
                3 => HostHarm::Disk(DiskHarm::SyncFails),
                4 => HostHarm::Disk(DiskHarm::ReadError),
                5 => HostHarm::Disk(DiskHarm::Full),
                6 => HostHarm::Disk(DiskHarm::Slow(ms(30))),
                _ => HostHarm::Kill,
            };
            timed(number, decide(number, 2).below(2800), 20 + decide(number, 3).below(600), who, harm)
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
fn disks_that_all_lie_lose_what_was_acknowledged_when_the_power_fails() {
    let mut lost = 0;
    for seed in 0..10 {
        let lies = timed(1, 300, 2000, Selector::All, HostHarm::Disk(DiskHarm::SyncLies));
        let power = timed(2, 1500, 200, Selector::All, HostHarm::power_loss(false));
        let (_, results) = run(seed, 3, vec![lies.clone(), power.clone()]);
        lost += u64::from(results.verdict == Verdict::Invalid);
        // Neither fault loses data on its own.
        for schedule in [vec![lies], vec![power]] {
            let (run, results) = run(seed, 3, schedule);
            assert_eq!(results.verdict, Verdict::Valid, "{}", explain(seed, &run, &results));
        }
    }
    assert!(lost >= 9, "something was lost in {lost} of 10 runs only");
}

#[test]
fn a_damaged_node_stays_away_until_it_is_mended() {
    let mut away = 0;
    for seed in 0..20 {
        let n1 = || Selector::Names(vec!["n1".into()]);
        let schedule = vec![
            timed(1, 1000, 1200, n1(), HostHarm::Disk(DiskHarm::BitFlip)),
            timed(2, 1100, 200, n1(), HostHarm::Kill),
        ];
        let (run, results) = run(seed, 3, schedule);
        assert!(complete(&run), "{}", explain(seed, &run, &results));
        assert_eq!(results.verdict, Verdict::Valid, "{}", explain(seed, &run, &results));
        let restarted = run.events.iter().find_map(|event| match &event.kind {
            EventKind::Evidence(evidence) if evidence.fault == 2 && evidence.stage == Stage::End => {
                Some(evidence.what.contains("answers again"))
            }
            _ => None,
        });
        away += u32::from(restarted == Some(false));
    }
    // A flip in the last record looks like a torn write and is truncated.
    assert!(away >= 15, "it started in spite of its damage in {} of 20 runs", 20 - away);
}

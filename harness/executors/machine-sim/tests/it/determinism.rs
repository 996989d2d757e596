//! Equal seeds give equal runs across processes, threads and reused simulators.

use std::process::Command;
use std::time::Duration;

use crate::support::*;
use duress_core::seed::Seed;
use duress_machine_sim::{Crash, SimPlan, Transport};

/// The number of seeds compared.
const SEEDS: u64 = 200;
/// Set in the child process.
const OTHER_PROCESS: &str = "DURESS_SIM_HASHES";

fn plan(seed: u64) -> SimPlan {
    let mut plan = SimPlan::new(3 + (seed % 3) as usize, 3, Duration::from_millis(1200), Seed(seed));
    plan.config.schedule = all_faults(&plan, true);
    plan.disk.crash = Crash::Either;
    if seed.is_multiple_of(2) {
        plan.network.transport = Transport::Datagram;
        plan.network.loss = 0.02;
        plan.network.duplicate = 0.02;
    }
    plan
}

/// The trace hash and history hash of each seed, all from one reused simulator.
fn hashes(seeds: impl Iterator<Item = u64>) -> Vec<(u64, u64)> {
    let mut cluster = paxos_cluster();
    seeds
        .map(|seed| {
            let plan = plan(seed);
            let config = paxos_config(seed, plan.config.nodes.len() as u16);
            let run = cluster.run(&plan, &config, &mut *registers(&plan, 60));
            let mut history = Vec::new();
            for event in &run.events {
                duress_core::history::jsonl::write(event, &mut history).expect("writing to a Vec can't fail");
            }
            (run.trace_hash, Seed(0).derive(&String::from_utf8_lossy(&history)).0)
        })
        .collect()
}

#[test]
fn other_processes_and_threads_see_the_same() {
    let here = hashes(0..SEEDS);
    let text = format!("{here:?}");
    if std::env::var_os(OTHER_PROCESS).is_some() {
        println!("hashes: {text}");
        return;
    }
    // The comparison is meaningful only if distinct seeds give distinct runs.
    let distinct: std::collections::BTreeSet<_> = here.iter().collect();
    assert_eq!(distinct.len(), here.len());

    // Backwards, and spread over threads.
    let there: Vec<(u64, u64)> = std::thread::scope(|scope| {
        let parts: Vec<_> = (0..3)
            .map(|part| scope.spawn(move || hashes((0..SEEDS).rev().filter(move |seed| seed % 3 == part))))
            .collect();
        let mut parts: Vec<_> = parts.into_iter().map(|part| part.join().expect("no run panics").into_iter()).collect();
        let mut found: Vec<_> = (0..SEEDS).rev().map(|seed| parts[(seed % 3) as usize].next().unwrap()).collect();
        found.reverse();
        found
    });
    assert_eq!(here, there, "the trace differs on another thread");

    let this = std::env::current_exe().expect("the test executable has a path");
    let output = Command::new(this)
        .args(["determinism::other_processes_and_threads_see_the_same", "--exact", "--nocapture"])
        .env(OTHER_PROCESS, "1")
        .output()
        .expect("the test can run itself");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{stdout}");
    assert!(stdout.contains(&text), "the trace differs in another process: {stdout}");
}

#[test]
fn watching_changes_nothing() {
    let plan = plan(1);
    let config = paxos_config(1, plan.config.nodes.len() as u16);
    let mut cluster = paxos_cluster();
    let unwatched = cluster.run(&plan, &config, &mut *registers(&plan, 60));
    let mut seen = 0;
    let mut watch = |_: duress_core::history::Time, _: duress_machine_sim::SimEvent<'_>| seen += 1;
    let watched = cluster.run_watched(&plan, &config, &mut *registers(&plan, 60), &mut watch);
    assert_eq!(unwatched.trace_hash, watched.trace_hash);
    assert_eq!(unwatched.events, watched.events);
    assert!(seen > 100, "{seen} events");
}

#[test]
fn removing_a_fault_preserves_earlier_events() {
    let mut with = plan(4);
    with.config.schedule.sort_by_key(|timed| timed.at);
    let last = with.config.schedule.pop().expect("there are faults");
    let without = with.clone();
    with.config.schedule.push(last.clone());
    let config = paxos_config(4, with.config.nodes.len() as u16);
    let mut cluster = paxos_cluster();
    let full = cluster.run(&with, &config, &mut *registers(&with, 60));
    let reduced = cluster.run(&without, &config, &mut *registers(&without, 60));
    let main = full.events.iter().find(|event| {
        matches!(event.kind, duress_core::history::EventKind::Phase { phase: duress_core::history::Phase::Main })
    });
    let until = main.expect("the main phase began").time.0 + last.at.as_nanos() as u64;
    let before = |run: &duress_machine_sim::SimRun| {
        run.events.iter().filter(|event| event.time.0 < until).cloned().collect::<Vec<_>>()
    };
    assert_eq!(before(&full), before(&reduced));
    assert!(before(&full).len() > 20);
}

#[test]
fn messages_do_not_leak() {
    let mut plan = plan(2);
    plan.config.time = Duration::from_secs(30);
    plan.config.schedule = all_faults(&plan, true);
    let config = paxos_config(2, plan.config.nodes.len() as u16);
    let mut cluster = paxos_cluster();
    let run = cluster.run(&plan, &config, &mut *registers(&plan, 3000));
    let left = cluster.machines.as_ref().expect("there was a run").in_flight();
    assert!(run.stats.messages > 10_000 && left < 100, "{left} are left of {} messages", run.stats.messages);
}

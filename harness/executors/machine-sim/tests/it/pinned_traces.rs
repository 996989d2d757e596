//! Pins the traces of runs that take every path through the lifecycle.
//!
//! Stored runs and repro files contain trace hashes. A change that alters a trace stops them from replaying. The
//! fingerprints also cover the text of the histories, so rewording a fault's description changes them too.

use std::time::Duration;

use crate::support::*;
use duress_core::history::fault_details::FaultDetails;
use duress_core::history::{Event, EventKind, jsonl};
use duress_core::seed::Seed;
use duress_kv::primary_backup::{self, Failover};
use duress_kv::quorum;
use duress_machine_sim::{SimOutcome, SimPlan, SimRun};
use duress_standard_workloads::{lock, set};
use duress_workload_api::ConfiguredWorkload;

const SEEDS: u64 = 10;

/// A name, a change to the default plan, and the expected fingerprint of all its runs.
type Case = (&'static str, fn(&mut SimPlan), u64);

const CASES: &[Case] = &[
    ("default", |_| {}, 0x3b965f8a03c67d1c),
    ("silent hosts", |plan| plan.network.silent_hosts = true, 0xd3100907d2cb30fc),
    ("quorum first", |plan| plan.config.heal_first = Some(2), 0xd90af1335e096c01),
    ("minority first", |plan| plan.config.heal_first = Some(1), 0xfabbf605c800ebb5),
    ("recovery timeout", |plan| plan.config.recovery = Duration::from_millis(30), 0x783d1f7b85675574),
    ("operation limit", |plan| plan.config.max_operations = 20, 0xfd2aee107f0abd50),
    ("minimum time", |plan| plan.config.min_time = plan.config.time, 0x2989e43937084ac6),
    ("no slots", |plan| plan.config.concurrency = 0, 0x966f13ce6a5de222),
    ("one serving node", |plan| (plan.config.serving_nodes, plan.config.heal_first) = (1, Some(2)), 0x480cc95d78c5ed35),
    ("slow start", |plan| plan.startup.high = Duration::from_secs(30), 0x3ce80fccd97fe5db),
    (
        "packet loss",
        |plan| (plan.network.loss, plan.config.recovery) = (0.2, Duration::from_secs(2)),
        0x311be8054337505a,
    ),
];

/// Runs three targets, each with a different workload.
fn simulate(seed: u64, change: fn(&mut SimPlan)) -> [SimRun; 3] {
    let mut plan = SimPlan::new(3, 4, Duration::from_secs(2), Seed(seed));
    plan.config.schedule = all_faults(&plan, true);
    let mut registers = registers(&plan, 60);
    let mut sets = workload(&plan, &ConfiguredWorkload::new(&set::SetWorkload, &[("rate", 50.0.into())]));
    let mut locks = workload(&plan, &ConfiguredWorkload::new(&lock::LockWorkload, &[]));
    // Older repro files have this setting.
    plan.network.silent_hosts = false;
    change(&mut plan);
    let fenced = primary_backup::Config { failover: Failover::Fenced, ..primary_backup::Config::new(3, Seed(seed)) };
    [
        paxos_cluster().run(&plan, &paxos_config(seed, 3), &mut *sets),
        primary_backup_cluster().run(&plan, &fenced, &mut *registers),
        quorum_cluster().run(&plan, &quorum::Config::new(3, 2, 2, Seed(seed)), &mut *locks),
    ]
}

/// Folds a run's trace hash, event count, ending and history into `hash`.
fn fingerprint(hash: Seed, run: SimRun) -> Seed {
    let ending = match &run.ended {
        SimOutcome::Complete { recovery, converged } => format!("complete {recovery:?} {converged}"),
        SimOutcome::Unavailable { away, stuck } => format!("unavailable {away:?} {stuck:?}"),
        SimOutcome::NeverServed => "never served".to_owned(),
        other => panic!("the run was cut short: {other:?}"),
    };
    let mut text = format!("{} {} {ending}\n", run.trace_hash, run.stats.events).into_bytes();
    // The details of a fault repeat its description.
    let is_details = |event: &Event| matches!(&event.kind, EventKind::Fact(fact) if fact.what == FaultDetails::FACT);
    for event in run.events.iter().filter(|event| !is_details(event)) {
        jsonl::write(event, &mut text).unwrap();
    }
    hash.derive(&String::from_utf8_lossy(&text))
}

#[test]
fn traces_and_histories_are_unchanged() {
    let mut changed = Vec::new();
    for (name, change, expected) in CASES {
        let Seed(actual) = (0..SEEDS).flat_map(|seed| simulate(seed, *change)).fold(Seed(0), fingerprint);
        if actual != *expected {
            changed.push(format!("{name}: {actual:#018x}"));
        }
    }
    assert!(changed.is_empty(), "fingerprints changed:\n{}", changed.join("\n"));
}

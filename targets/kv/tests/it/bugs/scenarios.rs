//! Fault scenarios that expose planted bugs. Each takes an optional bug and a seed.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::api::Op;
use duress_kv::bugs::Bug;
use duress_kv::paxos::{self, Paxos};
use duress_kv::primary_backup::{self, Failover, PrimaryBackup};
use duress_kv::quorum::{self, Quorum};
use duress_target_api::NodeId;
use duress_target_api::client::RetryPolicy;

use super::runner::{BugScenario, Load, find_violation, millis};
use crate::cluster::{RandomFaults, Settings, Violation, retrying_policy};

type MaybeViolation = Option<Violation>;

fn all_faults() -> RandomFaults {
    RandomFaults { partitions: true, crashes: true, pauses: true, every: millis(150), until: millis(3000) }
}

fn power_cuts() -> RandomFaults {
    RandomFaults { partitions: false, crashes: true, pauses: false, every: millis(250), until: millis(3000) }
}

/// Retries after a short timeout.
fn fast_retry_policy() -> RetryPolicy {
    RetryPolicy { attempt_timeout: millis(40), backoff: millis(5), ..retrying_policy() }
}

fn slow_disks(settings: Settings) -> Settings {
    Settings { sync: (millis(1), millis(80)), ..settings }
}

// Paxos.

fn paxos(nodes: u16, bug: Option<Bug>, seed: u64) -> paxos::Config {
    paxos::Config { bug, snapshot_every: 50, ..paxos::Config::new(nodes, Seed(seed)) }
}

fn paxos_scenario(config: paxos::Config, settings: Settings, storm: RandomFaults) -> BugScenario<Paxos> {
    BugScenario::new(config, settings, storm)
}

pub(crate) fn paxos_power_cuts(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    paxos_scenario(paxos(3, bug, seed), slow_disks(Settings::reliable(seed, 3)), power_cuts()).run()
}

pub(crate) fn paxos_slow_disks(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    paxos_scenario(paxos(3, bug, seed), slow_disks(Settings::reliable(seed, 3)), all_faults()).run()
}

/// Short timeouts cause frequent elections.
pub(crate) fn paxos_short_timeouts_five(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = paxos::Config { heartbeat: millis(10), election_timeout: millis(40), ..paxos(5, bug, seed) };
    paxos_scenario(config, Settings::lossy(seed, 5), all_faults()).run()
}

pub(crate) fn paxos_short_timeouts_three(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = paxos::Config { heartbeat: millis(10), election_timeout: millis(40), ..paxos(3, bug, seed) };
    paxos_scenario(config, Settings::lossy(seed, 3), all_faults()).run()
}

/// Clients retry quickly, and snapshots are frequent.
pub(crate) fn paxos_fast_retries(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = paxos::Config { heartbeat: millis(15), election_timeout: millis(60), ..paxos(3, bug, seed) };
    let config = paxos::Config { snapshot_every: 4, ..config };
    let storm = RandomFaults { pauses: false, every: millis(60), ..all_faults() };
    BugScenario {
        policy: fast_retry_policy(),
        ..paxos_scenario(config, slow_disks(Settings::reliable(seed, 3)), storm)
    }
    .run()
}

/// Paused leaders send stale messages when they resume.
pub(crate) fn paxos_pauses(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = paxos::Config { heartbeat: millis(15), election_timeout: millis(60), ..paxos(3, bug, seed) };
    let storm = RandomFaults { crashes: false, every: millis(100), ..all_faults() };
    paxos_scenario(config, Settings::reliable(seed, 3), storm).run()
}

/// Snapshots are frequent, so slightly lagging nodes receive them, often delayed or duplicated.
pub(crate) fn paxos_late_snapshots(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = paxos::Config { snapshot_every: 4, ..paxos(3, bug, seed) };
    let settings =
        Settings { delay: (millis(0), millis(60)), loss: 0.2, duplicate: 0.4, ..Settings::reliable(seed, 3) };
    let storm = RandomFaults { crashes: false, until: millis(5000), ..all_faults() };
    paxos_scenario(config, settings, storm).run()
}

pub(crate) fn paxos_of_four(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    paxos_scenario(paxos(4, bug, seed), Settings::reliable(seed, 4), all_faults()).run()
}

pub(crate) fn paxos_of_five(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    paxos_scenario(paxos(5, bug, seed), Settings::reliable(seed, 5), all_faults()).run()
}

/// Message delays exceed the election timeout.
pub(crate) fn paxos_very_rough(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = paxos::Config { heartbeat: millis(10), election_timeout: millis(40), ..paxos(3, bug, seed) };
    let settings = Settings { delay: (millis(0), millis(80)), duplicate: 0.2, ..Settings::lossy(seed, 3) };
    paxos_scenario(config, settings, all_faults()).run()
}

/// Power cuts all the time, on slow disks.
pub(crate) fn paxos_restarts(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = paxos::Config { heartbeat: millis(10), election_timeout: millis(40), ..paxos(3, bug, seed) };
    let storm = RandomFaults { every: millis(40), pauses: false, ..all_faults() };
    paxos_scenario(config, slow_disks(Settings::reliable(seed, 3)), storm).run()
}

/// Lease reads with the maximum allowed clock drift. Writers leave a partitioned leader long before its lease expires,
/// while readers stay.
fn lease_scenario(lease: Duration, bug: Option<Bug>, seed: u64) -> BugScenario<Paxos> {
    let config = paxos::Config {
        reads: paxos::Reads::Lease,
        lease,
        max_clock_drift_ppm: 600_000,
        heartbeat: millis(15),
        election_timeout: millis(60),
        ..paxos(3, bug, seed)
    };
    let scenario = paxos_scenario(config, Settings::reliable(seed, 3), all_faults());
    BugScenario { policy: fast_retry_policy(), readers: retrying_policy(), drift: 0.3, ..scenario }
}

/// Partitions a leader with a slow clock from followers with fast clocks. The followers continue writing while readers
/// stay with the old leader. With `restarts`, the followers restart when the partition begins.
fn deposed_leader(lease: Duration, restarts: bool, bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let mut cluster = lease_scenario(lease, bug, seed).started();
    let [n1, n2, n3] = [NodeId(0), NodeId(1), NodeId(2)];
    cluster.run_for(millis(500));
    cluster.partition(&[n1]);
    for (node, rate) in [(n1, 0.7), (n2, 1.3), (n3, 1.3)] {
        cluster.set_rate(node, rate);
        if restarts && node != n1 {
            cluster.crash(node);
            cluster.start(node);
        }
    }
    cluster.run_for(millis(600));
    cluster.stop_clients();
    find_violation(&cluster, Load::Registers)
}

pub(crate) fn paxos_deposed_leader(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    deposed_leader(millis(60), false, bug, seed)
}

pub(crate) fn paxos_deposed_long_lease(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    deposed_leader(millis(180), false, bug, seed)
}

pub(crate) fn paxos_deposed_by_restarted(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    deposed_leader(millis(180), true, bug, seed)
}

/// Repeatedly pauses the leader, partitions it once messages in flight have arrived, and reads from it when it resumes.
pub(crate) fn paxos_paused_leader(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let mut cluster = BugScenario { drift: 0.0, ..lease_scenario(millis(60), bug, seed) }.started();
    for _ in 0..10 {
        cluster.heal();
        cluster.run_for(millis(300));
        let Some(leader) = cluster.leader() else { continue };
        cluster.pause(leader);
        cluster.run_for(millis(10));
        cluster.partition(&[leader]);
        cluster.run_for(millis(250));
        cluster.resume(leader);
        for key in ["k0", "k1", "k2"] {
            cluster.call(leader, RetryPolicy { max_attempts: 1, ..retrying_policy() }, Op::Read { key: key.into() });
        }
    }
    cluster.stop_clients();
    cluster.run_for(millis(300));
    find_violation(&cluster, Load::Registers)
}

pub(crate) fn paxos_locks(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    BugScenario { load: Load::Locks, ..paxos_scenario(paxos(3, bug, seed), Settings::reliable(seed, 3), all_faults()) }
        .run()
}

// Primary-backup.

fn primary_backup(nodes: u16, failover: Failover, bug: Option<Bug>, seed: u64) -> primary_backup::Config {
    primary_backup::Config { bug, failover, snapshot_every: 64, ..primary_backup::Config::new(nodes, Seed(seed)) }
}

fn vote(nodes: u16, bug: Option<Bug>, settings: Settings, storm: RandomFaults) -> BugScenario<PrimaryBackup> {
    BugScenario::new(primary_backup(nodes, Failover::Vote, bug, settings.seed), settings, storm)
}

fn slower(storm: RandomFaults) -> RandomFaults {
    RandomFaults { every: millis(300), until: millis(5000), ..storm }
}

pub(crate) fn vote_everything(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    vote(3, bug, Settings::reliable(seed, 3), slower(all_faults())).run()
}

pub(crate) fn vote_power_cuts(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    vote(3, bug, slow_disks(Settings::reliable(seed, 3)), slower(power_cuts())).run()
}

pub(crate) fn vote_slow_disks(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    vote(3, bug, slow_disks(Settings::reliable(seed, 3)), slower(all_faults())).run()
}

fn short_timeout_vote(nodes: u16, bug: Option<Bug>, settings: Settings) -> BugScenario<PrimaryBackup> {
    let config = primary_backup(nodes, Failover::Vote, bug, settings.seed);
    let config = primary_backup::Config { heartbeat: millis(15), failover_timeout: millis(60), ..config };
    BugScenario::new(config, settings, all_faults())
}

/// Clients retry after a short timeout.
pub(crate) fn vote_fast_retries(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let policy = fast_retry_policy();
    BugScenario { policy, ..short_timeout_vote(3, bug, slow_disks(Settings::reliable(seed, 3))) }.run()
}

/// Power cuts all the time, on slow disks.
pub(crate) fn vote_restarts(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let storm = RandomFaults { every: millis(40), pauses: false, ..all_faults() };
    BugScenario { storm, ..short_timeout_vote(3, bug, slow_disks(Settings::reliable(seed, 3))) }.run()
}

pub(crate) fn vote_of_four(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    vote(4, bug, Settings::reliable(seed, 4), slower(all_faults())).run()
}

pub(crate) fn vote_locks(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    BugScenario { load: Load::Locks, ..vote(3, bug, Settings::reliable(seed, 3), slower(all_faults())) }.run()
}

pub(crate) fn fenced_everything(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let config = primary_backup(3, Failover::Fenced, bug, seed);
    BugScenario::<PrimaryBackup>::new(config, Settings::reliable(seed, 3), slower(all_faults())).run()
}

// Quorum.

fn quorum(bug: Option<Bug>, settings: Settings, storm: RandomFaults) -> BugScenario<Quorum> {
    let seed = Seed(settings.seed);
    let config = quorum::Config { bug, snapshot_every: 64, ..quorum::Config::new(settings.nodes, 2, 2, seed) };
    // Repeating a write that may have taken effect could write it twice.
    let once = RetryPolicy { exactly_once: false, ..retrying_policy() };
    BugScenario { policy: once, readers: once, ..BugScenario::new(config, settings, storm) }
}

pub(crate) fn quorum_everything(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    quorum(bug, Settings::reliable(seed, 3), all_faults()).run()
}

pub(crate) fn quorum_rough(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    quorum(bug, Settings::lossy(seed, 3), all_faults()).run()
}

pub(crate) fn quorum_very_rough(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    let settings =
        Settings { delay: (millis(0), millis(60)), loss: 0.2, duplicate: 0.2, ..Settings::reliable(seed, 3) };
    quorum(bug, settings, all_faults()).run()
}

pub(crate) fn quorum_power_cuts(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    quorum(bug, slow_disks(Settings::reliable(seed, 3)), power_cuts()).run()
}

pub(crate) fn quorum_locks(bug: Option<Bug>, seed: u64) -> MaybeViolation {
    BugScenario { load: Load::Locks, ..quorum(bug, Settings::reliable(seed, 3), all_faults()) }.run()
}

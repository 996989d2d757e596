//! Primary-backup under faults: safe failover strategies keep their guarantees, and naive ones violate them.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::api::{Op, Refusal, Reply, Response};
use duress_kv::primary_backup::{Config, Failover, PrimaryBackup, Reads, Replication};
use duress_target_api::client::{Outcome, RetryPolicy};
use duress_target_api::{NodeId, Role};

use crate::cluster::{
    Cluster, RandomFaults, Settings, Workload, check_registers, mixed_workload, retrying_policy, stale_read,
};

fn millis(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn config(nodes: u16, failover: Failover, seed: u64) -> Config {
    Config { failover, ..Config::new(nodes, Seed(seed)) }
}

/// The node count, including the oracle if there is one.
fn with_oracle(nodes: u16, failover: Failover) -> u16 {
    nodes + u16::from(failover == Failover::Oracle)
}

/// Makes one attempt on one node.
fn single_attempt() -> RetryPolicy {
    RetryPolicy { roam: false, max_attempts: 1, ..retrying_policy() }
}

fn write(key: &str, value: &str) -> Op {
    Op::Write { key: key.into(), value: value.into() }
}

fn read(key: &str) -> Op {
    Op::Read { key: key.into() }
}

/// Heals repeatedly until the cluster accepts a write.
fn recover(cluster: &mut Cluster<PrimaryBackup>, context: &str) {
    let healed = cluster.now;
    for attempt in 0.. {
        cluster.heal();
        cluster.run_for(millis(500));
        let node = NodeId(attempt % cluster.settings.nodes);
        if cluster.call_and_wait(node, retrying_policy(), write("recovered", &format!("{attempt}"))).ok().is_some() {
            return;
        }
        let statuses: Vec<_> = cluster.node_ids().iter().map(|node| cluster.status(*node)).collect();
        assert!(cluster.now < healed + millis(15_000), "{context}: not available after the heal: {statuses:#?}");
    }
}

/// Runs four clients under random faults, heals the cluster, waits for availability and reads every key.
fn run_with_faults(config: Config, settings: Settings, pauses: bool) -> Cluster<PrimaryBackup> {
    let context = format!("seed {}, {config:?}", settings.seed);
    let seed = settings.seed;
    let nodes = settings.nodes;
    let mut cluster = Cluster::<PrimaryBackup>::started(config, settings);
    for client in 0..4 {
        let node = NodeId((client % u64::from(nodes)) as u16);
        cluster.add_client(node, retrying_policy(), millis(10), mixed_workload(seed, client, 3, 60));
    }
    cluster.storm(RandomFaults { partitions: true, crashes: true, pauses, every: millis(400), until: millis(6000) });
    cluster.run_until(millis(6000));
    recover(&mut cluster, &context);
    let limit = cluster.now + millis(60_000);
    assert!(cluster.run_until_condition(limit, |c| c.clients_done()), "{context}: clients hang");
    for key in ["k0", "k1", "k2"] {
        let call = cluster.call_and_wait(NodeId(0), retrying_policy(), read(key));
        assert!(call.ok().is_some(), "{context}: {call:?}");
    }
    cluster
}

/// Asserts safety and returns the number of successful operations.
fn assert_safe(cluster: &Cluster<PrimaryBackup>, context: &str) -> usize {
    assert!(cluster.violations.is_empty(), "{context}: {:?}", cluster.violations);
    if let Err(error) = check_registers(&cluster.history) {
        panic!("{context}: {error}");
    }
    cluster.history.iter().filter(|call| call.ok().is_some()).count()
}

fn assert_safe_under_faults(failover: Failover, seeds: std::ops::Range<u64>) {
    let count = seeds.end - seeds.start;
    let mut ok = 0;
    for seed in seeds {
        let nodes = [3, 2, 5][seed as usize % 3];
        let snapshot_every = if seed % 2 == 0 { 64 } else { 10_000 };
        let config = Config { snapshot_every, ..config(nodes, failover, seed) };
        let nodes = with_oracle(nodes, failover);
        let settings = if seed % 4 == 3 { Settings::lossy(seed, nodes) } else { Settings::reliable(seed, nodes) };
        let cluster = run_with_faults(config, settings, seed % 5 == 0);
        ok += assert_safe(&cluster, &format!("{failover:?}, seed {seed}"));
    }
    assert!(ok as u64 > count * 50, "too few operations succeeded: {ok}");
}

#[test]
fn vote_is_linearizable_and_never_diverges() {
    assert_safe_under_faults(Failover::Vote, 0..150);
}

#[test]
fn fenced_is_linearizable_and_never_diverges() {
    assert_safe_under_faults(Failover::Fenced, 0..150);
}

#[test]
fn an_oracle_keeps_everything_linearizable() {
    assert_safe_under_faults(Failover::Oracle, 0..150);
}

#[test]
fn without_failover_nothing_diverges() {
    assert_safe_under_faults(Failover::None, 0..60);
}

#[test]
fn timeout_failover_diverges_under_faults_and_recovers() {
    let found = (0..40)
        .filter(|seed| {
            let cluster = run_with_faults(config(3, Failover::Timeout, *seed), Settings::reliable(*seed, 3), false);
            !cluster.violations.is_empty() || check_registers(&cluster.history).is_err()
        })
        .count();
    assert!(found >= 10, "only {found} of 40 runs diverged");
}

/// Writes to a partitioned primary, then fails over. Returns whether the write was acknowledged, and the final value.
fn write_to_isolated_primary(replication: Replication) -> (bool, Option<Reply>) {
    let config = Config { replication, ..config(3, Failover::Vote, 5) };
    let mut cluster = Cluster::<PrimaryBackup>::started(config, Settings::reliable(5, 3));
    cluster.run_for(millis(300));
    assert!(cluster.call_and_wait(NodeId(0), single_attempt(), write("k", "old")).ok().is_some());
    cluster.partition(&[NodeId(0)]);
    let acknowledged = cluster.call_and_wait(NodeId(0), single_attempt(), write("k", "new")).ok().is_some();
    cluster.run_for(millis(3000));
    recover(&mut cluster, &format!("{replication:?}"));
    let value = cluster.call_and_wait(NodeId(1), retrying_policy(), read("k")).ok().cloned();
    (acknowledged, value)
}

#[test]
fn async_loses_acknowledged_writes_and_sync_does_not_acknowledge_them() {
    let old = Some(Reply::Value(Some("old".into())));
    assert_eq!(write_to_isolated_primary(Replication::Async), (true, old.clone()));
    assert_eq!(write_to_isolated_primary(Replication::Sync), (false, old));
}

/// A primary whose clock has nearly stopped never times out its backups.
#[test]
fn vote_reads_rely_on_no_clock() {
    let mut cluster = Cluster::<PrimaryBackup>::started(config(3, Failover::Vote, 6), Settings::reliable(6, 3));
    cluster.run_for(millis(300));
    assert!(cluster.call_and_wait(NodeId(0), single_attempt(), write("k", "old")).ok().is_some());
    cluster.set_rate(NodeId(0), 0.01);
    cluster.partition(&[NodeId(0)]);
    cluster.run_for(millis(2000));
    assert!(cluster.call_and_wait(NodeId(1), retrying_policy(), write("k", "new")).ok().is_some());
    assert_eq!(cluster.status(NodeId(0)).map(|status| status.role), Some(Role::Primary));
    let call = cluster.call_and_wait(NodeId(0), single_attempt(), read("k"));
    assert!(call.ok().is_none(), "{call:?}");
}

#[test]
fn reads_from_any_node_are_stale() {
    let stale = (0..20)
        .filter(|seed| {
            let config = Config { reads: Reads::Any, ..config(3, Failover::Vote, *seed) };
            stale_read(&run_with_faults(config, Settings::reliable(*seed, 3), false).history).is_some()
        })
        .count();
    assert!(stale >= 3, "only {stale} of 20 runs had a stale read");
}

/// The air-traffic-control scenario: the primary (n1) is partitioned from its backup (n2) and from one client. Clients
/// on both sides write to the same flight.
struct SplitBrainRun {
    /// The outcome for the client that still reaches n1.
    at_old: Outcome<Response>,
    /// The outcome for the client that reaches only n2.
    at_new: Outcome<Response>,
    cluster: Cluster<PrimaryBackup>,
}

fn split_brain(nodes: u16, failover: Failover) -> SplitBrainRun {
    let settings = Settings::reliable(7, with_oracle(nodes, failover));
    let mut cluster = Cluster::<PrimaryBackup>::started(config(nodes, failover, 7), settings);
    cluster.run_for(millis(300));
    assert!(cluster.call_and_wait(NodeId(0), single_attempt(), write("flight", "filed")).ok().is_some());
    cluster.partition(&[NodeId(0)]);
    cluster.run_for(millis(3000));
    // Use a long timeout, because the test concerns which node may respond at all.
    let long_timeout = RetryPolicy { attempt_timeout: millis(1900), ..single_attempt() };
    let ends = |cluster: &mut Cluster<PrimaryBackup>, node, value| {
        let call = cluster.call_and_wait(NodeId(node), long_timeout, write("flight", value));
        call.completed.expect("the call was waited for").1
    };
    let at_old = ends(&mut cluster, 0, "level 310");
    let at_new = ends(&mut cluster, 1, "level 330");
    recover(&mut cluster, &format!("{failover:?}"));
    cluster.run_for(millis(500));
    SplitBrainRun { at_old, at_new, cluster }
}

fn is_ok(outcome: &Outcome<Response>) -> bool {
    matches!(outcome, Outcome::Ok { .. })
}

#[test]
fn timeout_failover_splits_brain_and_loses_writes() {
    let mut split_brain = split_brain(2, Failover::Timeout);
    assert!(is_ok(&split_brain.at_old) && is_ok(&split_brain.at_new), "both sides serve");
    assert!(!split_brain.cluster.violations.is_empty());
    let flight = split_brain.cluster.call_and_wait(NodeId(0), retrying_policy(), read("flight"));
    assert_eq!(flight.ok(), Some(&Reply::Value(Some("level 330".into()))));
    let digests: Vec<_> =
        split_brain.cluster.node_ids().iter().map(|n| split_brain.cluster.status(*n).map(|s| s.digest)).collect();
    assert_eq!(digests[0], digests[1], "once healed, both have the same state");
}

#[test]
fn fenced_has_one_primary() {
    let mut split_brain = split_brain(2, Failover::Fenced);
    assert!(
        is_ok(&split_brain.at_old) != is_ok(&split_brain.at_new),
        "{:?} {:?}",
        split_brain.at_old,
        split_brain.at_new
    );
    assert!(split_brain.cluster.violations.is_empty());
    let survives = if is_ok(&split_brain.at_old) { "level 310" } else { "level 330" };
    let flight = split_brain.cluster.call_and_wait(NodeId(0), retrying_policy(), read("flight"));
    assert_eq!(flight.ok(), Some(&Reply::Value(Some(survives.into()))));
}

#[test]
fn node_that_reaches_oracle_is_sole_primary() {
    let mut split_brain = split_brain(2, Failover::Oracle);
    assert!(
        !is_ok(&split_brain.at_old) && is_ok(&split_brain.at_new),
        "{:?} {:?}",
        split_brain.at_old,
        split_brain.at_new
    );
    assert!(split_brain.cluster.violations.is_empty());
    let flight = split_brain.cluster.call_and_wait(NodeId(0), retrying_policy(), read("flight"));
    assert_eq!(flight.ok(), Some(&Reply::Value(Some("level 330".into()))));
}

#[test]
fn vote_has_one_primary_and_the_cut_off_one_stops() {
    let mut split_brain = split_brain(3, Failover::Vote);
    assert!(!is_ok(&split_brain.at_old));
    assert!(split_brain.cluster.violations.is_empty());
    // n2 or n3 leads, and n2 says which: a client that follows redirects gets through.
    assert!(
        is_ok(&split_brain.at_new)
            || matches!(&split_brain.at_new, Outcome::Failed { answer: Some(a) } if matches!(a.result, Err(Refusal::NotLeader { leader: Some(_) }))),
        "{:?}",
        split_brain.at_new
    );
    let call = split_brain.cluster.call_and_wait(NodeId(0), retrying_policy(), read("flight"));
    assert!(call.ok().is_some());
}

#[test]
fn every_failover_mode_survives_full_cluster_crash() {
    for failover in [Failover::None, Failover::Timeout, Failover::Fenced, Failover::Oracle, Failover::Vote] {
        for seed in 0..20 {
            let context = format!("{failover:?}, seed {seed}");
            let config = Config { snapshot_every: 64, ..config(3, failover, seed) };
            let settings = Settings::reliable(seed, with_oracle(3, failover));
            let mut cluster = Cluster::<PrimaryBackup>::started(config, settings);
            cluster.run_for(millis(200));
            for round in 0..3 {
                for n in 0..80 {
                    let call = cluster.call_and_wait(NodeId(0), retrying_policy(), write("k", &format!("{round}.{n}")));
                    assert!(call.ok().is_some(), "{context}: {call:?}");
                }
                cluster.node_ids().into_iter().for_each(|node| cluster.crash(node));
                recover(&mut cluster, &context);
                let call = cluster.call_and_wait(NodeId(1), retrying_policy(), read("k"));
                assert_eq!(call.ok(), Some(&Reply::Value(Some(format!("{round}.79").into()))), "{context}");
            }
            assert_safe(&cluster, &context);
        }
    }
}

#[test]
fn a_crashed_primary_is_replaced_and_rejoins_as_a_backup() {
    for failover in [Failover::Timeout, Failover::Fenced, Failover::Vote] {
        let mut cluster = Cluster::<PrimaryBackup>::started(config(3, failover, 3), Settings::reliable(3, 3));
        cluster.run_for(millis(300));
        assert!(cluster.call_and_wait(NodeId(0), retrying_policy(), write("k", "before")).ok().is_some());
        cluster.crash(NodeId(0));
        let limit = cluster.now + millis(3000);
        assert!(cluster.run_until_condition(limit, |c| c.leader().is_some()), "{failover:?}: no node took over");
        assert!(cluster.call_and_wait(NodeId(1), retrying_policy(), write("k", "after")).ok().is_some());
        let view = cluster.leader().and_then(|node| cluster.status(node)).map(|status| status.term);
        cluster.start(NodeId(0));
        cluster.run_for(millis(1000));
        let statuses: Vec<_> = cluster.node_ids().iter().filter_map(|node| cluster.status(*node)).collect();
        assert_eq!(statuses[0].role, Role::Backup, "{failover:?}: {statuses:#?}");
        assert!(statuses.iter().all(|s| Some(s.term) == view && s.digest == statuses[0].digest), "{statuses:#?}");
        assert_safe(&cluster, &format!("{failover:?}"));
    }
}

#[test]
fn a_backup_that_was_away_catches_up_from_a_snapshot() {
    for failover in [Failover::None, Failover::Timeout, Failover::Fenced, Failover::Vote] {
        let config = Config { snapshot_every: 64, ..config(3, failover, 4) };
        let mut cluster = Cluster::<PrimaryBackup>::started(config, Settings::lossy(4, 3));
        cluster.run_for(millis(300));
        cluster.crash(NodeId(2));
        let writes: Workload = Box::new(|n| (n < 500).then(|| write(&format!("k{}", n % 50), &format!("{n}"))));
        cluster.add_client(NodeId(0), retrying_policy(), Duration::ZERO, writes);
        assert!(cluster.run_until_condition(Duration::from_secs(300), |c| c.clients_done()));
        cluster.start(NodeId(2));
        cluster.run_for(millis(2000));
        let statuses: Vec<_> = cluster.node_ids().iter().filter_map(|node| cluster.status(*node)).collect();
        assert!(statuses.iter().all(|s| s.digest == statuses[0].digest), "{failover:?}: {statuses:#?}");
        for node in cluster.node_ids() {
            let records = cluster.disk(node).len();
            assert!(records < 400, "{failover:?}: {node}'s log has {records} records");
        }
        assert_safe(&cluster, &format!("{failover:?}"));
    }
}

#[test]
fn a_new_cluster_serves_at_once() {
    for failover in [Failover::None, Failover::Timeout, Failover::Fenced, Failover::Vote] {
        let mut cluster = Cluster::<PrimaryBackup>::started(config(5, failover, 1), Settings::reliable(1, 5));
        assert!(cluster.call_and_wait(NodeId(3), retrying_policy(), write("k", "v")).ok().is_some());
        assert!(cluster.now < millis(150), "{failover:?} took {:?}", cluster.now);
    }
}

//! Correct configurations pass, and unsafe ones and planted bugs fail. State and step counts are pinned, so that
//! protocol changes are noticed.

use duress_kv::bugs::Bug;
use duress_kv::config::Config;
use duress_kv::primary_backup::{self, Failover};
use duress_kv::{paxos, quorum};
use duress_model_check::{Bounds, Exploration, SearchLimits, StopReason};

use duress_core::seed::Seed;

use crate::support::{explored, register};

const SEED: Seed = Seed(1);

fn paxos(nodes: u16) -> Config {
    Config::Paxos(paxos::Config::new(nodes, SEED))
}

fn paxos_reading(nodes: u16, reads: paxos::Reads) -> Config {
    Config::Paxos(paxos::Config { reads, ..paxos::Config::new(nodes, SEED) })
}

fn primary_backup(nodes: u16, failover: Failover) -> Config {
    Config::PrimaryBackup(primary_backup::Config { failover, ..primary_backup::Config::new(nodes, SEED) })
}

/// Without read repair, which changes nothing for clients and makes for more states.
fn quorum_of(nodes: u16, reads: u16, writes: u16) -> quorum::Config {
    quorum::Config { read_repair: false, ..quorum::Config::new(nodes, reads, writes, SEED) }
}

fn quorum(nodes: u16, reads: u16, writes: u16) -> Config {
    Config::Quorum(quorum_of(nodes, reads, writes))
}

fn with_bug(mut config: Config, bug: Bug) -> Config {
    config.set_bug(Some(bug));
    config
}

fn bounds(operations: usize, timeouts: u8, crashes: u8) -> Bounds {
    Bounds { timeouts, crashes, ..Bounds::new(&register(), operations) }
}

fn check(config: Config, bounds: Bounds, threads: usize) -> Exploration {
    duress_model_check::check(explored(config), register(), bounds, &SearchLimits::with_threads(threads), &mut |_| {})
}

/// Asserts a complete, non-vacuous exploration without a violation.
#[track_caller]
fn clean(config: Config, bounds: Bounds, states: usize) {
    let outcome = check(config, bounds, 2);
    assert!(outcome.is_complete() && outcome.never_seen.is_empty() && outcome.counterexample.is_none(), "{outcome}");
    assert_eq!(outcome.unique_states, states, "{outcome}");
}

/// Asserts a linearizability violation whose shortest path has `steps` steps.
#[track_caller]
fn broken(config: Config, bounds: Bounds, steps: usize) -> Exploration {
    let outcome = check(config, bounds, 1);
    let path = outcome.counterexample.as_ref().unwrap_or_else(|| panic!("{outcome}"));
    assert_eq!((path.property, path.steps.len()), ("the history is linearizable", steps), "{outcome}");
    assert!(!outcome.is_complete());
    outcome
}

#[test]
fn paxos_is_clean() {
    clean(paxos(2), bounds(2, 2, 0), 6695);
    clean(paxos(2), bounds(2, 1, 1), 4207);
    clean(paxos(2), Bounds { overlapping_syncs: true, ..bounds(2, 1, 1) }, 9872);
    clean(paxos(3), bounds(2, 0, 1), 734);
    clean(paxos(3), Bounds { in_flight: 1, ..bounds(1, 1, 0) }, 14070);
    clean(paxos(3), Bounds { warm: false, ..bounds(1, 0, 1) }, 2258);
    let two_cas = || vec![vec!["cas"], vec!["cas"]];
    clean(paxos(3), Bounds { clients: two_cas(), reordering: true, ..bounds(0, 0, 0) }, 2469);
    clean(paxos(2), Bounds { clients: two_cas(), reordering: true, duplicates: 2, ..bounds(0, 0, 0) }, 1149);
}

#[test]
fn paxos_with_snapshots_and_leases_is_clean() {
    let snapshots = paxos::Config { snapshot_every: 1, ..paxos::Config::new(2, SEED) };
    clean(Config::Paxos(snapshots), bounds(2, 1, 1), 4536);
    clean(paxos_reading(2, paxos::Reads::Lease), bounds(2, 2, 0), 3209);
}

#[test]
fn primary_backup_is_clean() {
    clean(primary_backup(2, Failover::None), bounds(2, 1, 1), 1985);
    clean(primary_backup(2, Failover::Fenced), bounds(2, 1, 1), 6090);
    clean(primary_backup(3, Failover::Fenced), bounds(1, 1, 0), 17877);
    clean(primary_backup(2, Failover::Vote), bounds(2, 1, 1), 3761);
    clean(primary_backup(3, Failover::Vote), bounds(1, 1, 0), 5095);
}

#[test]
fn quorums_are_clean() {
    clean(quorum(2, 1, 2), bounds(2, 1, 1), 1351);
    clean(quorum(2, 2, 1), Bounds { reordering: true, duplicates: 1, ..bounds(2, 0, 0) }, 743);
    clean(quorum(3, 2, 2), bounds(2, 0, 0), 8770);
    let repairing = quorum::Config::new(2, 2, 2, SEED);
    clean(Config::Quorum(repairing), bounds(3, 0, 0), 858);
}

/// The exactly-once modes apply a retried request once.
#[test]
fn retries_are_applied_once() {
    let seeing_it_twice =
        || Bounds { clients: vec![vec!["write"], vec!["read", "write", "read"]], retries: 1, ..bounds(0, 0, 0) };
    clean(paxos(2), seeing_it_twice(), 3494);
    clean(primary_backup(2, Failover::Vote), seeing_it_twice(), 6036);
    broken(with_bug(paxos(2), Bug::RetryAppliedTwice), seeing_it_twice(), 14);
}

#[test]
fn small_quorums_miss_writes() {
    broken(quorum(2, 1, 1), bounds(2, 0, 0), 2);
    broken(quorum(3, 1, 1), bounds(2, 0, 0), 2);
}

#[test]
fn without_write_back_reads_go_backwards() {
    let config = quorum::Config { write_back: false, ..quorum_of(3, 2, 2) };
    let outcome = broken(Config::Quorum(config), bounds(3, 0, 0), 9);
    let path = outcome.counterexample.unwrap();
    assert!(path.to_string().contains("n1 replies to client 2: value a"), "{path}");
}

#[test]
fn clocks_that_differ_undo_writes() {
    let clients = vec![vec!["write"], vec!["write", "read"]];
    let config = quorum::Config { timestamps: quorum::Timestamps::Wall, ..quorum_of(2, 2, 2) };
    let bounds = Bounds { clients, skewed_clocks: true, ..bounds(0, 0, 0) };
    broken(Config::Quorum(config), bounds, 9);
}

#[test]
fn failover_by_timeout_splits_the_brain() {
    let outcome = broken(primary_backup(2, Failover::Timeout), bounds(2, 1, 0), 3);
    let path = outcome.counterexample.unwrap().to_string();
    let expected = "\
Violated property: the history is linearizable.
Initially n1 is primary in term 0.
1. n2 reaches its failover timeout → n2 is backup in term 1; n2 is primary in term 1; n2 has applied the log up to 2
2. client 1 sends to n2: write a → n2 has applied the log up to 3; n2 replies to client 1: ok
3. client 2 sends to n1: read → n1 replies to client 2: unset
The history is not linearizable: client 1 sends to n2: write a; n2 replies to client 1: ok; \
                    client 2 sends to n1: read; n1 replies to client 2: unset.";
    assert_eq!(path, expected);
}

#[test]
fn local_reads_are_stale() {
    broken(paxos_reading(3, paxos::Reads::Local), bounds(2, 0, 0), 4);
    let any = primary_backup::Config { reads: primary_backup::Reads::Any, ..primary_backup::Config::new(2, SEED) };
    broken(Config::PrimaryBackup(any), bounds(2, 0, 0), 4);
}

#[test]
fn planted_bugs_are_found() {
    broken(with_bug(paxos(2), Bug::OffByOneMajority), bounds(2, 1, 0), 5);
    let narrow = |operations, timeouts, crashes| Bounds { in_flight: 1, ..bounds(operations, timeouts, crashes) };
    broken(with_bug(paxos(3), Bug::AcceptWithoutCheckingPromise), narrow(2, 1, 0), 11);
    let one_client = Bounds { clients: vec![vec!["write", "read"]], terms: 2, ..narrow(0, 1, 1) };
    broken(with_bug(paxos(3), Bug::AckBeforeDurable), one_client, 13);
    broken(with_bug(quorum(3, 2, 2), Bug::QuorumsDoNotOverlap), bounds(2, 0, 0), 6);
    let fenced = with_bug(primary_backup(2, Failover::Fenced), Bug::BackupDroppedWithoutFencing);
    broken(fenced, bounds(2, 2, 0), 5);
}

#[test]
fn the_step_limit_makes_the_search_incomplete() {
    let outcome = check(paxos(3), Bounds { max_steps: 2_000, ..bounds(2, 1, 1) }, 1);
    assert!(!outcome.is_complete() && outcome.counterexample.is_none(), "{outcome}");
    assert!(outcome.to_string().contains("not exhaustive up to"), "{outcome}");
}

/// Also checks that progress is reported.
#[test]
fn reports_the_limit_that_was_reached() {
    let wide = || bounds(3, 2, 1);
    let mut seen = Vec::new();
    let few = SearchLimits { max_states: 1_000, ..SearchLimits::with_threads(2) };
    let outcome = duress_model_check::check(explored(paxos(3)), register(), wide(), &few, &mut |progress| {
        seen.push(progress.unique_states)
    });
    assert_eq!((outcome.stopped, outcome.unique_states >= 1_000), (Some(StopReason::States), true), "{outcome}");
    assert!(seen.is_sorted() && seen.last() <= Some(&outcome.unique_states), "{seen:?}");
    let short = SearchLimits { time: std::time::Duration::ZERO, ..SearchLimits::with_threads(1) };
    let outcome = duress_model_check::check(explored(paxos(3)), register(), wide(), &short, &mut |_| {});
    assert_eq!(outcome.stopped, Some(StopReason::Time), "{outcome}");
}

/// No leader can be elected within these bounds, so the result is reported as vacuous.
#[test]
fn reports_unreached_properties() {
    let outcome = check(paxos(2), Bounds { terms: 0, warm: false, ..bounds(1, 0, 0) }, 1);
    assert_eq!(outcome.never_seen.len(), 2, "{outcome}");
}

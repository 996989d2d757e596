//! Installing a snapshot must preserve later log entries, which may already have been acknowledged and counted towards
//! a quorum.

use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::paxos::{self, Ballot, Paxos, Round};
use duress_kv::primary_backup::{self, Entry, Failover, Message, Position, PrimaryBackup, Tick};
use duress_kv::store::{Command, Store};
use duress_target_api::{Effect, Machine, NodeId};

use crate::stepper::{Stepper, sent};

const LONG: Duration = Duration::from_secs(2);

/// The fault, if any, that follows receipt of the snapshot.
#[derive(Clone, Copy, Debug)]
enum AfterSnapshot {
    /// No fault.
    KeepsRunning,
    /// Power loss and restart before the snapshot is durable.
    LosesPowerBefore,
    /// Power loss and restart as soon as the snapshot is durable.
    LosesPowerAfter,
}

const CASES: [AfterSnapshot; 3] =
    [AfterSnapshot::KeepsRunning, AfterSnapshot::LosesPowerBefore, AfterSnapshot::LosesPowerAfter];

impl AfterSnapshot {
    fn apply<M: Machine>(self, stepper: &mut Stepper<M>) {
        match self {
            AfterSnapshot::KeepsRunning => drop(stepper.durable()),
            AfterSnapshot::LosesPowerBefore => drop(stepper.power_loss()),
            AfterSnapshot::LosesPowerAfter => {
                stepper.durable();
                stepper.power_loss();
            }
        }
    }
}

/// The state after `index` no-ops.
fn state(index: u64) -> Store {
    let mut store = Store::default();
    (0..index).for_each(|_| drop(store.apply(&Command::Noop)));
    store
}

/// n2 with acknowledged but uncommitted entries from `views`, after it receives a snapshot from the primary of `view`.
fn backup(failover: Failover, views: &[u64], view: u64, position: Position) -> Stepper<PrimaryBackup> {
    let config = primary_backup::Config { failover, ..primary_backup::Config::new(3, Seed(1)) };
    let mut n2 = Stepper::new(config, 1);
    let mut previous = Position::default();
    for (index, made_in) in (1..).zip(views) {
        let entries = vec![Entry { view: *made_in, command: Command::Noop }];
        let primary = (*made_in % 3) as u16;
        let append = Message::Append {
            view: *made_in,
            life: 1,
            active: false,
            previous,
            entries,
            last: index,
            commit: 0,
            probe: 0,
        };
        n2.message(primary, append);
        assert_eq!(matched(&n2.durable()), Some(index));
        previous = Position { view: *made_in, index };
    }
    let bytes = state(position.index).to_bytes();
    let total = bytes.len() as u64;
    let effects = n2.message((view % 3) as u16, Message::Snapshot { view, position, total, offset: 0, bytes });
    assert_eq!(matched(&effects), None, "the snapshot is not durable yet");
    n2
}

/// The `matched` index of the last `Ack` in `effects`.
fn matched(effects: &[Effect<PrimaryBackup>]) -> Option<u64> {
    let acks = sent(effects).into_iter().filter_map(|(_, message)| match message {
        Message::Ack { matched, .. } => Some(matched),
        _ => None,
    });
    acks.last()
}

/// Returns the end of n2's log, and whether n2 would vote for n3 with a log ending at `candidate`.
fn pre_vote(n2: &mut Stepper<PrimaryBackup>, candidate: Position) -> (Position, bool) {
    n2.advance(LONG, Tick);
    let effects = n2.message(2, Message::ViewChange { view: 302, firm: false, position: candidate });
    let answer = sent(&effects).into_iter().find_map(|(_, message)| match message {
        Message::Promise { position, granted, .. } => Some((position, granted)),
        _ => None,
    });
    answer.unwrap_or_else(|| panic!("no answer: {effects:?}"))
}

#[test]
fn backup_keeps_entries_after_matching_snapshot() {
    for case in CASES {
        // Five entries of view 0, of which n1 may have committed all with n2's help. n3 leads in
        // view 2, and has applied only three.
        let snapshot = Position { view: 0, index: 3 };
        let mut n2 = backup(Failover::Vote, &[0; 5], 2, snapshot);
        assert_eq!(n2.machine.status(n2.reading()).digest, state(3).digest());
        case.apply(&mut n2);
        let whole = Position { view: 0, index: 5 };
        assert_eq!(pre_vote(&mut n2, Position { view: 0, index: 4 }), (whole, false), "{case:?}");
        assert_eq!(pre_vote(&mut n2, whole), (whole, true), "{case:?}");
    }
}

#[test]
fn entries_after_snapshot_are_verified_before_ack() {
    let snapshot = Position { view: 0, index: 3 };
    let append = |view, previous, entries: Vec<Entry>| {
        let last = previous + entries.len() as u64;
        let previous = Position { view, index: previous };
        Message::Append { view: 2, life: 1, active: false, previous, entries, last, commit: 0, probe: 0 }
    };
    let mut n2 = backup(Failover::Vote, &[0; 5], 2, snapshot);
    assert_eq!(matched(&n2.durable()), Some(3), "n3 may not have the fourth");
    n2.message(2, append(0, 5, vec![]));
    assert_eq!(matched(&n2.message(2, append(0, 5, vec![]))), Some(5), "n3 has the fourth and fifth entries");

    let mut n2 = backup(Failover::Vote, &[0; 5], 2, snapshot);
    n2.message(2, append(0, 3, vec![Entry { view: 2, command: Command::Noop }]));
    assert_eq!(matched(&n2.durable()), Some(4), "n3 has a different fourth entry");
    let candidate = Position { view: 2, index: 4 };
    assert_eq!(pre_vote(&mut n2, candidate), (candidate, true));
}

#[test]
fn backup_discards_entries_after_conflicting_snapshot() {
    // The cluster's log diverges from the third entry, or is longer than n2's.
    for (views, snapshot) in [
        ([0, 0, 0, 0, 0], Position { view: 2, index: 3 }),
        ([0, 0, 3, 3, 3], Position { view: 5, index: 3 }),
        ([0, 0, 0, 0, 0], Position { view: 2, index: 9 }),
    ] {
        for case in [AfterSnapshot::KeepsRunning, AfterSnapshot::LosesPowerAfter] {
            let mut n2 = backup(Failover::Vote, &views, 5, snapshot);
            case.apply(&mut n2);
            assert_eq!(pre_vote(&mut n2, snapshot), (snapshot, true), "{views:?}, {case:?}");
        }
        // The log is unchanged until the snapshot is durable.
        let mut n2 = backup(Failover::Vote, &views, 5, snapshot);
        n2.power_loss();
        let whole = Position { view: views[4], index: 5 };
        assert_eq!(pre_vote(&mut n2, whole), (whole, true), "{views:?}");
    }
}

#[test]
fn fenced_mode_keeps_entries_after_snapshot() {
    for case in CASES {
        let mut n2 = backup(Failover::Fenced, &[0; 5], 2, Position { view: 0, index: 3 });
        case.apply(&mut n2);
        // Where all nodes restarted, the longest log leads.
        assert_eq!(pre_vote(&mut n2, Position::default()).0, Position { view: 0, index: 5 }, "{case:?}");
    }
}

#[test]
fn acceptor_keeps_entries_after_snapshot() {
    let ballot = |round, node| Ballot { round, node: NodeId(node) };
    for case in CASES {
        let mut n2: Stepper<Paxos> = Stepper::new(paxos::Config::new(3, Seed(1)), 1);
        let round = Round { number: 1, sent: Duration::ZERO };
        let commands = Arc::new(vec![Command::Noop; 5]);
        n2.message(0, paxos::Message::Accept { ballot: ballot(1, 0), round, commit: 0, first: 1, commands });
        n2.durable();
        // n3 is now leader and sends a snapshot of the first three entries.
        let bytes = state(3).to_bytes();
        let total = bytes.len() as u64;
        let bytes = Arc::new(bytes);
        let snapshot = paxos::Message::Snapshot { ballot: ballot(2, 2), round, index: 3, offset: 0, total, bytes };
        n2.message(2, snapshot);
        case.apply(&mut n2);
        let mut effects = n2.message(0, paxos::Message::Prepare { ballot: ballot(3, 0), commit: 3 });
        effects.extend(n2.durable());
        let accepted = sent(&effects).into_iter().find_map(|(_, message)| match message {
            paxos::Message::Promise { first, entries, .. } => Some((first, entries)),
            _ => None,
        });
        let fourth_and_fifth = vec![(ballot(1, 0), Command::Noop); 2];
        assert_eq!(accepted, Some((4, fourth_and_fifth)), "{case:?}");
        // The durable promise also survives the snapshot.
        let late = paxos::Message::Prepare { ballot: ballot(1, 2), commit: 3 };
        let effects = n2.message(2, late);
        assert!(!sent(&effects).iter().any(|(_, m)| matches!(m, paxos::Message::Promise { .. })), "{effects:?}");
    }
}

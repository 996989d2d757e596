//! Centralized mutual exclusion: message count and coordinator restart.

use duress_textbook_algorithms::mutex::coordinator::Coordinator;

use super::support::{Locks, acquire};

#[test]
fn acquire_and_release_take_three_messages() {
    let mut cluster = Locks::<Coordinator>::new("nodes=3");
    let first = cluster.call(1, acquire(1_000)).unwrap().unwrap().as_u64().unwrap();
    assert_eq!(cluster.sent.len(), 2);
    assert_eq!(cluster.call(2, acquire(1_000)), None, "the lock is held");
    cluster.sent.clear();
    cluster.release();
    cluster.settle();
    assert_eq!(cluster.sent.len(), 2, "one release and one grant");
    assert!(matches!(cluster.holders()[..], [(2, next, _)] if next > first));
}

#[test]
fn restarted_coordinator_honours_persisted_lease() {
    for (durable, holders) in [(true, 1), (false, 2)] {
        let mut cluster = Locks::<Coordinator>::new(&format!("nodes=3 durable={durable}"));
        cluster.call(1, acquire(1_000));
        cluster.restart(0);
        cluster.call(2, acquire(1_000));
        assert_eq!(cluster.holders().len(), holders, "durable: {durable}");
    }
}

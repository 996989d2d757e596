//! The Ricart-Agrawala algorithm under arbitrary message interleavings.

use std::time::Duration;

use duress_mutex::ricart_agrawala::{Config, RicartAgrawala};
use proptest::prelude::*;

use super::support::Cluster;

fn cluster(nodes: u16, merge_clocks: bool) -> Cluster<RicartAgrawala> {
    let second = Duration::from_secs(1);
    Cluster::new(&Config { nodes, merge_clocks, retry_after: second, wait: second }, nodes)
}

#[test]
fn entering_takes_two_messages_for_each_of_the_others() {
    for nodes in 2..=9 {
        let mut cluster = cluster(nodes, true);
        for turn in 0..3 {
            cluster.sent = 0;
            cluster.acquire(turn % usize::from(nodes));
            cluster.settle();
            assert_eq!(cluster.holders.len(), 1);
            assert_eq!(cluster.sent, 2 * (usize::from(nodes) - 1), "{nodes} nodes");
            cluster.release();
            cluster.settle();
        }
    }
}

/// Runs a schedule and returns whether two clients held the lock at once.
fn violates_exclusion(merge_clocks: bool, steps: &[(u8, usize)]) -> bool {
    let mut cluster = cluster(3, merge_clocks);
    for (action, choice) in steps {
        match action {
            0 => cluster.acquire(choice % 3),
            1 => cluster.release(),
            _ => cluster.deliver(*choice),
        }
        if cluster.holders.len() > 1 {
            return true;
        }
    }
    false
}

proptest! {
    #[test]
    fn mutual_exclusion_holds_in_any_order(steps in prop::collection::vec((0u8..6, 0usize..64), 0..300)) {
        prop_assert!(!violates_exclusion(true, &steps));
    }
}

#[test]
fn unmerged_clocks_violate_exclusion() {
    // n1 enters repeatedly to advance its clock, while n2's stays at zero.
    let mut cluster = cluster(3, false);
    for _ in 0..3 {
        cluster.acquire(0);
        cluster.settle();
        cluster.last_token = 0;
        cluster.release();
        cluster.settle();
    }
    cluster.acquire(0);
    // n2 replies, then makes its own request with an older timestamp while n1 still waits for n3.
    cluster.deliver(0);
    cluster.acquire(1);
    cluster.deliver(1);
    cluster.deliver(1);
    cluster.settle();
    assert_eq!(cluster.holders.len(), 2);
}

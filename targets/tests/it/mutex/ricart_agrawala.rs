//! The Ricart-Agrawala algorithm under arbitrary message interleavings.

use duress_textbook_algorithms::mutex::ricart_agrawala::RicartAgrawala;
use proptest::prelude::*;

use super::support::Locks;

fn cluster(nodes: u16, merge_clocks: bool) -> Locks<RicartAgrawala> {
    Locks::new(&format!("nodes={nodes} merge_clocks={merge_clocks}"))
}

#[test]
fn entering_takes_two_messages_for_each_of_the_others() {
    for nodes in 2..=9 {
        let mut cluster = cluster(nodes, true);
        for turn in 0..3 {
            cluster.sent.clear();
            cluster.acquire(turn % usize::from(nodes));
            cluster.settle();
            assert_eq!(cluster.holders().len(), 1);
            assert_eq!(cluster.sent.len(), 2 * (usize::from(nodes) - 1), "{nodes} nodes");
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
            _ => _ = cluster.deliver_in_order(*choice),
        }
        if cluster.holders().len() > 1 {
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
    cluster.deliver_in_order(0);
    cluster.acquire(1);
    cluster.deliver_in_order(1);
    cluster.deliver_in_order(1);
    cluster.settle();
    assert_eq!(cluster.holders().len(), 2);
}

//! Maekawa's algorithm under arbitrary message reordering.

use duress_target_api::NodeId;
use duress_textbook_algorithms::mutex::maekawa::{Maekawa, voters};
use proptest::prelude::*;

use super::support::Locks;

fn cluster(nodes: u16, inquire: bool) -> Locks<Maekawa> {
    Locks::new(&format!("nodes={nodes} inquire={inquire}"))
}

#[test]
fn voting_sets_intersect() {
    for nodes in 1..=40 {
        let sets: Vec<Vec<NodeId>> = (0..nodes).map(|node| voters(NodeId(node), nodes)).collect();
        for (node, set) in sets.iter().enumerate() {
            assert!(set.contains(&NodeId(node as u16)));
            assert!(sets.iter().all(|other| other.iter().any(|voter| set.contains(voter))), "{nodes} nodes");
        }
    }
}

#[test]
fn entering_and_leaving_takes_three_messages_for_each_voter() {
    for (nodes, others) in [(4, 2), (9, 4)] {
        let mut cluster = cluster(nodes, true);
        for turn in 0..3 {
            cluster.sent.clear();
            cluster.acquire(turn);
            cluster.settle();
            assert_eq!(cluster.holders().len(), 1);
            cluster.release();
            cluster.settle();
            assert_eq!(cluster.sent.len(), 3 * others, "{nodes} nodes");
        }
    }
}

proptest! {
    /// Messages arrive in any order, and more than once.
    #[test]
    fn mutual_exclusion_holds_in_any_order(
        nodes in prop::sample::select(vec![2u16, 3, 4, 5, 7, 9]),
        steps in prop::collection::vec((0u8..12, 0usize..64), 0..400),
    ) {
        let mut cluster = cluster(nodes, true);
        for (action, choice) in steps {
            match action {
                0 | 1 => cluster.acquire(choice % usize::from(nodes)),
                2 => cluster.release(),
                3 => cluster.deliver_unordered(choice, true),
                _ => cluster.deliver_unordered(choice, false),
            }
            prop_assert!(cluster.holders().len() <= 1, "{:?}", cluster.holders());
        }
        // No request waits forever if all messages are delivered.
        for _ in 0..500 {
            cluster.settle();
            if cluster.holders().is_empty() {
                break;
            }
            cluster.release();
            prop_assert!(cluster.holders().len() <= 1, "{:?}", cluster.holders());
        }
        prop_assert!(cluster.holders().is_empty());
    }
}

#[test]
fn deadlocks_without_inquiries() {
    for inquire in [true, false] {
        let mut cluster = cluster(4, inquire);
        // All nodes request at once. Each holds its own vote and needs two that others hold.
        (0..4).for_each(|node| cluster.acquire(node));
        cluster.settle();
        assert_eq!(cluster.holders().len(), usize::from(inquire));
    }
}

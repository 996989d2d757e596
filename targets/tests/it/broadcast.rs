//! Replica convergence on a lossless network.

use duress_core::history::{Function, Op};
use duress_target_api::Observation;
use duress_textbook_algorithms::broadcast::Broadcast;

use crate::cluster::Cluster;

fn append(element: usize) -> Op {
    Op::on(Function::Append, "l", element as u64)
}

/// Appends to one list from all nodes concurrently, `times` times. Returns each node's commit index and digest, and the
/// message count.
fn append_concurrently(order: &str, times: usize) -> ([(u64, u64); 3], usize) {
    let mut cluster = Cluster::<Broadcast>::new(&format!("nodes=3 order={order}"));
    for number in 0..times {
        (0..3).for_each(|node| _ = cluster.submit(node, append(number * 3 + node)));
        cluster.settle();
    }
    ([0, 1, 2].map(|node| cluster.status(node)).map(|status| (status.commit_index, status.digest)), cluster.sent.len())
}

#[test]
fn replicas_converge_only_with_total_order() {
    let (total, sent) = append_concurrently("total", 40);
    assert!(total.iter().all(|one| *one == total[0] && one.0 == 120), "{total:?}");
    // Two of the three requests are forwarded to the sequencer, which sends all three to two peers.
    assert_eq!(sent, 40 * (2 + 3 * 2));
    let (fifo, _) = append_concurrently("fifo", 40);
    assert!(fifo.iter().all(|one| one.0 == 120) && fifo.iter().any(|one| one.1 != fifo[0].1), "{fifo:?}");
}

#[test]
fn restarted_node_catches_up() {
    let mut cluster = Cluster::<Broadcast>::new("nodes=3");
    cluster.dead.insert(2);
    (0..300).for_each(|number| _ = cluster.call(1, append(number)));
    cluster.restart(2);
    let is_checkpoint =
        |(node, one): &&(usize, Observation)| *node == 2 && matches!(one, Observation::Committed { .. });
    assert_eq!(cluster.observations.iter().filter(is_checkpoint).count(), 300 / 32);
    assert_eq!([1, 2].map(|node| cluster.status(node).digest), [cluster.status(0).digest; 2]);
}

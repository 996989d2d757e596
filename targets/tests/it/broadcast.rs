//! Replica convergence on a lossless network.

use std::time::Duration;

use duress_broadcast::{Broadcast, Config, Request};
use duress_target_api::{Effect, Input, Machine, Observation, RequestId, RequestOrigin, TestNetwork};

fn config(total: bool) -> Config {
    let second = Duration::from_secs(1);
    Config { nodes: 3, total, retry_after: second, wait: second }
}

/// Appends to one list from all nodes concurrently, `times` times. Returns each node's commit index and digest, and the
/// message count.
fn append_concurrently(total: bool, times: u64) -> (Vec<(u64, u64)>, usize) {
    let mut network: TestNetwork<Broadcast> = TestNetwork::new(&config(total), 3);
    network.step((0..3).map(|node| (node, Input::Started { recovered: Vec::new() })));
    let mut sent = 0;
    for number in 0..times {
        let append = |node: usize| {
            let origin = RequestOrigin { client: node as u64, sequence: number + 1 };
            let element = (number * 3) as i64 + node as i64;
            let request = Request { who: origin, list: Some("l".into()), element: Some(element) };
            (node, Input::Request { id: RequestId(number), request })
        };
        let done = network.step((0..3).map(append));
        sent += done.iter().filter(|(_, effect)| matches!(effect, Effect::Send { .. })).count();
    }
    let now = network.now();
    let status = network.nodes.iter().map(|node| node.status(now)).map(|status| (status.commit_index, status.digest));
    (status.collect(), sent)
}

#[test]
fn replicas_converge_only_with_total_order() {
    let (total, sent) = append_concurrently(true, 40);
    assert!(total.iter().all(|one| *one == total[0] && one.0 == 120), "{total:?}");
    // Two of the three requests are forwarded to the sequencer, which sends all three to two peers.
    assert_eq!(sent, 40 * (2 + 3 * 2));
    let (fifo, _) = append_concurrently(false, 40);
    assert!(fifo.iter().all(|one| one.0 == 120) && fifo.iter().any(|one| one.1 != fifo[0].1), "{fifo:?}");
}

#[test]
fn restarted_node_catches_up() {
    let mut network: TestNetwork<Broadcast> = TestNetwork::new(&config(true), 3);
    network.step((0..3).map(|node| (node, Input::Started { recovered: Vec::new() })));
    network.dead.insert(2);
    for number in 1..=300 {
        let origin = RequestOrigin { client: 1, sequence: number };
        let request = Request { who: origin, list: Some("l".into()), element: Some(number as i64) };
        network.step([(1, Input::Request { id: RequestId(number), request })]);
    }
    network.dead.clear();
    network.nodes[2] = Broadcast::new(&config(true), duress_target_api::NodeId(2));
    let done = network.step([(2, Input::Started { recovered: Vec::new() })]);
    let is_checkpoint = |(node, effect): &(usize, Effect<Broadcast>)| {
        *node == 2 && matches!(effect, Effect::Observe(Observation::Committed { .. }))
    };
    assert_eq!(done.iter().filter(|one| is_checkpoint(one)).count(), 300 / 32);
    let now = network.now();
    let digest = |node: usize| network.nodes[node].status(now).digest;
    assert!(digest(0) == digest(1) && digest(1) == digest(2));
}

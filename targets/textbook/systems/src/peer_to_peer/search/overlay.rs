//! The random graph of the Gnutella overlay.

use std::collections::VecDeque;

use duress_core::seed::{Seed, shuffled};
use duress_target_api::NodeId;

/// The neighbours of each node: a ring, plus a random matching. The degree is at most three. The graph is the same in
/// every run, so that a configuration's guarantee can depend on its diameter.
pub(super) fn graph(nodes: u16) -> Vec<Vec<NodeId>> {
    let mut graph = vec![Vec::new(); nodes.into()];
    let order = shuffled(Seed(0), &[], graph.len());
    let ring = (0..graph.len()).map(|node| (node, (node + 1) % usize::from(nodes)));
    for (a, b) in ring.chain(order.chunks_exact(2).map(|pair| (pair[0], pair[1]))) {
        if !graph[a].contains(&NodeId(b as u16)) {
            graph[a].push(NodeId(b as u16));
            graph[b].push(NodeId(a as u16));
        }
    }
    graph
}

/// The largest number of hops between two nodes.
pub(super) fn diameter(graph: &[Vec<NodeId>]) -> u16 {
    let eccentricity = |start: usize| {
        let mut seen = vec![false; graph.len()];
        let mut queue = VecDeque::from([(start, 0)]);
        let mut furthest = 0;
        seen[start] = true;
        while let Some((node, hops)) = queue.pop_front() {
            furthest = hops;
            let neighbours = graph[node].iter().map(|neighbour| usize::from(neighbour.0));
            queue.extend(
                neighbours.filter(|next| !std::mem::replace(&mut seen[*next], true)).map(|next| (next, hops + 1)),
            );
        }
        furthest
    };
    (0..graph.len()).map(eccentricity).max().unwrap_or(0)
}

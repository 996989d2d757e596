//! A partial view of the membership, shuffled as in S. Voulgaris, D. Gavidia and M. van Steen, "CYCLON" (2005).

use duress_core::seed::{Decision, Seed};
use duress_target_api::NodeId;

/// The number of peers that a shuffle sends.
const SHUFFLE_LENGTH: usize = 4;

/// The peers that a node knows.
#[derive(Clone, Debug, Hash)]
pub(super) struct View {
    me: NodeId,
    capacity: usize,
    peers: Vec<NodeId>,
}

impl View {
    /// A full random view that includes `contact`. `capacity` must be less than `nodes`.
    pub(super) fn new(me: NodeId, contact: NodeId, nodes: u16, capacity: usize, seed: Seed) -> View {
        let mut others: Vec<NodeId> = (0..nodes).map(NodeId).filter(|node| ![me, contact].contains(node)).collect();
        let mut peers = vec![contact];
        while peers.len() < capacity {
            let index = seed.decide(&[me.0.into(), peers.len() as u64]).below(others.len() as u64);
            peers.push(others.swap_remove(index as usize));
        }
        View { me, capacity, peers }
    }

    pub(super) fn pick(&self, decision: Decision) -> Option<NodeId> {
        decision.pick(&self.peers).copied()
    }

    /// The peers to offer in a shuffle.
    pub(super) fn sample(&self, decision: Decision) -> Vec<NodeId> {
        let start = decision.below(self.peers.len().max(1) as u64) as usize;
        self.peers[start..].iter().chain(&self.peers[..start]).take(SHUFFLE_LENGTH).copied().collect()
    }

    pub(super) fn remove(&mut self, peer: NodeId) {
        self.peers.retain(|known| *known != peer);
    }

    /// Adds the `received` peers. Once the view is full, they replace the `sent` ones.
    pub(super) fn merge(&mut self, received: impl IntoIterator<Item = NodeId>, sent: &[NodeId]) {
        let mut sent = sent.iter();
        for peer in received {
            if peer == self.me || self.peers.contains(&peer) {
                continue;
            }
            if self.peers.len() < self.capacity {
                self.peers.push(peer);
            } else if let Some(index) = sent.find_map(|old| self.peers.iter().position(|known| known == old)) {
                self.peers[index] = peer;
            }
        }
    }
}

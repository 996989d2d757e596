//! Consistent hashing with virtual nodes (D. Karger et al., "Consistent Hashing and Random Trees", 1997).

use duress_core::seed::Seed;
use duress_target_api::NodeId;

/// The positions of all nodes' tokens.
pub(crate) struct Ring {
    seed: Seed,
    pub(crate) tokens_per_node: u64,
    /// Sorted by position.
    tokens: Vec<(u64, NodeId)>,
}

impl Ring {
    pub(crate) fn new(seed: Seed, nodes: u16, tokens_per_node: u64) -> Ring {
        let mut ring = Ring { seed, tokens_per_node, tokens: Vec::new() };
        ring.tokens =
            (0..nodes).map(NodeId).flat_map(|node| ring.tokens_of(node).map(move |token| (token, node))).collect();
        ring.tokens.sort();
        ring
    }

    pub(crate) fn tokens_of(&self, node: NodeId) -> impl Iterator<Item = u64> {
        (0..self.tokens_per_node).map(move |number| self.seed.decide(&[node.0.into(), number]).bits())
    }

    pub(crate) fn position(&self, key: u64) -> u64 {
        self.seed.decide(&[key]).bits()
    }

    /// The owners of all tokens, clockwise from a position.
    pub(crate) fn walk(&self, position: u64) -> impl DoubleEndedIterator<Item = NodeId> {
        let (before, after) = self.tokens.split_at(self.tokens.partition_point(|(token, _)| *token < position));
        after.iter().chain(before).map(|(_, node)| *node)
    }

    /// The variance of the nodes' shares of the ring, relative to an equal share.
    pub(crate) fn share_variance(&self) -> f64 {
        let nodes = self.tokens.len() / self.tokens_per_node as usize;
        let mut shares = vec![0.0; nodes];
        let mut previous = self.tokens[self.tokens.len() - 1].0;
        for (token, node) in &self.tokens {
            shares[usize::from(node.0)] +=
                token.wrapping_sub(std::mem::replace(&mut previous, *token)) as f64 / u64::MAX as f64;
        }
        shares.iter().map(|share| (share * nodes as f64 - 1.0).powi(2)).sum::<f64>() / nodes as f64
    }
}

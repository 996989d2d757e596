//! Consistent hashing with virtual nodes (D. Karger et al., "Consistent Hashing and Random Trees", 1997).

use duress_collections::SharedSort;
use duress_core::seed::Seed;
use duress_target_api::NodeId;

/// The positions of all nodes' tokens.
pub(crate) struct Ring {
    seed: Seed,
    /// Sorted by position.
    tokens: Vec<(u64, NodeId)>,
}

impl Ring {
    pub(crate) fn new(seed: Seed, nodes: u16, tokens_per_node: u64) -> Ring {
        let of_node =
            |node: u16| (0..tokens_per_node).map(move |n| (seed.decide(&[node.into(), n]).bits(), NodeId(node)));
        let mut tokens: Vec<_> = (0..nodes).flat_map(of_node).collect();
        tokens.shared_sort();
        Ring { seed, tokens }
    }

    /// The owners of all tokens, clockwise from a key.
    pub(crate) fn walk(&self, key: u64) -> impl Iterator<Item = NodeId> {
        let position = self.seed.decide(&[key]).bits();
        let (before, after) = self.tokens.split_at(self.tokens.partition_point(|(token, _)| *token < position));
        after.iter().chain(before).map(|(_, node)| *node)
    }

    /// The owners of the tokens that are at most `distance` positions from the first token of `node`.
    pub(crate) fn neighbours(&self, node: NodeId, distance: usize) -> impl Iterator<Item = NodeId> {
        let (own, count) = (self.tokens.iter().position(|(_, owner)| *owner == node).unwrap_or(0), self.tokens.len());
        (1..=distance).flat_map(move |step| [own + step, own + count - step]).map(move |at| self.tokens[at % count].1)
    }
}

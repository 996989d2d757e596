//! One node's view of the membership, which spreads by gossip, and the placement of keys that follows from it.

use std::collections::{BTreeMap, BTreeSet};

use duress_target_api::NodeId;
use duress_textbook_common::Shared;

use super::target::Config;

/// The number of times that a node has been added, and whether it has left since. A greater state overrides a lesser.
pub(super) type State = (u32, bool);

#[derive(Clone, Debug, Hash)]
pub(super) struct Members {
    pub(super) config: Shared<Config>,
    /// The nodes that have joined or left.
    pub(super) changes: BTreeMap<NodeId, State>,
}

impl Members {
    pub(super) fn state(&self, node: NodeId) -> State {
        self.changes.get(&node).copied().unwrap_or((0, node.0 >= self.config.founders))
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        !self.state(node).1
    }

    /// The first `count` distinct members among `nodes`.
    fn first(&self, count: usize, nodes: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
        let mut first = Vec::new();
        for node in nodes.filter(|node| self.contains(*node)) {
            if first.len() == count {
                break;
            }
            first.extend((!first.contains(&node)).then_some(node));
        }
        first
    }

    pub(super) fn replicas(&self, key: u64) -> Vec<NodeId> {
        self.first(self.config.replicas, self.config.ring.walk(self.config.ring.position(key)))
    }

    /// The replicas of a key and, with sloppy quorums, as many substitutes.
    pub(super) fn preference_list(&self, key: u64) -> Vec<NodeId> {
        let Config { replicas, is_sloppy, ring, .. } = &*self.config;
        self.first(if *is_sloppy { 2 * replicas } else { *replicas }, ring.walk(ring.position(key)))
    }

    /// The members that share keys with `me`.
    pub(super) fn neighbours(&self, me: NodeId) -> BTreeSet<NodeId> {
        let ring = &self.config.ring;
        let count = self.config.replicas - 1;
        let others = |token: u64| ring.walk(token).filter(move |node| *node != me);
        ring.tokens_of(me)
            .flat_map(|token| [self.first(count, others(token)), self.first(count, others(token).rev())])
            .flatten()
            .collect()
    }
}

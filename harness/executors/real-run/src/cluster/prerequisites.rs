//! Nodes that need others, and start once those are ready.

use std::sync::Arc;

use duress_core::plugin::admin::{Prerequisite, StartCondition};

use super::Cluster;
use crate::RunError;

impl Cluster {
    /// The members that a node needs.
    pub(super) fn prerequisites(&self, node: usize) -> impl Iterator<Item = Prerequisite> {
        let all = match &self.rollout {
            Some(rollout) if self.is_previous_release(node) => &rollout.previous_prerequisites,
            _ => &self.prerequisites,
        };
        all[node].iter().copied().filter(|other| self.members.contains(other.node))
    }

    /// The prerequisites that have been ready, and are not now.
    pub(super) fn unready_prerequisites(&self, node: usize) -> Vec<usize> {
        let mut all: Vec<usize> = self.prerequisites(node).map(|other| other.node).collect();
        all.retain(|other| !self.is_ready(*other) && *self.ready[*other].borrow() > 0);
        all
    }

    fn is_met(&self, Prerequisite { node, condition, .. }: Prerequisite) -> bool {
        let was_ready = *self.ready[node].borrow() > 0;
        let state = self.nodes[node].lock();
        was_ready
            || match condition {
                StartCondition::Started(ago) => {
                    state.was_healthy || state.first_started.is_some_and(|at| at.elapsed() >= ago)
                }
                StartCondition::Healthy => state.was_healthy,
                _ => false,
            }
    }

    /// The members, each after its prerequisites. Targets refuse cycles.
    pub(crate) fn start_order(&self) -> Vec<usize> {
        let mut order = Vec::new();
        for _ in 0..self.nodes.len() {
            let is_next = |node: &usize| {
                self.members.contains(*node)
                    && !order.contains(node)
                    && self.prerequisites(*node).all(|one| order.contains(&one.node))
            };
            order.extend((0..self.nodes.len()).find(is_next));
        }
        order
    }

    /// Gives their first start to the nodes whose prerequisites are met, or with `all` to every node.
    pub(crate) fn start_waiting_nodes(self: &Arc<Self>, all: bool) -> Result<(), RunError> {
        let may_start = |node| all || self.prerequisites(node).all(|other| self.is_met(other));
        let waiting = (0..self.nodes.len()).filter(|node| !self.has_started(*node) && may_start(*node));
        waiting.into_iter().try_for_each(|node| self.start_node(node))
    }
}

//! The set of voting nodes, as part of the replicated state.

use std::fmt;

use duress_target_api::{MembershipChange, NodeId};
use serde::{Deserialize, Serialize};

use crate::MAX_NODES;

/// The members of one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The number of changes since the cluster was founded.
    epoch: u32,
    /// The [`version`](Self::version) of each node's latest change. Even for members.
    versions: [u32; MAX_NODES],
}

impl Membership {
    /// Epoch 0: the first `nodes` nodes, except the `absent` ones.
    pub fn founding(nodes: u16, absent: &[NodeId]) -> Membership {
        let version = |node: NodeId| u32::from(node.0 >= nodes || absent.contains(&node));
        Membership { epoch: 0, versions: std::array::from_fn(|node| version(NodeId(node as u16))) }
    }

    /// Orders the changes of one node, so that a delayed or repeated request cannot undo a later one.
    pub fn version(change: MembershipChange) -> u32 {
        change.generation.min(u32::MAX / 2) * 2 + u32::from(!change.add)
    }

    /// The number of changes since the cluster was founded.
    pub fn epoch(&self) -> u64 {
        self.epoch.into()
    }

    /// The generation of `node`, if it is a member.
    pub fn generation(&self, node: NodeId) -> Option<u32> {
        self.versions.get(usize::from(node.0)).filter(|version| version.is_multiple_of(2)).map(|version| version / 2)
    }

    /// The members, in order.
    pub fn members(self) -> impl Iterator<Item = NodeId> {
        (0..MAX_NODES as u16).map(NodeId).filter(move |node| self.generation(*node).is_some())
    }

    /// Whether `change`, or a later change of the same node, has been made.
    pub fn reflects(&self, change: MembershipChange) -> bool {
        self.versions.get(usize::from(change.node.0)).is_some_and(|version| *version >= Membership::version(change))
    }

    /// The next epoch. Returns `None` if the node does not exist or no member would remain.
    pub fn after(mut self, change: MembershipChange) -> Option<Membership> {
        *self.versions.get_mut(usize::from(change.node.0))? = Membership::version(change);
        self.epoch = self.epoch.checked_add(1)?;
        self.members().next().map(|_| self)
    }
}

impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.members().try_for_each(|node| write!(f, "{node} "))?;
        write!(f, "(epoch {})", self.epoch)
    }
}

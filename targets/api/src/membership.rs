//! The request with which a driver changes a cluster's membership.

use duress_core::history::{Function, Op, Value};

use crate::NodeId;

const ADD: &str = "add-node";
const REMOVE: &str = "remove-node";

/// Adds or removes one member.
///
/// A target supports membership changes if its `administration` declares them and its protocol accepts
/// the [operation](Self::to_op). Drivers repeat the operation until it succeeds, so it must be idempotent. They then
/// kill a removed node, or start an added one on an empty disk with [`Machine::joining`](crate::Machine::joining).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct MembershipChange {
    /// The node.
    pub node: NodeId,
    /// The number of times that the node has been added, including this change; 0 for a founding member.
    pub generation: u32,
    /// Whether the node is added, as opposed to removed.
    pub add: bool,
}

impl MembershipChange {
    /// The change as an operation: `add-node` or `remove-node`, with the value `[node generation]`.
    pub fn to_op(self) -> Op {
        let value = Value::Vector(vec![Value::Int(self.node.0.into()), Value::Int(self.generation.into())]);
        Op::new(Function::Other(if self.add { ADD } else { REMOVE }.into()), value)
    }

    /// The inverse of [`to_op`](Self::to_op). Returns `None` for any other operation.
    pub fn from_op(op: &Op) -> Option<MembershipChange> {
        let (name @ (ADD | REMOVE), [node, generation]) = (op.name(), op.value.as_sequence()?) else { return None };
        Some(MembershipChange {
            node: NodeId(node.as_u64()?.try_into().ok()?),
            generation: generation.as_u64()?.try_into().ok()?,
            add: name == ADD,
        })
    }
}

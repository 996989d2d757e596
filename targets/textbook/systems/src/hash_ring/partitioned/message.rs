//! The hash ring's views, messages and log records.

use duress_target_api::{MembershipChange, NodeId};
use serde::{Deserialize, Serialize};

/// The membership.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct View {
    pub(super) epoch: u32,
    /// The nodes that are not members.
    pub(super) absent: Vec<NodeId>,
    /// During a change, the nodes that will not be members afterwards.
    pub(super) next_absent: Option<Vec<NodeId>>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Change(MembershipChange),
    GetView,
    /// The current view. As a reply to a read or a write, it refuses the sender's older one.
    View(View),
    Put(View, Vec<(u64, i64)>),
    Get(View, u64),
    Value(Option<i64>),
    Done,
    /// The digest of the keys that both nodes own. The reply lists the receiver's keys if they differ.
    Compare(View, u64),
    Keys(Vec<u64>),
    Repair(View, Vec<(u64, i64)>),
    /// Asks a member to copy its keys to their new owners.
    Rebalance(View),
    /// The number of keys whose primary the sender was, and how many of those get another.
    Rebalanced {
        keys: u32,
        moved: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    View(View),
    Entries(Vec<(u64, i64)>),
    /// The coordinator has accepted a change, which this view begins.
    Change(MembershipChange, View),
}

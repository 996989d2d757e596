//! The messages and log records of two-phase and three-phase commit.

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::accounts::{Step, Transaction};

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Requests a vote on `steps`. `parts` lists the participants. All outcomes before `settled` are known to their
    /// participants.
    Prepare { transaction: Transaction, steps: Vec<Step>, settled: Transaction, parts: Vec<NodeId> },
    /// A yes vote with the prior balances. The accounts stay locked until the decision.
    Yes { transaction: Transaction, held: Vec<(u64, i64)> },
    /// A no vote, because another transaction holds a lock.
    No { transaction: Transaction },
    /// The coordinator's decision.
    Decide { transaction: Transaction, commit: bool },
    /// Acknowledges `Decide`.
    Done { transaction: Transaction },
    /// Asks the coordinator for the decision.
    Outcome { transaction: Transaction },
    /// The pre-commit of three-phase commit: all participants voted yes.
    Ready { transaction: Transaction },
    /// Acknowledges `Ready`.
    IsReady { transaction: Transaction },
    /// Asks a participant for its state.
    State { transaction: Transaction },
    /// The response to `State`.
    Stands { transaction: Transaction, known: Known },
}

/// A participant's state in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Known {
    /// Voted yes.
    Promised,
    /// Received the pre-commit.
    Ready,
    /// Committed (true) or aborted (false).
    Over(bool),
}

/// A log record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node started this incarnation.
    Began(u32),
    /// The balances at the last compaction.
    Balances(Vec<(u64, i64)>),
    /// This node voted yes on these steps, with these participants.
    Voted(Transaction, Vec<Step>, Vec<NodeId>),
    /// This node received the pre-commit.
    Ready(Transaction),
    /// This node applied the decision.
    Over(Transaction, bool),
    /// The coordinator reported that all its earlier transactions are settled.
    Settled(Transaction),
    /// This node decided to commit and must notify these participants.
    Committed(Transaction, Vec<NodeId>),
    /// This node sent the pre-commit to these participants.
    Deciding(Transaction, Vec<NodeId>),
    /// All participants know the decision.
    Known(Transaction),
}

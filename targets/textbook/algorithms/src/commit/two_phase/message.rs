//! The messages and log records of two-phase and three-phase commit.

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::commit::accounts::{Step, Transaction};

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    pub(super) kind: Kind,
    pub(super) transaction: Transaction,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(super) enum Kind {
    /// Requests a vote on `steps`. All outcomes before `settled` are known to their participants.
    Prepare {
        steps: Vec<Step>,
        settled: Transaction,
        participants: Vec<NodeId>,
    },
    /// A yes vote with the prior balances. The accounts stay locked until the decision.
    Yes(Vec<(u64, i64)>),
    /// A no vote, because another transaction holds a lock.
    No,
    Decide {
        commit: bool,
    },
    /// Acknowledges `Decide`.
    Done,
    /// Asks the coordinator for the decision.
    GetDecision,
    /// The third phase: all participants voted yes.
    PreCommit,
    PreCommitted,
    /// Asks a participant for its state.
    GetState,
    State(State),
}

/// A participant's state in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum State {
    Prepared,
    PreCommitted,
    /// Committed (true) or aborted (false).
    Decided(bool),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Incarnation(u32),
    /// The balances at the last compaction.
    Balances(Vec<(u64, i64)>),
    /// This node voted yes on these steps, with these participants.
    Prepared(Transaction, Vec<Step>, Vec<NodeId>),
    PreCommitted(Transaction),
    /// This node applied the decision.
    Decided(Transaction, bool),
    /// The coordinator reported that all its earlier transactions are settled.
    Settled(Transaction),
    /// This node decided to commit and must notify these participants.
    Committed(Transaction, Vec<NodeId>),
    /// This node sent the pre-commit to these participants.
    Deciding(Transaction, Vec<NodeId>),
    /// All participants know the decision.
    Acknowledged(Transaction),
}

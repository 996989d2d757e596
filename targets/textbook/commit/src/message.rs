//! The messages and log records of two-phase and three-phase commit.

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::accounts::{Step, Transaction};

/// What nodes say to each other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are what the line above each says")]
pub enum Message {
    /// Can you do these? Everything before `settled` is known to all; `parts` are asked.
    Prepare { transaction: Transaction, steps: Vec<Step>, settled: Transaction, parts: Vec<NodeId> },
    /// Yes, and these accounts held so much before; they are locked until the decision.
    Yes { transaction: Transaction, held: Vec<(u64, i64)> },
    /// No: another transaction has one of them.
    No { transaction: Transaction },
    /// It is decided.
    Decide { transaction: Transaction, commit: bool },
    /// That was carried out.
    Done { transaction: Transaction },
    /// What was decided?
    Outcome { transaction: Transaction },
    /// Of three phases the second: all have said yes.
    Ready { transaction: Transaction },
    /// So I know.
    IsReady { transaction: Transaction },
    /// To another who takes part: what do you know of it?
    State { transaction: Transaction },
    /// That.
    Stands { transaction: Transaction, known: Known },
}

/// What somebody knows of a transaction in which he takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Known {
    /// That he has said yes.
    Promised,
    /// That all have.
    Ready,
    /// What was decided.
    Over(bool),
}

/// What is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node was started, so often by now.
    Began(u32),
    /// What the accounts held when the log was written anew.
    Balances(Vec<(u64, i64)>),
    /// This node has promised to do these, as one of those who take part.
    Voted(Transaction, Vec<Step>, Vec<NodeId>),
    /// It knows that all have.
    Ready(Transaction),
    /// It knows what was decided, and has done it.
    Over(Transaction, bool),
    /// A coordinator has said that everybody knows of all its transactions before this one.
    Settled(Transaction),
    /// This node has decided to commit, and these are to hear of it.
    Committed(Transaction, Vec<NodeId>),
    /// This node is about to decide, and has told these that all have said yes.
    Deciding(Transaction, Vec<NodeId>),
    /// All of them know what was decided.
    Known(Transaction),
}

//! Client requests and responses.

use duress_target_api::NodeId;
use duress_target_api::client::{Answer, Disposition};
use serde::{Deserialize, Serialize};

/// One request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request(pub RequestKind);

/// The supported operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RequestKind {
    /// Generates a unique number. Only the leader serves this.
    Number,
    /// Succeeds if the node knows a leader.
    Ping,
}

/// An answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The responding node.
    pub node: NodeId,
    /// The responding node's term.
    pub term: u64,
    /// The generated number (`None` for a ping), or the reason for failure.
    pub result: Result<Option<u64>, Refusal>,
}

/// Why a request did not succeed. Each is definite: it had no effect and never will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// This node is not the leader. Carries the leader, if known.
    Elsewhere(Option<NodeId>),
    /// A majority did not confirm this node's leadership in time.
    Unconfirmed,
}

impl Refusal {
    /// A short stable name.
    pub fn name(self) -> &'static str {
        match self {
            Refusal::Elsewhere(_) => "not-leader",
            Refusal::Unconfirmed => "unconfirmed",
        }
    }
}

impl Answer for Response {
    fn disposition(&self) -> Disposition {
        match self.result {
            Ok(_) => Disposition::Ok,
            Err(Refusal::Elsewhere(Some(node))) => Disposition::Redirect(node),
            Err(Refusal::Elsewhere(None) | Refusal::Unconfirmed) => Disposition::Retry,
        }
    }
}

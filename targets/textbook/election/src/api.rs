//! What clients ask and are told.

use duress_target_api::NodeId;
use duress_target_api::client::{Answer, Disposition};
use serde::{Deserialize, Serialize};

/// One request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request(pub Ask);

/// What can be asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ask {
    /// A number that nobody else is given. Only who leads has some.
    Number,
    /// Whether the node knows who leads.
    Ping,
}

/// An answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// Who answers.
    pub node: NodeId,
    /// In which term.
    pub term: u64,
    /// The number, or nothing; or why there is none.
    pub result: Result<Option<u64>, Refusal>,
}

/// Why a request did not succeed. Each is definite: it had no effect and never will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// Another node leads, if it is known which.
    Elsewhere(Option<NodeId>),
    /// It leads, or thinks so, and a majority didn't say so in time.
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

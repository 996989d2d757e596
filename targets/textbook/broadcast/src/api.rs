//! Client requests and responses.

use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{NodeId, RequestOrigin};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// One request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The client and sequence number.
    pub who: RequestOrigin,
    /// The list's name, or `None` for a ping.
    pub list: Option<SmolStr>,
    /// The element to append, or `None` for a read.
    pub element: Option<i64>,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The responding node.
    pub node: NodeId,
    /// The list's contents for a read, or `None` if the operation was not delivered in time.
    pub list: Option<Vec<i64>>,
}

impl Answer for Response {
    fn disposition(&self) -> Disposition {
        // A timed-out operation may still be applied.
        if self.list.is_some() { Disposition::Ok } else { Disposition::Unknown }
    }
}

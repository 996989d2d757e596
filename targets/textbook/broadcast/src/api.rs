//! What clients ask and are told.

use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{Asker, NodeId};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// One request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Request {
    /// Who asks.
    pub who: Asker,
    /// Which list; none if it is only asked whether the node serves.
    pub list: Option<SmolStr>,
    /// What is appended to it; nothing, if it is read.
    pub element: Option<i64>,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Response {
    /// Who answers.
    pub node: NodeId,
    /// The list, of a read; nothing, if the operation has not come back in time.
    pub list: Option<Vec<i64>>,
}

impl Answer for Response {
    fn disposition(&self) -> Disposition {
        // It may be carried out yet.
        if self.list.is_some() { Disposition::Ok } else { Disposition::Unknown }
    }
}

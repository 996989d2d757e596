//! The directory service's messages and log records.

use duress_target_api::{NodeId, RequestOrigin};
use duress_textbook_common::Blob;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Location {
    pub(super) server: NodeId,
    /// The number of times that the object has moved.
    pub(super) version: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Object {
    pub(super) version: u32,
    pub(super) data: Option<Blob>,
    /// The latest write of each client. A duplicate must not overwrite a later write.
    pub(super) writes: Vec<RequestOrigin>,
    /// Whether this copy has been handed to another server.
    pub(super) has_moved: bool,
}

/// A read or a write.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Access {
    pub(super) key: SmolStr,
    pub(super) write: Option<(RequestOrigin, Blob)>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Locate(SmolStr),
    Located(Location),
    /// Asks the directory to pass an access on.
    Relay(Access),
    /// An access, with the version that the sender expects.
    Access(Access, u32),
    /// The result of a read. A write returns nothing.
    Done(Option<Blob>),
    Moved,
    /// Asks a server to give up its copy of this version.
    Release(SmolStr, u32),
    Released(Object),
    Install(SmolStr, Object),
    Installed,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Object(SmolStr, Object),
    /// The directory begins a migration, which it resumes after a restart.
    Moving(SmolStr, NodeId),
    Moved(SmolStr, Location),
}

//! The role, status and observations that a node reports out of band.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Mutex;

use duress_core::history::Value;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;

use crate::NodeId;

/// The part a node plays, as it sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Started, not yet taking part.
    Recovering,
    /// Follows a leader.
    Follower,
    /// Tries to become leader.
    Candidate,
    /// Leads a consensus group.
    Leader,
    /// Receives a primary's log.
    Backup,
    /// Serves clients and sends its log to backups.
    Primary,
    /// One of equals, in a leaderless system.
    Replica,
    /// A part that only this system has, such as `holder`. Nobody leads by it.
    Own(RoleName),
}

/// The name of a part that only one system has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoleName(pub &'static str);

impl Serialize for RoleName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0)
    }
}

impl<'de> Deserialize<'de> for RoleName {
    /// Every name is kept once and for good: there are only a few.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RoleName, D::Error> {
        static KNOWN: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
        let name = String::deserialize(deserializer)?;
        let mut known = KNOWN.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if let Some(name) = known.get(name.as_str()) {
            return Ok(RoleName(name));
        }
        let name: &'static str = name.leak();
        known.insert(name);
        Ok(RoleName(name))
    }
}

impl Role {
    /// Whether the node believes that it leads.
    pub fn leads(self) -> bool {
        matches!(self, Role::Leader | Role::Primary)
    }

    /// Whether the node may serve by itself: because it leads, or because nobody does.
    pub fn may_serve(self) -> bool {
        self.leads() || matches!(self, Role::Replica | Role::Own(_))
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Role::Recovering => "recovering",
            Role::Follower => "follower",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
            Role::Backup => "backup",
            Role::Primary => "primary",
            Role::Replica => "replica",
            Role::Own(RoleName(name)) => name,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// What a node says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Status {
    /// Its part.
    pub role: Role,
    /// The term, view or ballot it is in, as one growing number; zero in a leaderless system.
    /// At most one node may lead in a term.
    pub term: u64,
    /// Whom it takes for the leader.
    pub leader: Option<NodeId>,
    /// How many log entries it knows to be committed and has applied; zero in a leaderless system.
    pub commit_index: u64,
    /// Digest of the committed state: of all entries up to `commit_index` in order, or of the
    /// whole key space in a leaderless system.
    pub digest: u64,
}

impl Status {
    /// That of a node in a system without terms and a common log.
    pub const fn of(role: Role) -> Status {
        Status { role, term: 0, leader: None, commit_index: 0, digest: 0 }
    }
}

/// Something that a node says out of band.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Observation {
    /// Its role, term or leader changed.
    Status(Status),
    /// It has applied the log up to `index`; said at every index that is a multiple of an
    /// interval all nodes share, so that two nodes' digests can be compared.
    Committed {
        /// The index of the last entry applied.
        index: u64,
        /// Digest of all entries up to it, in order.
        digest: u64,
    },
    /// Something that only this system has to say: that it holds token 7.
    Fact {
        /// What it is about: a short stable name such as `holds-token`.
        what: SmolStr,
        /// What it says.
        value: Value,
    },
}

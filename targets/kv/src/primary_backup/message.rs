//! Primary-backup messages and log records.

use std::collections::BTreeSet;

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::store::Command;

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The view in which the entry was created. A view and an index uniquely identify an entry.
    pub view: u64,
    /// The command to apply.
    pub command: Command,
}

/// The end of a log. Greater is more up to date.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The view of the last entry.
    pub view: u64,
    /// The index of the last entry.
    pub index: u64,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Replicates the entries after `previous`. A heartbeat if there are none.
    Append {
        /// The primary's view.
        view: u64,
        /// The receiver's incarnation to which `active` applies.
        life: u64,
        /// The receiver is in the active set: no write is answered without it.
        active: bool,
        /// The entry before the first one sent.
        previous: Position,
        /// The entries, in order.
        entries: Vec<Entry>,
        /// The index of the primary's last entry.
        last: u64,
        /// The primary has committed up to here.
        commit: u64,
        /// Echoed by the backup to confirm that the sender is still primary.
        probe: u64,
    },
    /// The backup has everything up to `matched` on disk.
    Ack {
        /// The view of the `Append`.
        view: u64,
        /// The backup's incarnation.
        life: u64,
        /// The greatest durable index known to match the primary's log. Zero carries no information.
        matched: u64,
        /// The probe number of the `Append`.
        probe: u64,
    },
    /// The entries do not match the backup's log.
    Reject {
        /// The view of the `Append`.
        view: u64,
        /// The backup's incarnation.
        life: u64,
        /// The primary should resend the entries after this index.
        last: u64,
        /// The backup has applied entries that the primary does not have, and must be reset with a snapshot.
        reset: bool,
    },
    /// A chunk of the primary's snapshot.
    Snapshot {
        /// The primary's view.
        view: u64,
        /// The last entry that the state contains.
        position: Position,
        /// The snapshot's size in bytes.
        total: u64,
        /// The chunk's byte offset.
        offset: u64,
        /// The chunk.
        bytes: Vec<u8>,
    },
    /// Acknowledges snapshot chunks.
    SnapshotAck {
        /// The view of the `Snapshot` message.
        view: u64,
        /// The backup's incarnation.
        life: u64,
        /// The snapshot's last index.
        index: u64,
        /// The number of bytes received.
        received: u64,
    },
    /// The receiver's view is stale.
    Newer {
        /// The sender's view.
        view: u64,
    },
    /// A candidate requests votes.
    ViewChange {
        /// The proposed view.
        view: u64,
        /// True for a binding vote, false for a pre-vote.
        firm: bool,
        /// The end of the candidate's log.
        position: Position,
    },
    /// The answer to `ViewChange`.
    Promise {
        /// Copied from the request.
        view: u64,
        /// Copied from the request. A firm promise is durable: the sender no longer participates in earlier views.
        firm: bool,
        /// Whether the sender agrees.
        granted: bool,
        /// The sender's log has every acknowledged write.
        in_sync: bool,
        /// The end of the sender's log.
        position: Position,
    },
    /// Proposes a ruling to the oracle, conditional on its predecessor being current.
    Rule(Ruling),
    /// The oracle's current ruling.
    Ruling(Ruling),
}

/// A log record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node started a new incarnation.
    Life { life: u64 },
    /// The node takes part in no view before this one.
    View { view: u64 },
    /// Entries starting at `first`. They replace any entries at or after that index.
    Entries {
        /// The first one's index.
        first: u64,
        /// The entries, in order.
        entries: Vec<Entry>,
    },
    /// The next chunk of a snapshot.
    Part {
        /// The chunk.
        bytes: Vec<u8>,
    },
    /// Completes the snapshot in the preceding chunks, which replaces the earlier log.
    Snapshot {
        /// The view of the last entry that it contains.
        view: u64,
    },
    /// The current ruling, which is the oracle's entire state.
    Ruling(Ruling),
}

/// A cluster configuration decided by the oracle: the primary and the members.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ruling {
    /// The number of earlier rulings.
    pub number: u64,
    /// The view, which names the primary.
    pub view: u64,
    /// The nodes that have every acknowledged write, and so may take over.
    pub members: BTreeSet<NodeId>,
}

impl Ruling {
    /// The initial ruling: the first node is primary and all nodes are members.
    pub(super) fn first(nodes: u16) -> Ruling {
        Ruling { number: 0, view: 0, members: (0..nodes).map(NodeId).collect() }
    }
}

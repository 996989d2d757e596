//! Quorum messages and log records.

use std::time::Duration;

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::api::{ClientId, Key, LockName, Value};

/// Identifies one request from a coordinator to a set of replicas. Unique across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RoundId {
    /// The coordinator.
    pub node: NodeId,
    /// The coordinator's incarnation.
    pub life: u64,
    /// The sequence number within the incarnation.
    pub number: u64,
}

/// Orders the writes of a key. No two writes have the same tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tag {
    /// A counter, or nanoseconds of the coordinator's wall clock.
    pub time: u64,
    /// The write's round, which breaks ties by coordinator.
    pub round: RoundId,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A coordinator's request to a replica.
    Ask {
        /// The coordinator's round.
        round: RoundId,
        /// The request.
        ask: Ask,
    },
    /// A replica's response, which reflects only durable state.
    Answer {
        /// The coordinator's round.
        round: RoundId,
        /// The response.
        answer: Answer,
    },
    /// Read repair: updates a replica that returned a stale value. Not acknowledged.
    Repair {
        key: Key,
        /// The value's tag.
        tag: Tag,
        value: Value,
    },
}

/// A request to a replica. All requests are idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ask {
    /// A key's tag and value.
    Query { key: Key },
    /// Store the value unless the replica has a newer one.
    Store {
        key: Key,
        /// The value's tag.
        tag: Tag,
        value: Value,
    },
    /// A page of the keys with a prefix.
    Scan {
        prefix: Key,
        /// Only keys greater than this.
        after: Option<Key>,
    },
    /// The greatest token ever used for a lock, and whether it is held.
    Token { lock: LockName },
    /// Grant a lease.
    Grant {
        lock: LockName,
        /// Greater than every token seen.
        token: u64,
        /// The lease holder.
        client: ClientId,
        /// The duration, measured from the replica's acceptance.
        lease: Duration,
    },
    /// Extend a lease.
    Extend {
        lock: LockName,
        /// The lease's fencing token.
        token: u64,
        /// The lease holder.
        client: ClientId,
        /// The duration, measured from the replica's acceptance.
        lease: Duration,
    },
    /// End a lease.
    Free {
        lock: LockName,
        /// The lease's fencing token.
        token: u64,
        /// The lease holder.
        client: ClientId,
    },
    /// Revoke a grant that did not reach a majority.
    Abandon { lock: LockName, granted: RoundId },
}

/// A replica's response.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Answer {
    /// The response to `Query`. `None` if the key is unset.
    Value(Option<(Tag, Value)>),
    /// The response to `Store`: the replica holds this tag or a greater one.
    Stored,
    /// The response to `Scan`.
    Page {
        /// In key order.
        entries: Vec<(Key, Tag, Value)>,
        /// Whether more keys follow.
        more: bool,
    },
    /// The response to `Token`.
    Token {
        /// The greatest token ever used for the lock; zero for none.
        highest: u64,
        /// Whether an unexpired lease exists.
        held: bool,
    },
    /// The response to `Grant`, `Extend` and `Free`.
    Lease {
        /// Whether the request succeeded.
        granted: bool,
    },
}

/// A log record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node started a new incarnation.
    Life { life: u64 },
    /// A register was set.
    Register {
        key: Key,
        /// The value's tag.
        tag: Tag,
        value: Value,
    },
    /// A lock's state.
    Lock {
        lock: LockName,
        /// The greatest token ever used.
        highest: u64,
        /// The lease, if there is one.
        lease: Option<Lease>,
    },
}

/// A persisted lease. Omits the expiry time, because monotonic time is meaningless after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lease {
    /// The fencing token.
    pub token: u64,
    /// The lease holder.
    pub client: ClientId,
    pub granted: RoundId,
    /// The longest time that it was granted or extended for.
    pub length: Duration,
    /// The round that ended it early.
    pub ended: Option<RoundId>,
}

//! The messages, log records and continuations of the master and the chunkservers.

use std::time::Duration;

use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Context};
use serde::{Deserialize, Serialize};

pub(super) type Cx = Context<Message, Record, Continuation>;

/// A chunk's records, each with its offset.
pub(super) type Records = Vec<(u64, i64)>;

/// A file, and the index of a chunk in it.
pub(super) type ChunkId = (u64, u32);

/// A chunk and its replicas, starting with the primary.
pub(super) type Location = (Handle, Vec<NodeId>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Handle {
    pub(super) id: ChunkId,
    pub(super) version: u32,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The chunks that the sender holds.
    Heartbeat(Vec<Handle>),
    /// Renews the sender's lease, and lists its stale chunks.
    Renewed(Vec<Handle>),
    /// Asks for all chunks of a file. For an append, `min_index` is the lowest chunk that may still have room.
    Locate {
        file: u64,
        min_index: Option<u32>,
    },
    Located(Vec<Location>),
    Append {
        chunk: Handle,
        record: i64,
        replicas: Vec<NodeId>,
    },
    Write {
        chunk: Handle,
        offset: u64,
        record: i64,
    },
    Read(Handle),
    /// Reads a chunk, and stops all writes of versions before `next`.
    Seal {
        chunk: Handle,
        next: u32,
    },
    Install(Handle, Records),
    Contents(Records),
    Done,
    /// The chunk has no room for an append.
    Full,
    Refused,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The master is about to use this version.
    Reserved(Handle),
    Committed(Handle, Vec<NodeId>),
    Sealed(Handle),
    Installed(Handle, Records),
    Written {
        id: ChunkId,
        offset: u64,
        record: i64,
    },
    Deleted(ChunkId),
}

/// A client's append, or its read if there is no record.
#[derive(Clone, Copy, Hash)]
pub struct Access {
    pub(super) request: RequestId,
    pub(super) file: u64,
    pub(super) record: Option<i64>,
    /// The lowest chunk that may still have room.
    pub(super) min_index: u32,
}

/// A read of all chunks of a file, in turn.
#[derive(Clone, Hash)]
pub struct Read {
    pub(super) access: Access,
    /// The remaining chunks, last first, with the replicas that have not been tried.
    pub(super) chunks: Vec<Location>,
    pub(super) records: Vec<i64>,
    pub(super) is_cached: bool,
}

/// The move of a chunk to a new version and new replicas.
#[derive(Clone, Hash)]
pub struct Repair {
    pub(super) chunk: Handle,
    pub(super) replicas: Vec<NodeId>,
    /// The failed server that is replaced.
    pub(super) outage: Option<Outage>,
}

#[derive(Clone, Hash)]
pub(super) struct Outage {
    pub(super) last_heartbeat: Duration,
    /// The number of repairs since then, including this one.
    pub(super) repairs: u32,
}

#[derive(Clone, Hash)]
pub enum Continuation {
    /// A heartbeat that was sent at this time.
    Heartbeat(Duration),
    Access(Access),
    /// An append to the chunk with this index.
    Append(Access, u32),
    Read(Read),
    /// The primary's writes for an append.
    Replicate(Caller),
    Repair(Repair),
}

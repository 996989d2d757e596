//! Paxos messages, log records and timers.

use std::sync::Arc;
use std::time::Duration;

use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::store::Command;

/// The size of each epoch's range of rounds.
const ROUNDS_PER_EPOCH: u64 = 1 << 32;
/// The distance between the first terms of two epochs. Terms are only reported, so they are kept short.
const TERMS_PER_EPOCH: u64 = 1_000_000;

/// A ballot, ordered by round and then node. Each ballot has a single proposer. The default precedes every real ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The membership epoch in the upper 32 bits, and a counter that starts at one in the lower 32.
    pub round: u64,
    /// The proposer.
    pub node: NodeId,
}

impl Default for Ballot {
    fn default() -> Self {
        Ballot { round: 0, node: NodeId(0) }
    }
}

impl Ballot {
    /// Maps the ballot to an order-preserving number that is unique in a cluster of `nodes`, provided that no
    /// completed epoch took more than 100,000 rounds.
    pub fn number(self, nodes: u16) -> u64 {
        self.epoch() * TERMS_PER_EPOCH + self.round % ROUNDS_PER_EPOCH * u64::from(nodes) + u64::from(self.node.0)
    }

    /// The ballot that precedes every real ballot of `epoch`.
    pub fn before_epoch(epoch: u64) -> Ballot {
        Ballot { round: epoch.saturating_mul(ROUNDS_PER_EPOCH), node: NodeId(0) }
    }

    /// The membership epoch that the ballot belongs to.
    pub fn epoch(self) -> u64 {
        self.round / ROUNDS_PER_EPOCH
    }
}

/// Identifies a leader's message. Followers echo it so that the leader knows how recent an acknowledgement is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Round {
    /// Increases with every broadcast within an incarnation of the leader.
    pub number: u64,
    /// The leader's monotonic clock when it was sent.
    pub sent: Duration,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would promise `ballot`, without changing its state.
    PreVote {
        /// The ballot that would be prepared.
        ballot: Ballot,
        /// The sender's commit index.
        commit: u64,
    },
    /// The response to `PreVote`.
    PreVoted {
        /// The ballot asked about.
        ballot: Ballot,
        /// The highest round the receiver has seen.
        highest_round: u64,
        /// Whether the responder would promise the ballot.
        granted: bool,
    },
    /// Phase 1a, for every slot above the sender's commit index.
    Prepare {
        ballot: Ballot,
        /// The sender's commit index.
        commit: u64,
    },
    /// Phase 1b.
    Promise {
        /// The ballot promised.
        ballot: Ballot,
        /// The slot of the first entry: the candidate's commit index plus one.
        first: u64,
        /// The promiser's commit index: entries up to it are chosen.
        commit: u64,
        /// The accepted commands starting at `first`, each with its ballot.
        entries: Vec<(Ballot, Command)>,
    },
    /// Rejects a `Prepare` or `Accept` with a stale ballot.
    Reject {
        /// The rejected ballot.
        ballot: Ballot,
        /// The ballot promised instead.
        promised: Ballot,
    },
    /// Phase 2a for consecutive slots; with no commands, a heartbeat.
    Accept {
        /// The leader's ballot.
        ballot: Ballot,
        /// Echoed in the answer.
        round: Round,
        /// The leader's commit index.
        commit: u64,
        /// The slot of the first command, or the next to come.
        first: u64,
        commands: Arc<Vec<Command>>,
    },
    /// Phase 2b for every slot up to `through`.
    Accepted {
        /// The leader's ballot.
        ballot: Ballot,
        /// The latest round that reached the follower.
        round: Round,
        /// The follower has, on disk, every slot up to this one.
        through: u64,
        /// The last slot before the gap, if the follower's log has one.
        missing_from: Option<u64>,
    },
    /// A snapshot chunk, for a follower that needs entries which the leader has compacted.
    Snapshot {
        /// The leader's ballot.
        ballot: Ballot,
        /// Echoed in the answer.
        round: Round,
        /// The last slot that the snapshot covers.
        index: u64,
        /// The chunk's byte offset in the snapshot.
        offset: u64,
        /// The snapshot's size in bytes.
        total: u64,
        /// The chunk.
        bytes: Arc<Vec<u8>>,
    },
    /// Acknowledges snapshot chunks.
    SnapshotReceived {
        /// The leader's ballot.
        ballot: Ballot,
        /// The latest round that reached the follower.
        round: Round,
        /// The last slot that the snapshot covers.
        index: u64,
        /// The number of contiguous bytes received.
        received: u64,
    },
    /// The response to a ballot of an epoch that has ended.
    NewEpoch {
        /// The sender's epoch.
        epoch: u64,
    },
    /// Requests a chunk of the applied state from a node in a later epoch.
    FetchState {
        /// The commit index of the partially received state. Any other state is sent from its start.
        index: u64,
        /// The number of bytes received.
        offset: u64,
    },
    /// The response to `FetchState`.
    State {
        /// The state's commit index.
        index: u64,
        /// The chunk's byte offset in the state.
        offset: u64,
        /// The state's size in bytes.
        total: u64,
        /// The chunk.
        bytes: Arc<Vec<u8>>,
    },
}

impl Message {
    /// The ballot that the message is about. State transfers have none.
    pub(super) fn ballot(&self) -> Option<Ballot> {
        match self {
            Message::PreVote { ballot, .. }
            | Message::PreVoted { ballot, .. }
            | Message::Prepare { ballot, .. }
            | Message::Promise { ballot, .. }
            | Message::Reject { ballot, .. }
            | Message::Accept { ballot, .. }
            | Message::Accepted { ballot, .. }
            | Message::Snapshot { ballot, .. }
            | Message::SnapshotReceived { ballot, .. } => Some(*ballot),
            Message::NewEpoch { .. } | Message::FetchState { .. } | Message::State { .. } => None,
        }
    }
}

/// A log record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// A snapshot chunk. Chunks appear in order at the start of the log.
    Snapshot {
        /// The chunk.
        bytes: Vec<u8>,
        /// Whether this is the last chunk.
        last: bool,
    },
    /// No ballot below this one will be accepted or promised.
    Promise { ballot: Ballot },
    /// Commands were accepted in consecutive slots. Implies the promise of the ballot.
    Accept {
        /// The ballot they were accepted in.
        ballot: Ballot,
        /// The commit index at the time of acceptance. Entries up to it are final.
        commit: u64,
        /// The slot of the first command.
        first: u64,
        commands: Arc<Vec<Command>>,
    },
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The election timeout.
    Election,
    /// A leader's heartbeat, or a candidate's retransmission of vote requests.
    Tick,
}

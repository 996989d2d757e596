//! The static configuration of a Paxos cluster.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::bugs::Bug;
use crate::pieces::piece_size;
use crate::store::{Isolation, MAX_CLOCK_OFFSET};

/// The options of a Paxos cluster. Missing ones take the defaults of [`Config::new`] for five
/// nodes and seed zero.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    /// The number of nodes, at most [`crate::MAX_NODES`]. Includes the absent ones.
    pub nodes: u16,
    /// The nodes that are not founding members.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<NodeId>,
    /// Seeds the randomized election timeouts.
    #[serde(with = "seed")]
    pub seed: Seed,
    /// The read mode.
    pub reads: Reads,
    /// The isolation level of read-write transactions.
    pub isolation: Isolation,
    /// The heartbeat interval of an idle leader.
    pub heartbeat: Duration,
    /// A follower campaigns after a random one to two times this long without hearing from a leader. A leader steps
    /// down after this long without hearing from a majority.
    pub election_timeout: Duration,
    /// The time for which a follower refuses promises to other nodes after acknowledging a leader ([`Reads::Lease`]
    /// only). A lease longer than the election timeout delays elections.
    pub lease: Duration,
    /// The maximum rate difference between two nodes' monotonic clocks, in parts per million. Lease reads are safe only
    /// within this bound.
    pub max_clock_drift_ppm: u32,
    /// The number of entries between snapshots.
    pub snapshot_every: u64,
    /// The approximate log size that triggers a snapshot regardless of the entry count.
    pub snapshot_bytes: usize,
    /// The approximate size of the commands or the snapshot chunk in a message. One command may exceed it.
    pub message_bytes: usize,
    /// The maximum number of requests in a batch.
    pub batch_entries: usize,
    /// The maximum number of outstanding writes at a leader, and separately of reads.
    pub max_pending: usize,
    /// The number of entries by which a candidate may lag. The promises then carry them.
    pub max_lag: u64,
    /// The maximum offset between two leaders' wall clocks. Locks are safe only within this bound.
    pub max_clock_offset: Duration,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<Bug>,
}

/// The read mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// The leader responds after a majority has confirmed its leadership in a round that started after the read arrived
    /// (the *read index* of Ongaro's thesis, section 6.4). As safe as logging each read, but needs no disk write. Does
    /// not depend on clocks.
    #[default]
    Log,
    /// The leader responds immediately while it holds a lease from a majority. Linearizable as long as monotonic clock
    /// rates are within [`Config::max_clock_drift_ppm`] of each other.
    Lease,
    /// Any node responds from its applied state. Intentionally allows stale reads.
    Local,
}

impl Config {
    pub(crate) const SNAPSHOT_BYTES: usize = 32 << 20;
    /// The default, which is also the maximum.
    pub(crate) const MESSAGE_BYTES: usize = 1 << 20;
    pub(crate) const BATCH_ENTRIES: usize = 1024;
    pub(crate) const MAX_PENDING: usize = 4096;
    pub(crate) const MAX_LAG: u64 = 4096;

    /// The defaults, for a number of nodes and a seed.
    pub fn new(nodes: u16, seed: Seed) -> Self {
        Config {
            nodes,
            absent: Vec::new(),
            seed,
            reads: Reads::Log,
            isolation: Isolation::Serializable,
            heartbeat: Duration::from_millis(50),
            election_timeout: Duration::from_millis(300),
            lease: Duration::from_millis(200),
            max_clock_drift_ppm: 10_000,
            snapshot_every: 10_000,
            snapshot_bytes: Config::SNAPSHOT_BYTES,
            message_bytes: Config::MESSAGE_BYTES,
            batch_entries: Config::BATCH_ENTRIES,
            max_pending: Config::MAX_PENDING,
            max_lag: Config::MAX_LAG,
            max_clock_offset: MAX_CLOCK_OFFSET,
            bug: None,
        }
    }

    /// The size of one chunk of a snapshot or a backlog of `total` bytes.
    pub(super) fn chunk_bytes(&self, total: impl FnOnce() -> usize) -> usize {
        piece_size(self.message_bytes, Config::MESSAGE_BYTES, total)
    }

    /// The lease duration minus the margin for the maximum clock drift.
    pub(super) fn usable_lease(&self) -> Duration {
        if self.bug == Some(Bug::LeaseIgnoresClockDrift) {
            return self.lease;
        }
        let usable_ppm = 1_000_000 - self.max_clock_drift_ppm.min(1_000_000);
        self.lease * usable_ppm / 1_000_000
    }
}

impl Default for Config {
    fn default() -> Self {
        Config::new(5, Seed(0))
    }
}

/// Serializes a seed as a plain number.
mod seed {
    use duress_core::seed::Seed;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(seed: &Seed, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(seed.0)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Seed, D::Error> {
        u64::deserialize(deserializer).map(Seed)
    }
}

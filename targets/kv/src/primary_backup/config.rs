//! The options of the primary-backup service.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::bugs::Bug;
use crate::pieces::piece_size;
use crate::store::MAX_CLOCK_OFFSET;

/// The condition for acknowledging a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Replication {
    /// The write is durable on every backup in the active set or, with [`Failover::Vote`], on a majority of all nodes.
    #[default]
    Sync,
    /// The write is durable on the primary. Any failover may lose unreplicated writes.
    Async,
}

/// The failover strategy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Failover {
    /// No failover: only the first node is ever primary. Unreachable backups are dropped.
    None,
    /// On a timeout, a backup promotes itself and a primary drops its backups. A partition causes split brain.
    Timeout,
    /// A backup takes over only after fencing the primary through the controller, and a primary drops a backup only
    /// after fencing it. At most one side wins.
    Fenced,
    /// Taking over and dropping a backup both require approval from a witness that stores no data. The first request
    /// wins.
    Oracle,
    /// A majority of all nodes agrees on every view change and on every write. A primary that
    /// reaches no majority stops answering.
    #[default]
    Vote,
}

/// The nodes that serve reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// The primary.
    #[default]
    Primary,
    /// Any node, from its applied state. Intentionally allows stale reads.
    Any,
}

/// Options of the primary-backup service, the same on every node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// The condition for acknowledging a write.
    pub replication: Replication,
    /// The failover strategy.
    pub failover: Failover,
    /// The nodes that serve reads.
    pub reads: Reads,
    /// The interval between heartbeats and timeout checks.
    pub heartbeat: Duration,
    /// The silence after which a primary or backup considers its peer failed.
    pub failover_timeout: Duration,
    /// The number of entries between snapshots.
    pub snapshot_every: u64,
    /// The size of snapshot chunks on disk and in messages. The entries in a message take half as much, which the last
    /// one may exceed.
    pub message_bytes: usize,
    /// The number of entries in a message.
    pub batch_entries: usize,
    /// The maximum number of outstanding writes at a primary, and separately of reads.
    pub max_pending: usize,
    /// The maximum offset between two primaries' wall clocks. Locks are safe only within this bound.
    pub max_clock_offset: Duration,
    /// Seeds the jitter of failover attempts.
    #[serde(with = "crate::config::seed")]
    pub seed: Seed,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<Bug>,
}

impl Default for Config {
    /// Three nodes, seed zero.
    fn default() -> Self {
        Config::new(3, Seed(0))
    }
}

impl Config {
    /// The default, which is also the maximum.
    pub(crate) const MESSAGE_BYTES: usize = 512 << 10;
    /// The default, which is also the maximum.
    pub(crate) const BATCH_ENTRIES: usize = 1024;
    pub(crate) const MAX_PENDING: usize = 8192;

    /// The safest settings: synchronous replication, failover by vote and reads from the primary.
    pub fn new(nodes: u16, seed: Seed) -> Self {
        Config {
            nodes,
            replication: Replication::Sync,
            failover: Failover::Vote,
            reads: Reads::Primary,
            heartbeat: Duration::from_millis(50),
            failover_timeout: Duration::from_millis(400),
            snapshot_every: 10_000,
            message_bytes: Config::MESSAGE_BYTES,
            batch_entries: Config::BATCH_ENTRIES,
            max_pending: Config::MAX_PENDING,
            max_clock_offset: MAX_CLOCK_OFFSET,
            seed,
            bug: None,
        }
    }

    /// The size of one chunk of a snapshot of `total` bytes.
    pub(super) fn chunk_bytes(&self, total: usize) -> usize {
        piece_size(self.message_bytes, Config::MESSAGE_BYTES, || total)
    }

    /// The node that leads in a view.
    pub fn primary(&self, view: u64) -> NodeId {
        NodeId((view % u64::from(self.nodes.max(1))) as u16)
    }

    /// More than half of all nodes.
    pub fn majority(&self) -> usize {
        if self.bug == Some(Bug::OffByOneMajority) {
            return usize::from(self.nodes).div_ceil(2);
        }
        usize::from(self.nodes) / 2 + 1
    }

    /// The first view after `view` that `node` leads, or `None` on overflow.
    pub(super) fn next_view(&self, view: u64, node: NodeId) -> Option<u64> {
        let nodes = u64::from(self.nodes.max(1));
        let ahead = (u64::from(node.0) + nodes - view % nodes) % nodes;
        view.checked_add(if ahead == 0 { nodes } else { ahead })
    }

    /// The delay from the primary's last message to a failover attempt. Staggered across nodes so that normally only
    /// one attempts it.
    pub(super) fn failover_delay(&self, me: NodeId, view: u64, attempt: u64) -> Duration {
        let timeout = self.failover_timeout;
        let nodes = u64::from(self.nodes.max(1));
        // The node next in line is the first to act.
        let order = (u64::from(me.0) + nodes - view % nodes + nodes - 1) % nodes;
        let stagger = timeout * (order.min(16) as u32) / 2;
        match self.failover {
            Failover::None | Failover::Timeout => timeout + stagger,
            // The primary acts after one timeout, so it fences a partitioned backup before the backup fences it.
            Failover::Fenced | Failover::Oracle if attempt == 0 => timeout * 3 / 2 + stagger,
            Failover::Fenced | Failover::Oracle | Failover::Vote => {
                let key = [u64::from(me.0), view, attempt];
                self.seed.derive("failover").decide(&key).between(timeout, timeout * 2)
            }
        }
    }
}

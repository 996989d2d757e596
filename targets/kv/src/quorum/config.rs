//! The options of the quorum service.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_target_api::NodeId;
use serde::{Deserialize, Serialize};

use crate::bugs::Bug;

/// The source of write tags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Timestamps {
    /// One more than the greatest of R replicas: later writes have greater tags.
    #[default]
    Logical,
    /// The coordinator's wall clock (last write wins). A node whose clock is ahead overrides later writes from other
    /// nodes.
    Wall,
}

/// Options of the quorum service, the same on every node of a cluster.
///
/// Linearizable per key when R + W > N, `timestamps` is `logical` and `write_back` is on. With
/// R + W ≤ N a read may miss a finished write. Without write-back a write seen once may be
/// unseen by the next read. Wall-clock tags lose writes when clocks differ.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// N: the number of replicas per key. Defaults to all nodes.
    pub replicas: Option<u16>,
    /// R: the quorum size for reads and for the tag query of a write.
    pub read_quorum: u16,
    /// W: the quorum size for writes and for the write-back of a read.
    pub write_quorum: u16,
    /// The source of write tags.
    pub timestamps: Timestamps,
    /// Whether a read stores its result on W replicas before returning.
    pub write_back: bool,
    /// Whether stale replicas found by a read are updated asynchronously after the response.
    pub read_repair: bool,
    /// The coordinator's timeout per request.
    pub request_timeout: Duration,
    /// The number of redundant log records that triggers compaction.
    pub snapshot_every: u64,
    /// The number of entries in a scan page.
    pub page_entries: usize,
    /// The maximum number of concurrent requests per coordinator. Further requests fail with
    /// [`Unavailable`](crate::api::Refusal::Unavailable).
    pub max_pending: usize,
    /// Places keys on nodes when N is less than the number of nodes.
    #[serde(with = "crate::config::seed")]
    pub seed: Seed,
    /// The planted bug, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<Bug>,
}

impl Default for Config {
    /// Five nodes, majorities, seed zero.
    fn default() -> Self {
        Config::new(5, 3, 3, Seed(0))
    }
}

impl Config {
    /// The default, which is also the maximum.
    pub(crate) const PAGE_ENTRIES: usize = 4096;
    pub(crate) const MAX_PENDING: usize = 8192;

    /// A fully replicated cluster with read quorum `r`, write quorum `w` and otherwise safe settings.
    pub fn new(nodes: u16, r: u16, w: u16, seed: Seed) -> Self {
        Config {
            nodes,
            replicas: None,
            read_quorum: r,
            write_quorum: w,
            timestamps: Timestamps::Logical,
            write_back: true,
            read_repair: true,
            request_timeout: Duration::from_millis(500),
            snapshot_every: 10_000,
            page_entries: Config::PAGE_ENTRIES,
            max_pending: Config::MAX_PENDING,
            seed,
            bug: None,
        }
    }

    /// N, within `1..=nodes`.
    pub fn replica_count(&self) -> u16 {
        self.replicas.unwrap_or(self.nodes).clamp(1, self.nodes.max(1))
    }

    /// R, within `1..=N`.
    pub fn reads(&self) -> usize {
        self.read_quorum.clamp(1, self.replica_count()).into()
    }

    /// W, within `1..=N`.
    pub fn writes(&self) -> usize {
        if self.bug == Some(Bug::QuorumsDoNotOverlap) {
            return usize::from(self.replica_count()).saturating_sub(self.reads()).max(1);
        }
        self.write_quorum.clamp(1, self.replica_count()).into()
    }

    /// The quorum size for locks.
    pub fn majority(&self) -> usize {
        usize::from(self.nodes) / 2 + 1
    }

    /// Every node.
    pub fn all(&self) -> Vec<NodeId> {
        (0..self.nodes.max(1)).map(NodeId).collect()
    }

    /// The replicas of `key`: N consecutive nodes starting at a hash of the key.
    pub fn placement(&self, key: &str) -> Vec<NodeId> {
        let first = if self.replica_count() == self.nodes {
            0
        } else {
            self.seed.derive(key).decide(&[]).below(self.nodes.into()) as u16
        };
        self.group(first)
    }

    /// The N consecutive nodes from `first` on.
    pub fn group(&self, first: u16) -> Vec<NodeId> {
        let nodes = u32::from(self.nodes.max(1));
        (0..u32::from(self.replica_count())).map(|i| NodeId(((u32::from(first) + i) % nodes) as u16)).collect()
    }

    /// The retransmission interval.
    pub fn retransmit(&self) -> Duration {
        (self.request_timeout / 8).clamp(Duration::from_millis(5), Duration::from_millis(100))
    }
}

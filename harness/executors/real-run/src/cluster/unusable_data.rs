//! Nodes that exit after a wipe, a restore or damage.
//!
//! Refusing to run on such data is correct, and no heal repairs the data. Failed restarts therefore count as one outage,
//! and a node that is still down at the end of the run is not required to recover.

use std::convert::Infallible;
use std::time::Duration;

use super::{Cluster, DataChange, MemberStatus};

/// How often to look for nodes that have exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Cluster {
    /// Whether a fault has changed a node's data for good.
    pub(crate) fn has_data_fault(&self, node: usize) -> bool {
        self.nodes[node].lock().data_change.is_some()
    }

    /// Whether a node is down because it exited on changed data.
    pub(super) fn refuses_data(&self, node: usize) -> bool {
        let may_refuse = self.nodes[node].lock().data_change.and_then(DataChange::reason).is_some();
        may_refuse && self.is_halted(node)
    }

    /// Excludes such nodes from the recovery probes and the final reads, until the future is dropped.
    pub(crate) async fn exclude_refusing_nodes(&self) -> Infallible {
        loop {
            for node in (0..self.nodes.len()).filter(|node| self.refuses_data(*node)) {
                self.members.set_status(node, MemberStatus::Unconfirmed);
                self.scheduler.notify(|scheduler, _| scheduler.leave_down(node));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

//! Has every node answer its polls once more at the end, so that invariants have evidence from after the last restart.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Cluster;

/// The longest wait. The nodes already serve clients, so a poll that fails for this long is broken.
const MAX_WAIT: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until the running members have answered, but no longer than `limit`.
pub(crate) async fn await_last_polls(cluster: &Cluster, limit: Duration) {
    let deadline = Instant::now() + limit.min(cluster.timeouts.scaled(MAX_WAIT));
    loop {
        let mut is_pending = false;
        for node in cluster.members.serving() {
            let state = cluster.nodes[node].lock();
            if let Some(control) = state.control.as_ref().filter(|_| state.awaits_last_poll) {
                // Any frame is the request. It is repeated, because a monitor may ignore it until its node is ready.
                control.send(vec![0]);
                is_pending = true;
            }
        }
        if !is_pending || Instant::now() >= deadline {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

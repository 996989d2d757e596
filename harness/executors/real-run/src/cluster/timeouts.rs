//! The timeouts of a run.

use std::time::Duration;

use crate::RunPlan;

/// How long the harness waits for a cluster.
pub(crate) struct Timeouts {
    /// The factor by which the harness's own timeouts are extended on slow hosts, at least 1.
    pub(crate) scale: u32,
    /// How long a node may take to become ready.
    pub(crate) ready: Duration,
    /// The value of `limits.recovery`.
    pub(crate) recovery: Duration,
}

impl Timeouts {
    pub(super) fn new(plan: &RunPlan, scale: u32) -> Timeouts {
        let scale = scale.max(1);
        if scale > 1 {
            tracing::info!("the hosts are slow: harness timeouts are multiplied by {scale}");
        }
        Timeouts { scale, ready: plan.ready_timeout * scale, recovery: plan.config.recovery }
    }

    /// Extends one of the harness's timeouts on slow hosts.
    pub(crate) fn scaled(&self, timeout: Duration) -> Duration {
        timeout * self.scale
    }
}

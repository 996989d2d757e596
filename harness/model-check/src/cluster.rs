//! The cluster being explored and the actions that it can take.

use std::time::Duration;

use duress_target_api::{NodeId, Pace, RequestId};
use duress_workload_api::Small;

use crate::bounds::Bounds;
use crate::history::Judged;
use crate::nodes::Nodes;
use crate::state::Envelope;

/// One step. Whatever is lost is simply not delivered, whoever is paused or down takes no step.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    /// A message arrives; `again` if a copy remains on its way.
    Deliver { envelope: Envelope, again: bool },
    /// A timer, by its place among those that are set, runs out.
    TimeOut { node: NodeId, timer: usize, pace: Pace },
    /// Everything asked for is on disk.
    Synced { node: NodeId },
    /// A node dies, and starts with what reached its disk: `kept` of the writes not yet durable.
    Crash { node: NodeId, kept: usize },
    /// The controller shuts `node` off for `by`, says so, and starts it again.
    Fence { by: NodeId, node: NodeId, kept: usize },
    /// A client asks a node for the next thing on its list, or for the same again.
    Ask { client: u8, node: NodeId },
    /// A client hears an answer.
    Hear { id: RequestId },
}

/// A cluster to explore.
pub(crate) struct Cluster {
    pub machines: Box<dyn Nodes>,
    pub judged: Judged,
    pub bounds: Bounds,
}

/// Longer than all time-outs.
pub(crate) const LONG: Duration = Duration::from_secs(3600);

impl Cluster {
    pub(crate) fn new(machines: Box<dyn Nodes>, small: Small, bounds: Bounds) -> Self {
        // Numbers of clients, operations and attempts are bytes of a request's id.
        let mut bounds = bounds;
        bounds.clients.truncate(255);
        bounds.clients.iter_mut().for_each(|script| script.truncate(255));
        bounds.retries = bounds.retries.min(254);
        Cluster { machines, judged: Judged::new(small), bounds }
    }
}

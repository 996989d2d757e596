//! The cluster being explored and the actions that it can take.

use std::time::Duration;

use duress_target_api::{NodeId, RequestId, TimerDelay};
use duress_workload_api::ModelWorkload;

use crate::bounds::Bounds;
use crate::history::CachedChecker;
use crate::nodes::ModelNodes;
use crate::state::Envelope;

/// One transition. Loss and pauses need no action: the message is never delivered, or the node takes no step.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ModelAction {
    /// A message is delivered. With `again`, a copy stays in flight.
    Deliver { envelope: Envelope, again: bool },
    /// The node's pending timer with this index fires.
    TimeOut { node: NodeId, timer: usize, pace: TimerDelay },
    /// The node's pending sync completes.
    Synced { node: NodeId },
    /// A node crashes and restarts. The first `kept` unsynced writes survive.
    Crash { node: NodeId, kept: usize },
    /// The controller fences `node` at the request of `by`, confirms it, and restarts the node.
    Fence { by: NodeId, node: NodeId, kept: usize },
    /// A client sends its next operation to a node, or retries the current one.
    Request { client: u8, node: NodeId },
    /// A client receives a response.
    Receive { id: RequestId },
}

/// A cluster to explore.
pub(crate) struct ModelCluster {
    pub machines: Box<dyn ModelNodes>,
    pub checker: CachedChecker,
    pub bounds: Bounds,
}

/// Longer than all time-outs.
pub(crate) const LONG: Duration = Duration::from_secs(3600);

impl ModelCluster {
    pub(crate) fn new(machines: Box<dyn ModelNodes>, small: ModelWorkload, bounds: Bounds) -> Self {
        // Numbers of clients, operations and attempts are bytes of a request's id.
        let mut bounds = bounds;
        bounds.clients.truncate(255);
        bounds.clients.iter_mut().for_each(|script| script.truncate(255));
        bounds.retries = bounds.retries.min(254);
        ModelCluster { machines, checker: CachedChecker::new(small), bounds }
    }
}

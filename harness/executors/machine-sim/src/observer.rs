//! Observing the internal events of a run.

use std::fmt::Debug;

use duress_core::history::Time;
use duress_target_api::NodeId;

/// An event inside the cluster. Client operations and faults are in the history instead.
#[derive(Debug)]
pub enum SimEvent<'a> {
    /// A node has started.
    Started {
        node: NodeId,
        /// The number of recovered records.
        records: usize,
    },
    /// A node sends a message.
    Sent {
        /// The sender.
        from: NodeId,
        /// The recipient.
        to: NodeId,
        message: &'a dyn Debug,
    },
    /// A message reaches a node.
    Received {
        /// The sender.
        from: NodeId,
        /// The recipient.
        to: NodeId,
        message: &'a dyn Debug,
    },
    /// A message, or all that was in flight on a connection, is lost.
    Lost {
        /// The sender.
        from: NodeId,
        /// The intended recipient.
        to: NodeId,
        /// The number of lost messages.
        messages: usize,
    },
    /// A timer fires.
    Timer { node: NodeId, timer: &'a dyn Debug },
    /// A sync has completed.
    Synced {
        node: NodeId,
        /// The position of the last durable write of this incarnation.
        through: u64,
    },
    /// A client's request reaches a node.
    Request { node: NodeId, request: &'a dyn Debug },
    /// A node answers a client.
    Answer { node: NodeId, response: &'a dyn Debug },
    /// A node's process has ended.
    Down { node: NodeId },
}

/// Receives every event in order. An observer can't affect the run.
pub trait SimObserver {
    /// Handles one event.
    fn on(&mut self, at: Time, event: SimEvent<'_>);
}

impl<F: FnMut(Time, SimEvent<'_>)> SimObserver for F {
    fn on(&mut self, at: Time, event: SimEvent<'_>) {
        self(at, event);
    }
}

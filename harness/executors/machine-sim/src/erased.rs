//! The type-erased interface between the simulator and its state machines.
//!
//! The simulator is compiled once for all targets. An [`ErasedNodes`] owns all values of target-specific types
//! (machines, messages, records, requests and responses), and the simulator passes [`ValueHandle`]s around instead.
//! [`TypedNodes`] implements the trait for any machine and is the only code here that is monomorphized.
//!
//! [`TypedNodes`]: crate::TypedNodes

use std::fmt::Debug;
use std::time::Duration;

use duress_core::history::{Op, Process};
use duress_core::seed::Seed;
use duress_target_api::client::{Disposition, Outcome, RetryPolicy};
use duress_target_api::wal::{LogCorruption, Recovered};
use duress_target_api::{ClockReading, NodeId, Observation, RequestId, Status, Tamper};

use crate::{Digest, Done};

/// An owning handle to a stored message, request, response or log record. The owner must pass it on or
/// [free](Store::free) it. The value of a dropped handle stays allocated until the run ends.
/// Only a snapshot of the whole simulation may clone handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueHandle(pub(crate) u32);

impl ValueHandle {
    /// The position among the values of the same type. The two lowest bits hold the type.
    pub(crate) fn index(&self) -> usize {
        (self.0 >> 2) as usize
    }
}

/// The type-erased form of [`duress_target_api::Input`]. Startup goes through [`ErasedNodes::start`].
#[derive(Debug)]
pub enum Input {
    /// A message arrives.
    Message {
        /// The sender.
        from: NodeId,
        message: ValueHandle,
    },
    /// The timer with this number from [`Effect::SetTimer`] has expired and is no longer set.
    Timer(u32),
    /// A client request arrives.
    Request {
        /// Identifies the waiting client.
        id: RequestId,
        request: ValueHandle,
    },
    /// Writes have become durable.
    Durable {
        /// The last durable write of this incarnation.
        through: u64,
    },
    /// A node was fenced.
    Fenced {
        /// The fenced node.
        node: NodeId,
    },
}

/// The type-erased form of [`duress_target_api::Effect`].
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a message.
    Send {
        /// The recipient.
        to: NodeId,
        message: ValueHandle,
    },
    /// Set or reset a timer.
    SetTimer {
        /// A per-node number, reused once the timer is no longer set.
        timer: u32,
        /// The delay until the timer expires.
        after: Duration,
    },
    /// Cancel a timer.
    CancelTimer {
        /// The timer's number.
        timer: u32,
    },
    /// Append to the log.
    Append { record: ValueHandle },
    /// Replace the log.
    Rewrite {
        /// The new contents.
        records: Vec<ValueHandle>,
    },
    /// Make all writes durable.
    Sync,
    /// Respond to a client.
    Respond { id: RequestId, response: ValueHandle },
    /// Report an observation.
    Observe(Observation),
    /// Fence a node.
    Fence {
        /// The node to fence.
        node: NodeId,
    },
}

/// Stores the values behind the simulator's handles.
pub trait Store {
    /// Clones a value.
    fn copy(&mut self, handle: &ValueHandle) -> ValueHandle;

    /// Frees a value.
    fn free(&mut self, handle: ValueHandle);

    /// The encoded size of a value, in bytes. Encodes the value to measure it.
    fn size(&self, handle: &ValueHandle) -> usize;

    /// A value for display.
    fn show(&self, handle: &ValueHandle) -> &dyn Debug;
}

/// Turns log records into bytes and back.
pub trait Logs: Store {
    /// Appends a record's frame to `bytes`, as [`wal::encode`](duress_target_api::wal::encode).
    fn encode(&self, record: &ValueHandle, synced: u64, bytes: &mut Vec<u8>);

    /// Reads a log's bytes, as [`Machine::read_log`](duress_target_api::Machine::read_log).
    ///
    /// # Errors
    /// If the log is damaged in a way that no crash explains.
    fn read_log(&mut self, bytes: &[u8]) -> Result<Recovered<ValueHandle>, LogCorruption>;
}

/// The machines of a cluster and the client side of their service.
///
/// Every [`ValueHandle`] passed in must come from the same instance. [`reset`](ErasedNodes::reset) clears all state. A
/// panic is attributed to the node being stepped.
pub trait ErasedNodes: Logs {
    /// Starts a run with `nodes` nodes, none of which has a machine yet.
    fn reset(&mut self, nodes: usize);

    /// Copies all machines and stored values, for [`restore`](ErasedNodes::restore). Returns false if the machines
    /// cannot be cloned.
    fn save(&mut self) -> bool;

    /// Returns to the state of the last successful [`save`](ErasedNodes::save).
    fn restore(&mut self);

    /// Creates a node's machine, which is [started](ErasedNodes::start) next. `generation` counts the times that the
    /// node was added to the cluster.
    fn create(&mut self, node: NodeId, generation: u32);

    /// Starts a node with the records of its log, oldest first.
    fn start(
        &mut self,
        node: NodeId,
        log: &mut dyn ExactSizeIterator<Item = &ValueHandle>,
        now: ClockReading,
        effects: &mut Vec<Effect>,
    );

    /// Folds an input into `digest`, passes it to the node and appends the effects in order. Does nothing if the node
    /// is down.
    fn step(&mut self, node: NodeId, input: Input, now: ClockReading, digest: &mut Digest, effects: &mut Vec<Effect>);

    /// Drops a node's machine and timers.
    fn end(&mut self, node: NodeId);

    /// Sets the message tampering for the current and future incarnations of a node. `seed` determines the forged
    /// content.
    fn tamper(&mut self, node: NodeId, tamper: Tamper, seed: Seed);

    /// The numbers of a node's forged outgoing messages and stalled incoming messages.
    fn tampered(&self, node: NodeId) -> (u64, u64);

    /// Whether to deliver a message now; see [`Tampering::should_deliver`](duress_target_api::Tampering::should_deliver).
    fn should_deliver(
        &mut self,
        node: NodeId,
        from: NodeId,
        message: &ValueHandle,
        now: ClockReading,
        waited: bool,
    ) -> bool;

    /// The node's status, if it is up.
    fn status(&self, node: NodeId, now: ClockReading) -> Option<Status>;

    /// An active timer, for display.
    fn show_timer(&self, node: NodeId, timer: u32) -> &dyn Debug;

    /// Builds a client's request; see [`Service::request`](crate::Service::request).
    fn request(&mut self, process: Process, sequence: u64, op: &Op) -> Option<ValueHandle>;

    /// Classifies a response and folds it into `digest`.
    fn disposition(&self, response: &ValueHandle, digest: &mut Digest) -> Disposition;

    /// Converts a call's outcome to a completion; see [`Service::completion`](crate::Service::completion).
    fn completion(&mut self, op: &Op, outcome: Outcome<ValueHandle>) -> Done;

    /// The clients' retry policy.
    fn policy(&self) -> RetryPolicy;

    /// Whether a client should keep contacting the node that last replied.
    fn sticky(&self) -> bool;

    /// Whether all nodes end up with the same log, so that their digests can be waited for.
    fn has_log(&self) -> bool;
}

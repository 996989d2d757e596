//! Type-erased nodes and messages, which can be compared, hashed and printed. The search is therefore compiled once,
//! and only `typed` is compiled per machine.

use std::any::Any;
use std::collections::hash_map::DefaultHasher;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Op;
use duress_core::plugin::TargetFacts;
use duress_target_api::{ClockReading, NodeId, Reply, RequestId, RequestOrigin, Status, TimerDelay};

/// A type-erased value with a cached hash. Cloning is cheap.
#[derive(Clone)]
pub struct ErasedValue {
    hash: u64,
    inner: Arc<dyn DynValue>,
}

trait DynValue: Any + fmt::Debug + Send + Sync {
    fn same(&self, other: &dyn Any) -> bool;
}

impl<T: Any + Eq + fmt::Debug + Send + Sync> DynValue for T {
    fn same(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>().is_some_and(|other| self == other)
    }
}

/// Computes the same hash as [`DefaultHasher`], whose keys are fixed, without inlining SipHash into every field of
/// every machine.
struct BufferedHasher(Vec<u8>);

impl BufferedHasher {
    fn new() -> Self {
        BufferedHasher(Vec::with_capacity(1024))
    }
}

impl Hasher for BufferedHasher {
    #[inline(never)]
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    #[inline(never)]
    fn finish(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        hasher.write(&self.0);
        hasher.finish()
    }
}

impl ErasedValue {
    pub(crate) fn new<T: Any + Eq + Hash + fmt::Debug + Send + Sync>(value: T) -> ErasedValue {
        let mut hasher = BufferedHasher::new();
        value.hash(&mut hasher);
        ErasedValue { hash: hasher.finish(), inner: Arc::new(value) }
    }

    /// Downcasts the value. All values in one exploration belong to the same machine type.
    pub(crate) fn get<T: Any>(&self) -> &T {
        let inner: &dyn Any = &*self.inner;
        inner.downcast_ref().expect("the value belongs to this machine type")
    }

    /// An arbitrary but deterministic sort key.
    pub(crate) fn sort_key(&self) -> u64 {
        self.hash
    }
}

impl PartialEq for ErasedValue {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash && (Arc::ptr_eq(&self.inner, &other.inner) || self.inner.same(&*other.inner))
    }
}

impl Eq for ErasedValue {}

impl Hash for ErasedValue {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

impl fmt::Debug for ErasedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

/// A node: its machine, its timers and its disk.
#[derive(Clone)]
pub struct ModelNode {
    pub(crate) state: ErasedValue,
    /// The node's reported status.
    pub(crate) status: Status,
    /// The deadline of each pending timer, in timer order.
    pub(crate) timers: Vec<Duration>,
    /// The number of writes that a crash can lose.
    pub(crate) unsynced: usize,
    /// Whether a sync is pending.
    pub(crate) syncing: bool,
}

// The other fields are derived from `state`.
impl PartialEq for ModelNode {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl Eq for ModelNode {}

impl Hash for ModelNode {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.state.hash(state);
    }
}

impl fmt::Debug for ModelNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

/// An input to a node.
pub enum ModelInput<'a> {
    /// The node starts from the contents of its disk.
    Started,
    /// A message arrives.
    Message {
        /// The sender.
        from: NodeId,
        /// Holds the machine's message type.
        message: &'a ErasedValue,
    },
    /// The pending timer with this index fires.
    Timer(usize),
    /// A client request.
    Request {
        /// The identifier of the attempt.
        id: RequestId,
        /// The client and its sequence number.
        origin: RequestOrigin,
        /// The operation.
        op: &'a Op,
    },
    /// The pending sync completes.
    Synced,
    /// Another node has been fenced.
    Fenced(NodeId),
}

/// An effect that is visible outside the node.
pub enum ModelEffect {
    /// A message to another node.
    Send {
        /// The receiver.
        to: NodeId,
        /// Holds the machine's message type.
        message: ErasedValue,
    },
    /// A response to a client.
    Respond {
        /// The identifier of the attempt.
        id: RequestId,
        /// The response.
        reply: Reply,
    },
    /// A request to fence another node.
    Fence(NodeId),
}

/// The result of an input.
pub struct ModelStepResult {
    /// The node's new state.
    pub node: ModelNode,
    /// Whether the input changed the machine or had an effect.
    pub changed: bool,
    /// The external effects, in order.
    pub outputs: Vec<ModelEffect>,
}

/// Machines of one kind in one configuration, to be explored.
pub trait ModelNodes: Send + Sync {
    /// The target's properties.
    fn facts(&self) -> &TargetFacts;

    /// A node before its start. `crashed` is its previous incarnation, with the number of unsynced writes that survive.
    fn fresh(&self, me: NodeId, crashed: Option<(&ModelNode, usize)>) -> ModelNode;

    /// Applies an input. `op_of` looks up the operation of an attempt. Returns `None` for an unsupported request.
    fn input(
        &self,
        node: &ModelNode,
        event: ModelInput<'_>,
        now: ClockReading,
        op_of: &dyn Fn(RequestId) -> Op,
    ) -> Option<ModelStepResult>;

    /// The ways in which the timer with this index may fire.
    fn paces(&self, node: &ModelNode, timer: usize) -> &'static [TimerDelay];

    /// Maps a term to the number that the term bound limits.
    fn round(&self, term: u64) -> u64;

    /// Whether a warm start must fire every timer once.
    fn wound_up(&self) -> bool;

    /// Describes a message.
    fn message_words(&self, message: &ErasedValue) -> String;

    /// Describes the firing of a timer.
    fn timer_words(&self, node: &ModelNode, timer: usize, pace: TimerDelay) -> String;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes order the messages in flight, and so determine which counterexample is found first.
    #[test]
    fn buffering_does_not_change_the_hash() {
        let value = (1_u8, "key", Some(2_u16), vec![3_u64; 200], Duration::from_millis(4));
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        assert_eq!(ErasedValue::new(value).hash, hasher.finish());
    }
}

//! A state of the explored cluster. Parts that most steps leave alone are shared between states
//! and carry their hash, so that a step costs little more than what it changes.

use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use duress_target_api::{NodeId, Reply, RequestId};

use crate::history::ModelHistory;
use crate::nodes::{ErasedValue, ModelNode};

/// A value with its hash, cheap to clone.
pub(crate) struct Shared<T> {
    hash: u64,
    value: Arc<T>,
}

impl<T: Hash> Shared<T> {
    pub(crate) fn new(value: T) -> Self {
        // `DefaultHasher::new` has fixed keys, so the hash is deterministic.
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        Shared { hash: hasher.finish(), value: Arc::new(value) }
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Shared { hash: self.hash, value: self.value.clone() }
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: PartialEq> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash && (Arc::ptr_eq(&self.value, &other.value) || self.value == other.value)
    }
}

impl<T: Eq> Eq for Shared<T> {}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

/// A message in flight.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    pub message: ErasedValue,
}

impl Envelope {
    /// The canonical order of messages when reordering is allowed.
    pub(crate) fn sort_key(&self) -> (NodeId, NodeId, u64) {
        (self.from, self.to, self.message.sort_key())
    }
}

/// A client, following its script.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ClientProgress {
    /// The number of operations with a definite outcome.
    pub ended: u8,
    /// The number of successful operations.
    pub succeeded: u8,
    /// The number of attempts of the pending operation, or zero if there is none.
    pub attempts: u8,
}

/// The consumed part of each bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Used {
    pub timeouts: u8,
    pub crashes: u8,
    pub duplicates: u8,
    pub retries: u8,
}

/// The whole cluster with its clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ModelState {
    pub nodes: Vec<ModelNode>,
    /// Messages in flight, sorted by link and then by delivery order.
    pub network: Vec<Envelope>,
    /// Pending fencing requests, as (requester, victim).
    pub fences: BTreeSet<(NodeId, NodeId)>,
    /// Every node's monotonic clock.
    pub clock: Duration,
    pub clients: Vec<ClientProgress>,
    /// Responses in flight, with their senders. Used only if retries are enabled.
    pub answers: BTreeMap<RequestId, (NodeId, Reply)>,
    pub history: Shared<ModelHistory>,
    /// The leader of each term.
    pub led: BTreeMap<u64, NodeId>,
    /// A term that had two leaders.
    pub led_twice: Option<u64>,
    pub used: Used,
}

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

use crate::history::History;
use crate::nodes::{Node, Part};

/// A value with its hash, cheap to clone.
pub(crate) struct Shared<T> {
    hash: u64,
    value: Arc<T>,
}

impl<T: Hash> Shared<T> {
    pub(crate) fn new(value: T) -> Self {
        // Its keys are fixed: the same in every run.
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

/// A message on its way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    pub message: Part,
}

impl Envelope {
    /// By which messages are put in order where their own order doesn't matter.
    pub(crate) fn place(&self) -> (NodeId, NodeId, u64) {
        (self.from, self.to, self.message.place())
    }
}

/// A client, following its script.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Client {
    /// Operations that ended, for certain.
    pub ended: u8,
    /// Those of them that succeeded.
    pub succeeded: u8,
    /// How often the present operation was asked for; zero if there is none.
    pub tried: u8,
}

/// What has been used of the bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Used {
    pub timeouts: u8,
    pub crashes: u8,
    pub duplicates: u8,
    pub retries: u8,
}

/// The whole cluster with its clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    pub nodes: Vec<Node>,
    /// Messages on their way, by link; those of a link in the order in which they may arrive.
    pub network: Vec<Envelope>,
    /// Who asked the controller to shut off whom.
    pub fences: BTreeSet<(NodeId, NodeId)>,
    /// Every node's monotonic clock.
    pub clock: Duration,
    pub clients: Vec<Client>,
    /// Answers on their way to clients, each with who gives it: only if clients may ask again.
    pub answers: BTreeMap<RequestId, (NodeId, Reply)>,
    pub history: Shared<History>,
    /// Who has led in each term.
    pub led: BTreeMap<u64, NodeId>,
    /// A term in which two have.
    pub led_twice: Option<u64>,
    pub used: Used,
}

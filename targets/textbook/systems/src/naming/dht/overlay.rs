//! The interface between a distributed hash table's store and its routing, and the messages of both.

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Context, Measurement, Request, Shared};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::options::Config;
use super::search::{Found, Referral, Shortlist};

pub(crate) type Cx<O> = Context<Message<<O as Overlay>::Message>, Founded, Continuation<<O as Overlay>::Task>>;

/// The routing tables of one node, and their upkeep. A key has a position, which is its hash.
pub trait Overlay: Clone + Debug + Hash + Send + Sync + 'static {
    type Config: Send + Sync;
    type Message: Clone + Hash + Debug + Serialize + DeserializeOwned + Send + Sync;
    /// The purpose of one of the overlay's own lookups, calls or alarms.
    type Task: Clone + Hash + Send + Sync;

    const TARGET: &'static dyn Target;
    /// The number of queries that a lookup has in flight.
    const PARALLELISM: usize;
    /// The greatest distance between a position and its owner. A lookup that gets no closer has reached a dead end.
    const MAX_OWNER_DISTANCE: u64 = u64::MAX;

    fn configure(options: &Opts, seed: Seed) -> Self::Config;

    fn new(config: Shared<Config<Self::Config>>, me: NodeId) -> Self;

    /// Takes the tables that an initial member has in the stable state.
    fn found(&mut self, cx: &mut Cx<Self>);

    /// Begins to join with empty tables.
    fn join(&mut self, cx: &mut Cx<Self>);

    fn has_joined(&self) -> bool;

    /// Gives up this node's place, after its keys have been handed over.
    fn leave(&mut self, cx: &mut Cx<Self>);

    /// The node that would take this node's place, if a lookup without this node need not find it.
    fn heir(&self) -> Option<NodeId> {
        None
    }

    /// The nodes from which a joining node gets its keys.
    fn neighbours(&self) -> Vec<NodeId>;

    /// Whether a joining neighbour should have the key at this position.
    fn is_replica(&self, neighbour: NodeId, position: u64) -> bool;

    /// The number of closest nodes that a lookup waits for. It should exceed the replicas, so that a fetch still finds
    /// a key whose replicas have just shifted.
    fn width(&self) -> usize;

    /// One step of a lookup.
    fn refer(&self, position: u64) -> Referral;

    /// Adds the predicted number of hops to a sample.
    fn predict(&self, hops: Measurement) -> Measurement;

    /// Notes that a peer has sent a message, or has left a call unanswered.
    fn observe(&mut self, peer: NodeId, is_live: bool);

    /// Handles the end of a [lookup](look_up).
    fn located(&mut self, task: Self::Task, found: Found, cx: &mut Cx<Self>);

    /// Handles the end of a call, or an alarm.
    fn resume(&mut self, task: Self::Task, reply: Option<Self::Message>, cx: &mut Cx<Self>);

    fn receive(&mut self, _from: Caller, _message: Self::Message, _cx: &mut Cx<Self>) {}

    fn tick(&mut self, _cx: &mut Cx<Self>) -> Option<Duration> {
        None
    }

    fn request(&mut self, _id: RequestId, _request: &Request, _cx: &mut Cx<Self>) -> Option<()> {
        None
    }
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message<M> {
    Find(u64),
    Referral(Referral),
    Put(u64, i64),
    Get(u64),
    Value(Option<i64>),
    /// Asks for the keys that the sender has become responsible for.
    Pull,
    Entries(Vec<(u64, i64)>),
    /// Asks a node to leave, unless it has been added again since this generation.
    Leave(u32),
    Done,
    Refused,
    Overlay(M),
}

/// The only log record, which marks that the node has run before.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Founded;

#[derive(Clone, Hash)]
pub enum Continuation<T> {
    /// A round of the lookup of a position, and the lookup's purpose.
    Search(u64, Shortlist, Box<Continuation<T>>),
    /// A client's store or a republishing. `is_enough` is set once the lookup has found all replicas.
    Put {
        key: u64,
        value: i64,
        cause: Cause,
        is_enough: bool,
    },
    Get {
        key: u64,
        request: RequestId,
        is_complete: bool,
    },
    Pull,
    /// A `Put` that is passed on to a joining node.
    Forward(Caller),
    Leave(RequestId),
    Republish,
    Overlay(T),
}

#[derive(Clone, Copy, Hash)]
pub enum Cause {
    Client(RequestId),
    /// A republishing, with the next due time of the local copy if this node is no longer a replica.
    Republish(Option<Duration>),
}

/// Looks up a position, starting at the nodes `first`.
pub(crate) fn look_up<M: Clone, T>(
    position: u64,
    first: &[NodeId],
    then: Continuation<T>,
    cx: &mut Context<Message<M>, Founded, Continuation<T>>,
) {
    cx.call_all(Vec::new(), Continuation::Search(position, Shortlist::new(first), Box::new(then)));
}

/// A few random nodes through which to join. Spares may be absent, so most are initial members.
pub(crate) fn contacts<T, M: Clone, C>(config: &Config<T>, cx: &mut Context<M, Founded, C>) -> Vec<NodeId> {
    [config.founders, config.founders, config.nodes].map(|nodes| cx.random_peer(nodes)).into()
}

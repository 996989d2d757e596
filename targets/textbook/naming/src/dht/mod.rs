//! A distributed hash table that stores each key in the memory of the closest nodes, for any [`Geometry`].
//!
//! Lookups are iterative, as in section 2.3 of the Kademlia paper: a node queries the closest nodes that it knows of,
//! until the closest ones have all replied. Holders republish their keys, which replaces the replicas lost to churn.

mod geometry;

use std::sync::Arc;
use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, System};
use serde::{Deserialize, Serialize};

use self::geometry::Geometry;
pub use self::geometry::{Can, Kademlia};

/// How often per republishing interval a node looks for keys that are due.
const TICKS_PER_INTERVAL: u32 = 5;

pub struct Config<G> {
    geometry: G,
    nodes: u16,
    replicas: usize,
    republish_every: Duration,
}

/// A node of a distributed hash table.
pub struct Dht<G> {
    config: Arc<Config<G>>,
    contacts: Vec<NodeId>,
    /// The contacts that did not answer their latest call. They stay until there is a replacement.
    stale: SortedSet<NodeId>,
    /// The value of each key, and the time at which it is due for republishing.
    values: SortedMap<u64, (i64, Duration)>,
    lookups: SortedMap<u64, Lookup>,
    next_lookup: u64,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Find(u64),
    Found { value: Option<i64>, closest: Vec<NodeId> },
    Store(u64, i64),
    Stored,
}

pub enum Continuation {
    Lookup(u64),
    Store(Option<RequestId>),
}

struct Lookup {
    key: u64,
    /// The value to store, or `None` to fetch one.
    value: Option<i64>,
    /// `None` for republishing.
    request: Option<RequestId>,
    /// The known nodes, by their distance to the key.
    shortlist: SortedMap<u64, Candidate>,
}

struct Candidate {
    node: NodeId,
    /// The length of the chain of referrals that led to the node.
    hops: u32,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    New,
    InFlight,
    Replied,
    Failed,
}

impl<G: Geometry> Dht<G> {
    /// Adds a live peer to its bucket, if that has room or a stale contact.
    fn record_contact(&mut self, peer: NodeId, me: NodeId) {
        self.stale.remove(&peer);
        let geometry = &self.config.geometry;
        let Some(bucket) = geometry.bucket(me, peer).filter(|_| !self.contacts.contains(&peer)) else { return };
        let members =
            || self.contacts.iter().enumerate().filter(|(_, node)| geometry.bucket(me, **node) == Some(bucket));
        if members().count() < geometry.width() {
            self.contacts.push(peer);
        } else if let Some((index, _)) = members().find(|(_, node)| self.stale.contains(node)) {
            self.contacts[index] = peer;
        }
    }

    fn look_up(&mut self, key: u64, value: Option<i64>, request: Option<RequestId>, cx: &mut Cx<Self>) {
        let origin = (self.config.geometry.distance(cx.me, key), Candidate { node: cx.me, hops: 0, state: State::New });
        self.next_lookup += 1;
        self.advance(self.next_lookup, Lookup { key, value, request, shortlist: [origin].into() }, cx);
    }

    /// Asks further nodes, or finishes the lookup.
    fn advance(&mut self, id: u64, mut lookup: Lookup, cx: &mut Cx<Self>) {
        let usable = lookup.shortlist.values_mut().filter(|candidate| candidate.state != State::Failed);
        let mut closest: Vec<&mut Candidate> = usable.take(self.config.geometry.width()).collect();
        if closest.iter().all(|candidate| candidate.state == State::Replied) {
            let Some(value) = lookup.value else {
                return lookup.request.into_iter().for_each(|request| cx.ok(request, Value::Nil));
            };
            if let (Some(owner), Some(_)) = (closest.first(), lookup.request) {
                cx.measure(self.config.geometry.predict(Measurement::new("hops", owner.hops.into())));
            }
            let replicas = closest.iter().take(self.config.replicas);
            let stores = replicas.map(|replica| (replica.node, Message::Store(lookup.key, value))).collect();
            return cx.call_all(stores, Continuation::Store(lookup.request));
        }
        let in_flight = closest.iter().filter(|candidate| candidate.state == State::InFlight).count();
        let new = closest.iter_mut().filter(|candidate| candidate.state == State::New);
        for candidate in new.take(G::PARALLELISM.saturating_sub(in_flight)) {
            candidate.state = State::InFlight;
            cx.call(candidate.node, Message::Find(lookup.key), Continuation::Lookup(id));
        }
        self.lookups.insert(id, lookup);
    }
}

impl<G: Geometry> System for Dht<G> {
    type Config = Config<G>;
    type Message = Message;
    type Record = ();
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = G::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config<G> {
        Config {
            geometry: G::new(options, seed),
            nodes: options.integer("nodes") as u16,
            replicas: options.integer("replicas") as usize,
            republish_every: options.duration("republish_every"),
        }
    }

    fn new(config: Arc<Config<G>>, me: NodeId) -> Self {
        let contacts = config.geometry.contacts(me);
        Dht {
            config,
            contacts,
            stale: SortedSet::new(),
            values: SortedMap::new(),
            lookups: SortedMap::new(),
            next_lookup: 0,
        }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let (now, interval) = (cx.now.monotonic, self.config.republish_every);
        let mut due = Vec::new();
        for (key, (value, at)) in self.values.iter_mut().filter(|(_, (_, at))| *at <= now) {
            *at = now + interval;
            due.push((*key, *value));
        }
        for (key, value) in due {
            self.look_up(key, Some(value), None, cx);
        }
        Some(interval / TICKS_PER_INTERVAL)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let value = match request.op.name() {
            "store" => Some(request.op.value.as_int()?),
            "fetch" => None,
            _ => return None,
        };
        self.look_up(request.key()?, value, Some(id), cx);
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        self.record_contact(from.node, cx.me);
        match message {
            Message::Find(key) => {
                // Twice the width leaves the caller enough nodes if some have failed.
                let mut closest = self.contacts.clone();
                closest.sort_by_cached_key(|node| self.config.geometry.distance(*node, key));
                closest.truncate(2 * self.config.geometry.width());
                cx.reply(from, Message::Found { value: self.values.get(&key).map(|(value, _)| *value), closest });
            }
            Message::Store(key, value) => {
                // A store postpones this node's own republishing, so usually only one replica does the work.
                let interval = self.config.republish_every;
                let due = cx.now.monotonic + cx.random().between(interval / 2, interval);
                self.values.insert(key, (value, due));
                cx.reply(from, Message::Stored);
            }
            Message::Found { .. } | Message::Stored => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        match reply {
            Some(_) => self.record_contact(peer, cx.me),
            None => _ = self.stale.insert(peer),
        }
        let Continuation::Lookup(id) = then else { return };
        let Some(mut lookup) = self.lookups.remove(&id) else { return };
        let geometry = &self.config.geometry;
        let Some(candidate) = lookup.shortlist.get_mut(&geometry.distance(peer, lookup.key)) else { return };
        match (reply, lookup.value, lookup.request) {
            (Some(Message::Found { value: Some(value), .. }), None, Some(request)) => return cx.ok(request, value),
            (Some(Message::Found { closest, .. }), ..) => {
                candidate.state = State::Replied;
                let hops = candidate.hops + 1;
                for node in closest.into_iter().filter(|node| node.0 < self.config.nodes) {
                    let candidate = Candidate { node, hops, state: State::New };
                    lookup.shortlist.entry(geometry.distance(node, lookup.key)).or_insert(candidate);
                }
            }
            _ => candidate.state = State::Failed,
        }
        self.advance(id, lookup, cx);
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        if let Continuation::Store(Some(request)) = then {
            cx.finish_write(request, replies.iter().flatten().count() == self.config.replicas);
        }
    }
}

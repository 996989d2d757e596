//! Chord (I. Stoica et al., "Chord: A Scalable Peer-to-Peer Lookup Protocol for Internet Applications", 2003), with
//! iterative lookups (section IV-D), stabilization (IV-E.1) and successor lists (IV-E.3).
//!
//! The ring starts in its stable state. A restarted node has forgotten its tables, and joins with a lookup.

mod target;

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, System};
use serde::{Deserialize, Serialize};
use smol_str::ToSmolStr;

use self::target::Config;

/// The size of an identifier.
const BITS: usize = 32;
/// The number of nodes that a lookup is referred to. All but the first are fallbacks.
const REFERRALS: usize = 3;
/// The number of stabilizations per refreshed finger.
const TICKS_PER_FINGER: u64 = 10;

/// A Chord node.
pub struct Chord {
    config: Arc<Config>,
    me: NodeId,
    /// The predecessor, and the time of its latest message.
    predecessor: Option<(NodeId, Duration)>,
    /// Empty until the node has joined. Afterwards the last entry is kept even if it has failed.
    successors: Vec<NodeId>,
    /// Entry i is the owner of this node's identifier plus 2^i.
    fingers: [Option<NodeId>; BITS],
    next_finger: usize,
    ticks: u64,
    is_stabilizing: bool,
    has_run_before: bool,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Find(u32),
    Owner(NodeId),
    /// Nodes that precede the key, best first.
    Closer(Vec<NodeId>),
    /// Notifies a successor, and asks for its neighbours.
    Stabilize,
    Neighbours {
        predecessor: NodeId,
        successors: Vec<NodeId>,
    },
}

/// Marks that the node has been part of the ring.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Founded;

pub enum Continuation {
    Lookup(Lookup),
    Stabilize,
}

pub struct Lookup {
    key: u32,
    purpose: Purpose,
    /// The nodes to ask. The last is the next.
    candidates: Vec<NodeId>,
    queried: Vec<NodeId>,
}

enum Purpose {
    Client(RequestId),
    Finger(usize),
    Join,
}

impl Chord {
    /// The clockwise distance from this node.
    fn distance(&self, position: u32) -> u32 {
        position.wrapping_sub(self.config.id(self.me))
    }

    fn distance_to(&self, node: NodeId) -> u32 {
        self.distance(self.config.id(node))
    }

    fn finger_start(&self, finger: usize) -> u32 {
        self.config.id(self.me).wrapping_add(1 << finger)
    }

    fn claims_following_keys(&self) -> bool {
        self.config.is_mixed && self.me.0 % 2 == 1
    }

    fn use_initial_tables(&mut self, now: Duration) {
        let (me, nodes) = (self.me.0, self.config.nodes());
        self.predecessor = Some((NodeId((me + nodes - 1) % nodes), now));
        self.successors = (1..=self.config.successors as u16).map(|step| NodeId((me + step) % nodes)).collect();
        self.fingers = std::array::from_fn(|finger| Some(self.config.initial_owner(self.finger_start(finger))));
    }

    /// One step of a lookup: the owner if this node precedes the key directly, or else the closest preceding fingers.
    fn find(&self, key: u32) -> Message {
        let Some(successor) = self.successors.first().copied() else { return Message::Closer(Vec::new()) };
        if self.claims_following_keys() && self.distance(key) < self.distance_to(successor) || self.distance(key) == 0 {
            return Message::Owner(self.me);
        }
        if self.distance(key) <= self.distance_to(successor) {
            return Message::Owner(successor);
        }
        let mut closer = Vec::new();
        for node in self.fingers.iter().rev().flatten().chain(&self.successors) {
            if (1..self.distance(key)).contains(&self.distance_to(*node)) && !closer.contains(node) {
                closer.push(*node);
            }
        }
        closer.truncate(REFERRALS);
        Message::Closer(closer)
    }

    fn look_up(&mut self, key: u32, purpose: Purpose, candidates: Vec<NodeId>, cx: &mut Cx<Self>) {
        self.query_next(Lookup { key, purpose, candidates, queried: Vec::new() }, cx);
    }

    fn query_next(&mut self, mut lookup: Lookup, cx: &mut Cx<Self>) {
        lookup.candidates.retain(|node| !lookup.queried.contains(node));
        match lookup.candidates.pop().filter(|_| lookup.queried.len() < self.config.nodes().into()) {
            Some(node) => {
                lookup.queried.push(node);
                cx.call(node, Message::Find(lookup.key), Continuation::Lookup(lookup));
            }
            None => self.finish(lookup, None, cx),
        }
    }

    fn finish(&mut self, lookup: Lookup, owner: Option<NodeId>, cx: &mut Cx<Self>) {
        let owner = owner.filter(|owner| owner.0 < self.config.nodes());
        match (lookup.purpose, owner) {
            (Purpose::Client(request), Some(owner)) => {
                // The first node asked is this one.
                let hops = Measurement::new("hops", (lookup.queried.len() - 1) as f64);
                cx.measure(hops.expected(f64::from(self.config.nodes()).log2() / 2.0));
                cx.ok(request, owner.to_smolstr());
            }
            (Purpose::Client(request), None) => cx.fail(request, "unavailable"),
            (Purpose::Finger(finger), owner) => self.fingers[finger] = owner,
            (Purpose::Join, Some(owner)) if owner != self.me => self.successors = vec![owner],
            (Purpose::Join, _) => self.use_initial_tables(cx.now.monotonic),
        }
    }

    fn stabilize(&mut self, cx: &mut Cx<Self>) {
        if let (false, Some(successor)) = (self.is_stabilizing, self.successors.first()) {
            self.is_stabilizing = true;
            cx.call(*successor, Message::Stabilize, Continuation::Stabilize);
        }
    }

    /// Adopts the successor's list, and its predecessor if that lies between the two nodes.
    fn adopt(&mut self, successor: NodeId, predecessor: NodeId, further: Vec<NodeId>) {
        let is_between = (1..self.distance_to(successor)).contains(&self.distance_to(predecessor));
        let list = is_between.then_some(predecessor).into_iter().chain([successor]).chain(further);
        self.successors = list.take_while(|node| *node != self.me).take(self.config.successors).collect();
    }

    fn forget(&mut self, failed: NodeId) {
        self.fingers.iter_mut().filter(|finger| **finger == Some(failed)).for_each(|finger| *finger = None);
        if self.successors.iter().any(|node| *node != failed) {
            self.successors.retain(|node| *node != failed);
        }
    }

    /// Refreshes the next finger, skipping those that lie before the successor.
    fn fix_finger(&mut self, cx: &mut Cx<Self>) {
        let Some(successor) = self.successors.first().copied() else { return };
        let covered = self.distance_to(successor).checked_ilog2().map_or(0, |bit| bit as usize + 1);
        self.fingers[..covered].fill(Some(successor));
        self.next_finger =
            if (covered + 1..BITS).contains(&self.next_finger) { self.next_finger - 1 } else { BITS - 1 };
        self.look_up(self.finger_start(self.next_finger), Purpose::Finger(self.next_finger), vec![self.me], cx);
    }

    /// The node's identifier, and the first and the last key that it considers its own.
    fn claim(&self) -> Option<Value> {
        let id = self.config.id(self.me);
        let (first, last) = match self.claims_following_keys() {
            true => (id, self.config.id(*self.successors.first()?).wrapping_sub(1)),
            false => (self.config.id(self.predecessor?.0).wrapping_add(1), id),
        };
        let [first, id, last] = [first, id, last].map(|position| Value::Int(position.into()));
        Some(Value::record([("first", first), ("id", id), ("last", last)]))
    }
}

impl System for Chord {
    type Config = Config;
    type Message = Message;
    type Record = Founded;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        Chord {
            config,
            me,
            predecessor: None,
            successors: Vec::new(),
            fingers: [None; BITS],
            next_finger: 0,
            ticks: me.0.into(),
            is_stabilizing: false,
            has_run_before: false,
        }
    }

    fn apply(&mut self, _: Founded) {
        self.has_run_before = true;
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        if self.has_run_before {
            let contact = NodeId(cx.random().below(self.config.nodes().into()) as u16);
            self.look_up(self.finger_start(0), Purpose::Join, vec![contact], cx);
        } else {
            self.persist(Founded, cx);
            self.use_initial_tables(cx.now.monotonic);
        }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        self.stabilize(cx);
        self.ticks += 1;
        if self.ticks.is_multiple_of(TICKS_PER_FINGER) {
            self.fix_finger(cx);
        }
        Some(self.config.stabilize_every)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match request.op.name() {
            "lookup" => self.look_up(request.key()?.try_into().ok()?, Purpose::Client(id), vec![self.me], cx),
            "claim" => cx.ok(id, self.claim().unwrap_or_default()),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Find(key) => cx.reply(from, self.find(key)),
            Message::Stabilize => {
                let now = cx.now.monotonic;
                let closer = self.predecessor.filter(|(known, heard)| {
                    self.distance_to(*known) > self.distance_to(from.node)
                        && now < *heard + self.config.predecessor_timeout
                });
                let (predecessor, _) = *self.predecessor.insert(closer.unwrap_or((from.node, now)));
                if self.is_ready() {
                    cx.reply(from, Message::Neighbours { predecessor, successors: self.successors.clone() });
                }
            }
            Message::Owner(_) | Message::Closer(_) | Message::Neighbours { .. } => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        if reply.is_none() {
            self.forget(peer);
        }
        match (then, reply) {
            (Continuation::Lookup(lookup), Some(Message::Owner(owner))) => self.finish(lookup, Some(owner), cx),
            (Continuation::Lookup(mut lookup), reply) => {
                if let Some(Message::Closer(nodes)) = reply {
                    lookup.candidates.extend(nodes.into_iter().rev());
                }
                self.query_next(lookup, cx);
            }
            (Continuation::Stabilize, reply) => {
                self.is_stabilizing = false;
                if let Some(Message::Neighbours { predecessor, successors }) = reply {
                    self.adopt(peer, predecessor, successors);
                }
                if self.successors.first() != Some(&peer) {
                    self.stabilize(cx);
                }
            }
        }
    }

    fn is_ready(&self) -> bool {
        !self.successors.is_empty()
    }
}

//! Chord (I. Stoica et al., "Chord: A Scalable Peer-to-Peer Lookup Protocol for Internet Applications", 2003), with
//! iterative lookups, stabilization, successor lists and voluntary departures.
//!
//! The ring starts in its stable state. An added or restarted node joins with a lookup. A key's replicas are on its
//! owner and the nodes that follow it.

mod target;

use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, Observation, RequestId};
use duress_textbook_common::{Caller, Measurement, Request, Shared};
use serde::{Deserialize, Serialize};
use smol_str::ToSmolStr;

use self::target::Ring;
use crate::naming::dht::{self, Config, Continuation, Cx, Found, Overlay, Referral, contacts, look_up};

/// The size of an identifier. It takes the low bits of a position.
const BITS: usize = 32;
/// The number of nodes that a lookup is referred to. All but the first are fallbacks.
const REFERRALS: usize = 3;
/// The number of stabilizations per refreshed finger.
const TICKS_PER_FINGER: u64 = 10;

/// The tables of a Chord node.
#[derive(Clone, Debug, Hash)]
pub struct Chord {
    config: Shared<Config<Ring>>,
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
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Notifies a successor, and asks for its neighbours.
    Stabilize,
    Neighbours {
        predecessor: NodeId,
        successors: Vec<NodeId>,
    },
    /// The sender leaves, and introduces its neighbours to each other.
    Depart {
        predecessor: NodeId,
        successors: Vec<NodeId>,
    },
}

#[derive(Clone, Hash)]
pub enum Task {
    Client(RequestId),
    Finger(usize),
    Join,
    Stabilize(NodeId),
}

impl Chord {
    fn id(&self, node: NodeId) -> u32 {
        self.config.overlay.id(node)
    }

    /// The number of identifiers between this node and `id`, clockwise. This node itself is the farthest.
    fn gap(&self, id: u32) -> u32 {
        id.wrapping_sub(self.id(self.me)).wrapping_sub(1)
    }

    fn finger_start(&self, finger: usize) -> u32 {
        self.id(self.me).wrapping_add(1 << finger)
    }

    fn claims_following_keys(&self) -> bool {
        self.config.overlay.is_mixed && self.me.0 % 2 == 1
    }

    /// Sets the successor list to the start of `nodes`. A node that is alone is its own successor.
    fn follow(&mut self, nodes: impl Iterator<Item = NodeId>) {
        self.successors = nodes.take_while(|node| *node != self.me).take(self.config.overlay.successors).collect();
        self.successors.extend(self.successors.is_empty().then_some(self.me));
    }

    fn stabilize(&mut self, cx: &mut Cx<Self>) {
        if let (false, Some(&successor)) = (self.is_stabilizing, self.successors.first()) {
            self.is_stabilizing = true;
            cx.call(
                successor,
                dht::Message::Overlay(Message::Stabilize),
                Continuation::Overlay(Task::Stabilize(successor)),
            );
        }
    }

    /// Refreshes the next finger, skipping those that lie before the successor.
    fn fix_finger(&mut self, cx: &mut Cx<Self>) {
        let Some(successor) = self.successors.first().copied() else { return };
        let covered = self.gap(self.id(successor)).saturating_add(1).ilog2() as usize + 1;
        self.fingers[..covered].fill(Some(successor));
        self.next_finger =
            if (covered + 1..BITS).contains(&self.next_finger) { self.next_finger - 1 } else { BITS - 1 };
        let task = Continuation::Overlay(Task::Finger(self.next_finger));
        look_up(self.finger_start(self.next_finger).into(), &[self.me], task, cx);
    }

    /// Records the identifier in the history, because a node that leaves makes no final claim.
    fn announce(&self, cx: &mut Cx<Self>) {
        cx.observe(Observation::Fact { what: "ring-id".into(), value: Value::Int(self.id(self.me).into()) });
    }

    /// The node's identifier, and the first and the last key that it considers its own.
    fn claim(&self) -> Option<Value> {
        let id = self.id(self.me);
        let (first, last) = match self.claims_following_keys() {
            true => (id, self.id(*self.successors.first()?).wrapping_sub(1)),
            false => (self.id(self.predecessor?.0).wrapping_add(1), id),
        };
        let [first, id, last] = [first, id, last].map(|position| Value::Int(position.into()));
        Some(Value::record([("first", first), ("id", id), ("last", last)]))
    }
}

impl Overlay for Chord {
    type Config = Ring;
    type Message = Message;
    type Task = Task;

    const TARGET: &'static dyn Target = &target::TARGET;
    const PARALLELISM: usize = 1;

    fn configure(options: &Opts, seed: Seed) -> Ring {
        Ring::new(options, seed)
    }

    fn new(config: Shared<Config<Ring>>, me: NodeId) -> Self {
        let (predecessor, successors, fingers, next_finger, is_stabilizing) = Default::default();
        Chord { config, me, predecessor, successors, fingers, next_finger, ticks: me.0.into(), is_stabilizing }
    }

    fn found(&mut self, cx: &mut Cx<Self>) {
        self.announce(cx);
        let founders = self.config.founders;
        let me = self.me.0.min(founders - 1);
        self.predecessor = Some((NodeId((me + founders - 1) % founders), cx.now.monotonic));
        self.follow((1..=founders).map(|step| NodeId((me + step) % founders)));
        self.fingers =
            std::array::from_fn(|finger| Some(self.config.overlay.owner(self.finger_start(finger), founders)));
    }

    fn join(&mut self, cx: &mut Cx<Self>) {
        self.announce(cx);
        look_up(self.finger_start(0).into(), &contacts(&self.config, cx), Continuation::Overlay(Task::Join), cx);
    }

    fn has_joined(&self) -> bool {
        !self.successors.is_empty()
    }

    fn leave(&mut self, cx: &mut Cx<Self>) {
        let (Some((predecessor, _)), Some(&successor)) = (self.predecessor, self.successors.first()) else { return };
        let depart = Message::Depart { predecessor, successors: std::mem::take(&mut self.successors) };
        cx.send_all([predecessor, successor], &dht::Message::Overlay(depart));
    }

    fn neighbours(&self) -> Vec<NodeId> {
        self.successors.iter().copied().take(1).collect()
    }

    fn is_replica(&self, neighbour: NodeId, position: u64) -> bool {
        self.gap(position as u32) <= self.gap(self.id(neighbour))
    }

    /// A lookup goes on until it reaches the key's predecessor.
    fn width(&self) -> usize {
        usize::MAX
    }

    /// The owners if this node precedes the key directly, or else the closest preceding fingers.
    fn refer(&self, position: u64) -> Referral {
        let key = position as u32;
        let mut referral = Referral::default();
        let Some(successor) = self.successors.first().map(|successor| self.gap(self.id(*successor))) else {
            return referral;
        };
        let is_own = key == self.id(self.me) || self.claims_following_keys() && self.gap(key) < successor;
        if is_own || self.gap(key) <= successor {
            let others = self.successors.iter().copied().filter(|node| *node != self.me);
            let owners = is_own.then_some(self.me).into_iter().chain(others).chain((!is_own).then_some(self.me));
            referral.owners = owners.take(self.config.replicas + 1).collect();
            return referral;
        }
        // The successors rank behind all fingers, so they are used only if those fail.
        let fingers = self.fingers.iter().rev().flatten().map(|node| (key.wrapping_sub(self.id(*node)), *node));
        for (distance, node) in fingers.chain(self.successors.iter().map(|node| (self.gap(key) - 1, *node))) {
            let is_new = referral.closest.iter().all(|(_, other)| *other != node);
            if is_new && referral.closest.len() < REFERRALS && self.gap(self.id(node)) < self.gap(key) {
                referral.closest.push((distance.into(), node));
            }
        }
        referral
    }

    fn predict(&self, hops: Measurement) -> Measurement {
        hops.expected(f64::from(self.config.founders).log2() / 2.0)
    }

    fn observe(&mut self, peer: NodeId, is_live: bool) {
        if is_live {
            return;
        }
        self.fingers.iter_mut().for_each(|finger| _ = finger.take_if(|node| *node == peer));
        if self.successors.iter().any(|node| *node != peer) {
            self.successors.retain(|node| *node != peer);
        }
    }

    fn located(&mut self, task: Task, Found { mut nodes, hops, .. }: Found, cx: &mut Cx<Self>) {
        match (task, nodes.first()) {
            (Task::Client(request), Some(owner)) => {
                cx.measure(self.predict(Measurement::new("hops", hops.into())));
                cx.ok(request, owner.to_smolstr());
            }
            (Task::Client(request), None) => cx.fail(request, "unavailable"),
            (Task::Finger(finger), owner) => self.fingers[finger] = owner.copied(),
            _ => {
                nodes.retain(|node| *node != self.me);
                // If the ring does not answer, all its nodes may have restarted.
                if nodes.is_empty() {
                    self.found(cx)
                } else {
                    self.follow(nodes.into_iter())
                }
                self.stabilize(cx);
            }
        }
    }

    /// Adopts the successor's list, and its predecessor if that lies between the two nodes.
    fn resume(&mut self, task: Task, reply: Option<Message>, cx: &mut Cx<Self>) {
        let Task::Stabilize(successor) = task else { return };
        self.is_stabilizing = false;
        if let Some(Message::Neighbours { predecessor, successors }) =
            reply.filter(|_| self.successors.contains(&successor))
        {
            let is_between = self.gap(self.id(predecessor)) < self.gap(self.id(successor));
            self.follow(is_between.then_some(predecessor).into_iter().chain([successor]).chain(successors));
        }
        if self.successors.first() != Some(&successor) {
            self.stabilize(cx);
        }
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let now = cx.now.monotonic;
        match message {
            Message::Stabilize => {
                let timeout = self.config.overlay.stabilize_every + self.config.rpc_timeout;
                let closer = self.predecessor.filter(|(known, heard)| {
                    let is_closer = from.node == self.me
                        || *known != self.me && self.gap(self.id(*known)) > self.gap(self.id(from.node));
                    is_closer && (now < *heard + timeout || cx.has_bug("predecessor-never-expires"))
                });
                let (predecessor, _) = *self.predecessor.insert(closer.unwrap_or((from.node, now)));
                if self.has_joined() {
                    cx.reply(
                        from,
                        dht::Message::Overlay(Message::Neighbours { predecessor, successors: self.successors.clone() }),
                    );
                }
            }
            Message::Depart { predecessor, successors } => {
                if self.predecessor.is_some_and(|(known, _)| known == from.node) {
                    self.predecessor = Some((predecessor, now));
                }
                if self.successors.first() == Some(&from.node) {
                    self.follow(successors.into_iter());
                }
                self.observe(from.node, false);
            }
            Message::Neighbours { .. } => {}
        }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        self.stabilize(cx);
        self.ticks += 1;
        if self.ticks.is_multiple_of(TICKS_PER_FINGER) {
            self.fix_finger(cx);
        }
        Some(self.config.overlay.stabilize_every)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match request.op.name() {
            "lookup" => {
                let key = request.key().filter(|key| key >> BITS == 0)?;
                look_up(key, &[self.me], Continuation::Overlay(Task::Client(id)), cx);
            }
            "claim" => cx.ok(id, self.claim().unwrap_or_default()),
            _ => return None,
        }
        Some(())
    }
}

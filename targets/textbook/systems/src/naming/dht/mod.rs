//! A distributed hash table that stores each key in the memory of the responsible nodes, for any [`Overlay`].
//!
//! Holders republish their keys, which replaces the replicas lost to crashes. A joining node pulls its keys from its
//! neighbours, and a leaving node republishes its own without itself. A fetch reports that a key is missing only if every
//! responsible node says so.

mod options;
mod overlay;
mod search;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{MembershipChange, NodeId, RequestId};
use duress_textbook_common::{Caller, Measurement, Request, Shared, System, holdings};

pub(crate) use self::options::{Config, HAND_OVER, REPLICAS, REPUBLISH, facts, tolerance};
use self::overlay::{Cause, Founded};
pub(crate) use self::overlay::{Continuation, Cx, Message, Overlay, contacts, look_up};
use self::search::Shortlist;
pub(crate) use self::search::{Found, Referral};

/// How often per republishing interval a node looks for keys that are due.
const CHECKS_PER_INTERVAL: u32 = 5;
/// The maximum number of keys in the reply to a pull. Republishing moves the rest.
const MAX_BATCH: usize = 4_096;

type Then<O> = Continuation<<O as Overlay>::Task>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Joining,
    Pulling,
    Member,
    Leaving,
    Left,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Entry {
    value: i64,
    /// The time of the next republishing or, for a surplus copy, of its removal.
    due: Duration,
    /// Whether the key has all its replicas on other nodes. The copy stays for the fetches that are under way.
    is_surplus: bool,
}

/// A node of a distributed hash table.
#[derive(Clone, Debug, Hash)]
pub struct Dht<O: Overlay> {
    config: Shared<Config<O::Config>>,
    overlay: O,
    phase: Phase,
    has_run_before: bool,
    entries: BTreeMap<u64, Entry>,
    is_republishing: bool,
    /// The latest node that has pulled keys, and the time until which stores may still overlook it.
    newcomer: Option<(NodeId, Duration)>,
}

impl<O: Overlay> Dht<O> {
    /// Stores a key, and returns whether it is new. This postpones the republishing, so usually one replica does it.
    fn insert(&mut self, key: u64, value: i64, cx: &mut Cx<O>) -> bool {
        let interval = self.config.republish_every;
        if !std::mem::replace(&mut self.is_republishing, true) {
            cx.set_alarm(interval / CHECKS_PER_INTERVAL, Continuation::Republish);
        }
        let due = cx.now.monotonic + cx.random().between(interval / 2, interval);
        self.entries.insert(key, Entry { value, due, is_surplus: false }).is_none()
    }

    fn put(&self, key: u64, value: i64, cause: Cause, cx: &mut Cx<O>) {
        look_up(self.config.position(key), &[cx.me], Continuation::Put { key, value, cause, is_enough: false }, cx);
    }

    fn republish(&mut self, cx: &mut Cx<O>) {
        let now = cx.now.monotonic;
        let due =
            now + if self.phase == Phase::Leaving { self.config.rpc_timeout } else { self.config.republish_every };
        self.entries.retain(|_, entry| !entry.is_surplus || now < entry.due);
        let mut puts = Vec::new();
        for (key, entry) in self.entries.iter_mut().filter(|(_, entry)| entry.due <= now) {
            entry.due = due;
            puts.push((*key, entry.value));
        }
        puts.into_iter().for_each(|(key, value)| self.put(key, value, Cause::Republish(Some(due)), cx));
    }

    /// Queries the next nodes of a lookup, or ends it.
    fn search(&mut self, position: u64, mut shortlist: Shortlist, then: Box<Then<O>>, cx: &mut Cx<O>) {
        match shortlist.next(O::PARALLELISM, self.overlay.width()) {
            next if next.is_empty() => {
                self.located(*then, shortlist.finish(self.overlay.width(), O::MAX_OWNER_DISTANCE), cx);
            }
            next => {
                let calls = next.into_iter().map(|node| (node, Message::Find(position))).collect();
                cx.call_all(calls, Continuation::Search(position, shortlist, then));
            }
        }
    }

    fn located(&mut self, then: Then<O>, mut found: Found, cx: &mut Cx<O>) {
        match then {
            Continuation::Put { key, value, mut cause, .. } => {
                let is_leaving = self.phase == Phase::Leaving;
                found.nodes.retain(|node| *node != cx.me || !is_leaving);
                found.nodes.truncate(self.config.replicas);
                let is_enough =
                    found.nodes.len() == self.config.replicas || found.is_complete && !found.nodes.is_empty();
                match &mut cause {
                    Cause::Client(_) => cx.measure(self.overlay.predict(Measurement::new("hops", found.hops.into()))),
                    Cause::Republish(due) => *due = due.filter(|_| !found.nodes.contains(&cx.me)),
                }
                found.nodes.extend(self.overlay.heir().filter(|_| is_leaving));
                let calls = found.nodes.into_iter().map(|node| (node, Message::Put(key, value))).collect();
                cx.call_all(calls, Continuation::Put { key, value, cause, is_enough });
            }
            Continuation::Get { key, request, .. } => {
                let calls = found.nodes.iter().map(|node| (*node, Message::Get(key))).collect();
                let is_complete = found.is_complete && !found.nodes.is_empty();
                cx.call_all(calls, Continuation::Get { key, request, is_complete });
            }
            Continuation::Overlay(task) => self.overlay.located(task, found, cx),
            _ => {}
        }
    }

    /// Hands the keys over, and replies once that is done. The caller retransmits until then.
    fn leave(&mut self, from: Caller, cx: &mut Cx<O>) {
        if self.phase == Phase::Member {
            self.phase = Phase::Leaving;
            self.entries.retain(|_, _| self.config.hands_over);
            self.entries.values_mut().filter(|entry| !entry.is_surplus).for_each(|entry| entry.due = Duration::ZERO);
        }
        if self.phase == Phase::Leaving && self.entries.values().all(|entry| entry.is_surplus) {
            self.phase = Phase::Left;
            self.overlay.leave(cx);
        }
        match self.phase {
            Phase::Leaving => self.republish(cx),
            Phase::Left => cx.reply(from, Message::Done),
            _ => {}
        }
    }
}

impl<O: Overlay> System for Dht<O> {
    type Config = Config<O::Config>;
    type Message = Message<O::Message>;
    type Record = Founded;
    type Continuation = Then<O>;

    const TARGET: &'static dyn Target = O::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Self::Config {
        Config::new(options, seed, O::configure(options, seed))
    }

    fn new(config: Arc<Self::Config>, me: NodeId) -> Self {
        let overlay = O::new(config.clone().into(), me);
        let config = config.into();
        let entries = BTreeMap::new();
        Dht {
            config,
            overlay,
            phase: Phase::Joining,
            has_run_before: false,
            entries,
            is_republishing: false,
            newcomer: None,
        }
    }

    fn apply(&mut self, _: Founded) {
        self.has_run_before = true;
    }

    fn start(&mut self, cx: &mut Cx<O>) {
        if self.has_run_before || cx.generation() > 0 {
            return self.overlay.join(cx);
        }
        self.persist(Founded, cx);
        self.overlay.found(cx);
        self.phase = Phase::Member;
    }

    fn tick(&mut self, cx: &mut Cx<O>) -> Option<Duration> {
        if self.phase == Phase::Left { None } else { self.overlay.tick(cx) }
    }

    fn advance(&mut self, cx: &mut Cx<O>) {
        match (self.phase, self.overlay.has_joined()) {
            (Phase::Member, false) => self.phase = Phase::Joining,
            (Phase::Joining, true) => {
                self.phase = Phase::Pulling;
                let neighbours = self.overlay.neighbours().into_iter().filter(|_| self.config.hands_over);
                cx.call_all(neighbours.map(|node| (node, Message::Pull)).collect(), Continuation::Pull);
            }
            _ => {}
        }
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<O>) -> Option<()> {
        match (request.op.name(), request.key(), MembershipChange::from_op(&request.op)) {
            ("store", Some(key), _) => self.put(key, request.op.value.as_int()?, Cause::Client(id), cx),
            ("fetch", Some(key), _) => {
                look_up(
                    self.config.position(key),
                    &[cx.me],
                    Continuation::Get { key, request: id, is_complete: false },
                    cx,
                );
            }
            ("holdings", ..) => {
                let keys = self.entries.iter().filter(|(_, entry)| !entry.is_surplus).map(|(key, _)| *key);
                cx.ok(id, holdings(keys, self.config.replicas));
            }
            // An added node joins by itself when it starts.
            (.., Some(MembershipChange { add: true, .. })) => cx.ok(id, Value::Nil),
            (.., Some(MembershipChange { node, generation, .. })) if node.0 < self.config.nodes => {
                cx.call_within(cx.request_timeout(), node, Message::Leave(generation), Continuation::Leave(id));
            }
            _ => return self.overlay.request(id, request, cx),
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Self::Message, cx: &mut Cx<O>) {
        self.overlay.observe(from.node, true);
        let reply = match message {
            Message::Find(position) => Message::Referral(self.overlay.refer(position)),
            Message::Put(..) if matches!(self.phase, Phase::Leaving | Phase::Left) => Message::Refused,
            Message::Put(key, value) => {
                let newcomer = self.newcomer.filter(|(_, until)| cx.now.monotonic < *until);
                if let (true, Some((node, _))) = (self.insert(key, value, cx), newcomer)
                    && self.overlay.is_replica(node, self.config.position(key))
                {
                    return cx.call(node, message, Continuation::Forward(from));
                }
                Message::Done
            }
            Message::Get(key) if !self.is_ready() && !self.entries.contains_key(&key) => Message::Refused,
            Message::Get(key) => Message::Value(self.entries.get(&key).map(|entry| entry.value)),
            Message::Pull => {
                self.newcomer = Some((from.node, cx.now.monotonic + cx.request_timeout()));
                let moved = self
                    .entries
                    .iter()
                    .filter(|(key, _)| self.overlay.is_replica(from.node, self.config.position(**key)));
                Message::Entries(moved.take(MAX_BATCH).map(|(key, entry)| (*key, entry.value)).collect())
            }
            Message::Leave(generation) if generation < cx.generation() => Message::Done,
            Message::Leave(_) => return self.leave(from, cx),
            Message::Overlay(message) if self.phase != Phase::Left => return self.overlay.receive(from, message, cx),
            _ => return,
        };
        cx.reply(from, reply);
    }

    fn replied(&mut self, then: Then<O>, peer: NodeId, reply: Option<Self::Message>, cx: &mut Cx<O>) {
        self.overlay.observe(peer, reply.is_some());
        match (then, reply) {
            (Continuation::Forward(caller), _) => cx.reply(caller, Message::Done),
            (Continuation::Leave(request), reply) => cx.finish_write(request, reply.is_some()),
            _ if self.phase == Phase::Left => {}
            (Continuation::Overlay(task), Some(Message::Overlay(reply))) => self.overlay.resume(task, Some(reply), cx),
            (Continuation::Overlay(task), _) => self.overlay.resume(task, None, cx),
            _ => {}
        }
    }

    fn gathered(&mut self, then: Then<O>, replies: Vec<Option<Self::Message>>, cx: &mut Cx<O>) {
        let are_done = replies.iter().all(|reply| matches!(reply, Some(Message::Done | Message::Value(None))));
        match then {
            Continuation::Search(position, mut shortlist, then) => {
                for (node, reply) in shortlist.in_flight().into_iter().zip(replies) {
                    self.overlay.observe(node, reply.is_some());
                    let referral = if let Some(Message::Referral(referral)) = reply { Some(referral) } else { None };
                    if let Some(found) = shortlist.record(node, referral, self.config.nodes) {
                        return self.located(*then, found, cx);
                    }
                }
                self.search(position, shortlist, then, cx);
            }
            Continuation::Put { cause: Cause::Client(request), is_enough, .. } => {
                cx.finish_write(request, are_done && is_enough)
            }
            // A store since the republishing began means that another node counts on this copy.
            Continuation::Put { key, cause: Cause::Republish(due), is_enough: true, .. } if are_done => {
                if let Some(entry) =
                    self.entries.get_mut(&key).filter(|entry| Some(entry.due) == due || self.phase == Phase::Leaving)
                {
                    (entry.is_surplus, entry.due) = (true, cx.now.monotonic + cx.request_timeout());
                }
            }
            Continuation::Get { request, is_complete, .. } => {
                match replies
                    .iter()
                    .find_map(|reply| if let Some(Message::Value(value)) = reply { *value } else { None })
                {
                    Some(value) => cx.ok(request, value),
                    None if are_done && is_complete => cx.ok(request, Value::Nil),
                    None => cx.time_out(request),
                }
            }
            Continuation::Pull => {
                let entries = replies
                    .into_iter()
                    .flat_map(|reply| if let Some(Message::Entries(all)) = reply { all } else { Vec::new() });
                let moved = entries.filter(|(key, value)| self.insert(*key, *value, cx)).count();
                cx.measure(Measurement::new("keys-moved-by-join", moved as f64));
                self.phase = Phase::Member;
            }
            _ => {}
        }
    }

    fn alarm(&mut self, then: Then<O>, cx: &mut Cx<O>) {
        match then {
            _ if self.phase == Phase::Left => {}
            Continuation::Overlay(task) => self.overlay.resume(task, None, cx),
            _ => {
                self.republish(cx);
                cx.set_alarm(self.config.republish_every / CHECKS_PER_INTERVAL, Continuation::Republish);
            }
        }
    }

    fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Member | Phase::Leaving)
    }
}

//! The machine: L. Lamport, R. Shostak and M. Pease, "The Byzantine Generals Problem" (1982).
//!
//! For each thing one node is the commander, who gives the order that a client proposed to all others; they pass it on, and
//! at a fixed time everybody does what it makes of what it has heard: the order, or nothing.
//!
//! - **Oral messages** (OM(m), section 3). Every order is passed on m times, so that one hears what a says that b says that
//!   the commander says; the majority counts, from the innermost on. n nodes stand f liars if n > 3f, with m = f.
//! - **Signed messages** (SM(m), section 4; D. Dolev and H. R. Strong, "Authenticated Algorithms for Byzantine Agreement",
//!   1983). Nobody can change what others signed. An order is passed on if it is new and has as many signatures as rounds
//!   have passed; who ends up with one order obeys it. n nodes stand any number f of liars, with f + 1 rounds. With f rounds
//!   the last liar in a chain can tell one and not the other.
//!
//! A **liar** tells every other node what it should, and the rest that there is no order. It serves no clients.
//!
//! All of it rests on **rounds**: what is late doesn't count. Nodes tell their ends by their wall clocks. A node that was
//! restarted takes no part in what began before; and a commander has on disk what he has given orders about. The
//! first round begins when he has: rounds are time for messages, and no disk is waited for in them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_target_api::{
    Effects, Input, Journal, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Refusal, Request, Response, Thing, in_turn};
use crate::waiting::Waiting;

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// How many there are.
    pub nodes: u16,
    /// How many of them lie: the last ones.
    pub traitors: u16,
    /// Whether messages are signed.
    pub signed: bool,
    /// How many rounds there are.
    pub rounds: u16,
    /// How long each is.
    pub round: Duration,
    /// How long a client waits for a decision before it is told to ask again.
    pub wait: Duration,
}

/// What nodes say to each other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// To the commander: a client proposes this.
    Ask {
        /// About what.
        thing: Thing,
        /// The proposal.
        value: i64,
    },
    /// An order, as it came here.
    Order {
        /// About what.
        thing: Thing,
        /// When it was given.
        given: Duration,
        /// What to do; nothing, if there is none.
        order: Option<i64>,
        /// Who gave it, and who passed it on, one after the other.
        path: Vec<NodeId>,
    },
}

/// The one timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// What a node has heard about a thing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Heard {
    given: Duration,
    /// By the ways on which it came.
    orders: BTreeMap<Vec<NodeId>, Option<i64>>,
    /// Which of them were passed on, of signed ones.
    passed: BTreeSet<i64>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Generals {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    /// When it was started, by its wall clock.
    started: Duration,
    /// What it gave orders about in earlier lives.
    forgotten: BTreeSet<Thing>,
    /// Orders that it gives as soon as its log is durable up to their places.
    intended: BTreeMap<Thing, (u64, i64)>,
    waiting: Waiting,
    /// Clients' proposals that the commander may not have heard of.
    asked: BTreeMap<Thing, i64>,
    heard: BTreeMap<Thing, Heard>,
    decided: BTreeMap<Thing, Option<i64>>,
}

impl Machine for Generals {
    type Config = Config;
    type Message = Message;
    type Record = Thing;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Generals {
            config: config.clone(),
            me,
            journal: Journal::default(),
            started: Duration::ZERO,
            forgotten: BTreeSet::new(),
            intended: BTreeMap::new(),
            waiting: Waiting::default(),
            asked: BTreeMap::new(),
            heard: BTreeMap::new(),
            decided: BTreeMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => {
                (self.started, self.forgotten) = (now.wall, recovered.into_iter().collect());
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.config.round / 4);
            }
            Input::Message { message: Message::Ask { thing, value }, .. } => self.intend(thing, value, effects),
            Input::Message { from, message: Message::Order { thing, given, order, path } } => {
                if path.last() == Some(&from) {
                    self.receive(thing, given, order, path, now, effects);
                }
            }
            Input::Timer(Tick) => {
                self.tick(now, effects);
                effects.set_timer(Tick, self.config.round / 4);
            }
            Input::Request { id, .. } if self.lies() => self.respond(id, Err(Refusal::Unavailable), effects),
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing, value } } => match self.decided.get(&thing) {
                Some(order) => self.respond(id, Ok(*order), effects),
                None => {
                    self.waiting.add(id, &thing, now.monotonic + self.config.wait);
                    self.ask(&thing, value, effects);
                    self.asked.entry(thing).or_insert(value);
                }
            },
            Input::Durable { through } => {
                self.journal.durable(through, effects);
                self.command(now, effects);
            }
            Input::Fenced { .. } => {}
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status::of(Role::Own(RoleName(if self.lies() { "traitor" } else { "loyal" })))
    }
}

impl Generals {
    fn lies(&self) -> bool {
        self.me.0 + self.config.traitors >= self.config.nodes
    }

    fn respond(&mut self, id: RequestId, result: Result<Option<i64>, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    /// Who gives the order about a thing.
    fn commander(&self, thing: &Thing) -> NodeId {
        in_turn(thing, 0, self.config.nodes)
    }

    fn ask(&mut self, thing: &Thing, value: i64, effects: &mut Effects<Self>) {
        let commander = self.commander(thing);
        if commander == self.me {
            return self.intend(thing.clone(), value, effects);
        }
        effects.send(commander, Message::Ask { thing: thing.clone(), value });
    }

    /// Writes down that an order is given, if it has not been.
    fn intend(&mut self, thing: Thing, value: i64, effects: &mut Effects<Self>) {
        let known = self.intended.contains_key(&thing)
            || self.heard.contains_key(&thing)
            || self.decided.contains_key(&thing)
            || self.forgotten.contains(&thing);
        if self.commander(&thing) == self.me && !known {
            self.journal.append(thing.clone(), effects);
            self.journal.sync(effects);
            self.intended.insert(thing, (self.journal.written(), value));
        }
    }

    /// Gives the orders that are on disk.
    fn command(&mut self, now: Reading, effects: &mut Effects<Self>) {
        let durable = self.journal.durable_position();
        let (ready, later) = std::mem::take(&mut self.intended).into_iter().partition(|(_, (at, _))| *at <= durable);
        self.intended = later;
        for (thing, (_, value)) in ready {
            let heard = Heard {
                given: now.wall,
                orders: BTreeMap::from([(vec![self.me], Some(value))]),
                passed: BTreeSet::new(),
            };
            self.heard.insert(thing.clone(), heard);
            self.pass(&thing, now.wall, Some(value), vec![self.me], effects);
        }
    }

    /// Tells everybody an order on whose way he is not. A liar tells half of them.
    fn pass(&self, thing: &Thing, given: Duration, order: Option<i64>, path: Vec<NodeId>, effects: &mut Effects<Self>) {
        for to in (0..self.config.nodes).map(NodeId).filter(|node| !path.contains(node)) {
            let order = order.filter(|_| !self.lies() || to.0 % 2 == 1);
            effects.send(to, Message::Order { thing: thing.clone(), given, order, path: path.clone() });
        }
    }

    fn receive(
        &mut self,
        thing: Thing,
        given: Duration,
        order: Option<i64>,
        mut path: Vec<NodeId>,
        now: Reading,
        effects: &mut Effects<Self>,
    ) {
        let Config { rounds, round, signed, .. } = self.config;
        let way: BTreeSet<NodeId> = path.iter().copied().collect();
        let proper =
            path.first() == Some(&self.commander(&thing)) && way.len() == path.len() && !way.contains(&self.me);
        let late = now.wall > given + round * path.len() as u32;
        if !proper
            || late
            || given + round / 4 < self.started
            || path.len() > rounds.into()
            || self.decided.contains_key(&thing)
        {
            return;
        }
        let new = || Heard { given, orders: BTreeMap::new(), passed: BTreeSet::new() };
        let heard = self.heard.entry(thing.clone()).or_insert_with(new);
        if heard.orders.contains_key(&path) {
            return;
        }
        heard.orders.insert(path.clone(), order);
        // Of signed orders two are enough: with those nobody obeys.
        let passes = match (signed, order) {
            (false, _) => true,
            (true, Some(order)) => heard.passed.len() < 2 && heard.passed.insert(order),
            (true, None) => false,
        };
        if passes && path.len() < rounds.into() {
            path.push(self.me);
            self.pass(&thing, given, order, path, effects);
        }
    }

    /// What the orders say that came on a way or were passed on from there.
    fn majority(&self, orders: &BTreeMap<Vec<NodeId>, Option<i64>>, path: &mut Vec<NodeId>) -> Option<i64> {
        let direct = orders.get(path).copied().flatten();
        if path.len() >= self.config.rounds.into() {
            return direct;
        }
        let mut votes: BTreeMap<Option<i64>, usize> = BTreeMap::from([(direct, 1)]);
        let others: Vec<NodeId> =
            (0..self.config.nodes).map(NodeId).filter(|node| *node != self.me && !path.contains(node)).collect();
        let all = others.len() + 1;
        for node in others {
            path.push(node);
            *votes.entry(self.majority(orders, path)).or_default() += 1;
            path.pop();
        }
        votes.into_iter().find(|(_, count)| count * 2 > all).and_then(|(order, _)| order)
    }

    fn tick(&mut self, now: Reading, effects: &mut Effects<Self>) {
        for id in self.waiting.over(now.monotonic) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let all = self.config.round * u32::from(self.config.rounds);
        let over = self.heard.iter().filter(|(_, heard)| now.wall > heard.given + all).map(|(thing, _)| thing.clone());
        for thing in over.collect::<Vec<_>>() {
            let Some(Heard { orders, .. }) = self.heard.remove(&thing) else { continue };
            let commander = self.commander(&thing);
            let order = match () {
                _ if commander == self.me => orders.values().flatten().next().copied(),
                _ if self.config.signed => {
                    let all: BTreeSet<i64> = orders.values().flatten().copied().collect();
                    all.first().copied().filter(|_| all.len() == 1)
                }
                _ => self.majority(&orders, &mut vec![commander]),
            };
            for id in self.waiting.of(&thing) {
                self.respond(id, Ok(order), effects);
            }
            self.asked.remove(&thing);
            self.decided.insert(thing, order);
        }
        // The commander may not have heard that an order is wanted.
        let silent = self.asked.iter().filter(|(thing, _)| !self.heard.contains_key(*thing));
        for (thing, value) in silent.map(|(thing, value)| (thing.clone(), *value)).collect::<Vec<_>>() {
            self.ask(&thing, value, effects);
        }
    }
}

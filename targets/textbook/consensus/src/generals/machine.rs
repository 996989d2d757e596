//! L. Lamport, R. Shostak and M. Pease, "The Byzantine Generals Problem" (1982).
//!
//! Each instance has a commander, which sends a client's proposal to all other nodes as an order. They relay it, and
//! after a fixed number of rounds each node decides on an order or on none.
//!
//! - **Oral messages** (OM(m), section 3). Every order is relayed m times, and nodes take a recursive majority over the
//!   relay paths. With m = f, n nodes tolerate f traitors if n > 3f.
//! - **Signed messages** (SM(m), section 4; D. Dolev and H. R. Strong, "Authenticated Algorithms for Byzantine
//!   Agreement", 1983). Signed orders cannot be altered. An order is relayed if it is new and has one signature per
//!   elapsed round. A node that ends with exactly one order obeys it. f + 1 rounds tolerate any number f of traitors.
//!   With only f rounds, the last traitor in a chain can relay to some nodes and not to others.
//!
//! A **traitor** sends the correct order to every second node, and no order to the rest. It serves no clients.
//!
//! Both algorithms assume synchronous **rounds**, timed by the wall clock, and ignore late messages. A restarted node
//! ignores instances that began before its restart. A commander logs each instance before issuing its order, and the
//! first round starts once that record is durable, so disk latency does not shorten a round.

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
    /// The number of nodes.
    pub nodes: u16,
    /// The number of traitors, which have the highest node ids.
    pub traitors: u16,
    /// Whether messages are signed.
    pub signed: bool,
    /// The number of rounds.
    pub rounds: u16,
    /// The duration of a round.
    pub round: Duration,
    /// The timeout after which a client gets `Undecided`.
    pub wait: Duration,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Forwards a client's proposal to the commander.
    Ask {
        /// The consensus instance.
        thing: Thing,
        /// The proposal.
        value: i64,
    },
    /// An original or relayed order.
    Order {
        /// The consensus instance.
        thing: Thing,
        /// The wall-clock time at which the commander issued the order.
        given: Duration,
        /// The ordered value, or `None` for no order.
        order: Option<i64>,
        /// The commander, followed by each relaying node.
        path: Vec<NodeId>,
    },
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// The orders received for an instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Heard {
    given: Duration,
    /// The orders by relay path.
    orders: BTreeMap<Vec<NodeId>, Option<i64>>,
    /// The signed orders already relayed.
    passed: BTreeSet<i64>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Generals {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    /// The node's start time on its wall clock.
    started: Duration,
    /// The instances that this node commanded in earlier incarnations.
    forgotten: BTreeSet<Thing>,
    /// Orders to issue once durable, as (journal position, value).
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

    /// The commander of an instance.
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

    /// Logs the intent to issue an order, if the instance is new.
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

    /// Issues the orders whose log records are durable.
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

    /// Sends an order to every node that is not on its path. A traitor sends `None` to half of them.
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
        // Two distinct signed orders make every node decide on none, so more need not be relayed.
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

    /// The recursive majority of the orders received through `path` and its extensions.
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
        // Retransmit proposals that the commander may have missed.
        let silent = self.asked.iter().filter(|(thing, _)| !self.heard.contains_key(*thing));
        for (thing, value) in silent.map(|(thing, value)| (thing.clone(), *value)).collect::<Vec<_>>() {
            self.ask(&thing, value, effects);
        }
    }
}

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

use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_target_api::{
    ClockReading, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{InstanceId, Refusal, Request, Response, rotating_leader};
use crate::waiting::DecisionWaiters;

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
    pub round: Duration,
    /// The timeout after which a client gets `Undecided`.
    pub wait: Duration,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Forwards a client's proposal to the commander.
    Ask {
        /// The consensus instance.
        thing: InstanceId,
        /// The proposal.
        value: i64,
    },
    /// An original or relayed order.
    Order {
        /// The consensus instance.
        thing: InstanceId,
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
struct ReceivedOrders {
    given: Duration,
    /// The orders by relay path.
    orders: SortedMap<Vec<NodeId>, Option<i64>>,
    /// The signed orders already relayed.
    relayed: SortedSet<i64>,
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
    previously_commanded: SortedSet<InstanceId>,
    /// Orders to issue once durable, as (journal position, value).
    pending_orders: SortedMap<InstanceId, (u64, i64)>,
    waiting: DecisionWaiters,
    /// Clients' proposals that the commander may not have heard of.
    proposals: SortedMap<InstanceId, i64>,
    received: SortedMap<InstanceId, ReceivedOrders>,
    decided: SortedMap<InstanceId, Option<i64>>,
}

impl Machine for Generals {
    type Config = Config;
    type Message = Message;
    type Record = InstanceId;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Generals {
            config: config.clone(),
            me,
            journal: Journal::default(),
            started: Duration::ZERO,
            previously_commanded: SortedSet::new(),
            pending_orders: SortedMap::new(),
            waiting: DecisionWaiters::default(),
            proposals: SortedMap::new(),
            received: SortedMap::new(),
            decided: SortedMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => {
                (self.started, self.previously_commanded) = (now.wall, recovered.into_iter().collect());
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.config.round / 4);
            }
            Input::Message { message: Message::Ask { thing: instance, value }, .. } => {
                self.log_order(instance, value, effects)
            }
            Input::Message { from, message: Message::Order { thing: instance, given, order, path } } => {
                if path.last() == Some(&from) {
                    self.receive(instance, given, order, path, now, effects);
                }
            }
            Input::Timer(Tick) => {
                self.tick(now, effects);
                effects.set_timer(Tick, self.config.round / 4);
            }
            Input::Request { id, .. } if self.is_traitor() => self.respond(id, Err(Refusal::Unavailable), effects),
            Input::Request { id, request: Request::Ping } => self.respond(id, Ok(None), effects),
            Input::Request { id, request: Request::Propose { thing: instance, value } } => {
                match self.decided.get(&instance) {
                    Some(order) => self.respond(id, Ok(*order), effects),
                    None => {
                        self.waiting.add(id, &instance, now.monotonic + self.config.wait);
                        self.forward_proposal(&instance, value, effects);
                        self.proposals.entry(instance).or_insert(value);
                    }
                }
            }
            Input::Durable { through } => {
                self.journal.durable(through, effects);
                self.issue_orders(now, effects);
            }
            Input::Fenced { .. } => {}
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status::from_role(Role::Own(RoleName(if self.is_traitor() { "traitor" } else { "loyal" })))
    }
}

impl Generals {
    fn is_traitor(&self) -> bool {
        self.me.0 + self.config.traitors >= self.config.nodes
    }

    fn respond(&mut self, id: RequestId, result: Result<Option<i64>, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    /// The commander of an instance.
    fn commander(&self, instance: &InstanceId) -> NodeId {
        rotating_leader(instance, 0, self.config.nodes)
    }

    fn forward_proposal(&mut self, instance: &InstanceId, value: i64, effects: &mut Effects<Self>) {
        let commander = self.commander(instance);
        if commander == self.me {
            return self.log_order(instance.clone(), value, effects);
        }
        effects.send(commander, Message::Ask { thing: instance.clone(), value });
    }

    /// Logs the intent to issue an order, if the instance is new.
    fn log_order(&mut self, instance: InstanceId, value: i64, effects: &mut Effects<Self>) {
        let known = self.pending_orders.contains_key(&instance)
            || self.received.contains_key(&instance)
            || self.decided.contains_key(&instance)
            || self.previously_commanded.contains(&instance);
        if self.commander(&instance) == self.me && !known {
            self.journal.append(instance.clone(), effects);
            self.journal.sync(effects);
            self.pending_orders.insert(instance, (self.journal.written(), value));
        }
    }

    /// Issues the orders whose log records are durable.
    fn issue_orders(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let durable = self.journal.durable_position();
        let (ready, later) =
            std::mem::take(&mut self.pending_orders).into_iter().partition(|(_, (at, _))| *at <= durable);
        self.pending_orders = later;
        for (instance, (_, value)) in ready {
            let received = ReceivedOrders {
                given: now.wall,
                orders: SortedMap::from([(vec![self.me], Some(value))]),
                relayed: SortedSet::new(),
            };
            self.received.insert(instance.clone(), received);
            self.relay(&instance, now.wall, Some(value), vec![self.me], effects);
        }
    }

    /// Sends an order to every node that is not on its path. A traitor sends `None` to half of them.
    fn relay(
        &self,
        instance: &InstanceId,
        given: Duration,
        order: Option<i64>,
        path: Vec<NodeId>,
        effects: &mut Effects<Self>,
    ) {
        for to in (0..self.config.nodes).map(NodeId).filter(|node| !path.contains(node)) {
            let order = order.filter(|_| !self.is_traitor() || to.0 % 2 == 1);
            effects.send(to, Message::Order { thing: instance.clone(), given, order, path: path.clone() });
        }
    }

    fn receive(
        &mut self,
        instance: InstanceId,
        given: Duration,
        order: Option<i64>,
        mut path: Vec<NodeId>,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let Config { rounds, round, signed, .. } = self.config;
        let path_nodes: SortedSet<NodeId> = path.iter().copied().collect();
        let valid_path = path.first() == Some(&self.commander(&instance))
            && path_nodes.len() == path.len()
            && !path_nodes.contains(&self.me);
        let late = now.wall > given + round * path.len() as u32;
        if !valid_path
            || late
            || given + round / 4 < self.started
            || path.len() > rounds.into()
            || self.decided.contains_key(&instance)
        {
            return;
        }
        let new = || ReceivedOrders { given, orders: SortedMap::new(), relayed: SortedSet::new() };
        let received = self.received.entry(instance.clone()).or_insert_with(new);
        if received.orders.contains_key(&path) {
            return;
        }
        received.orders.insert(path.clone(), order);
        // Two distinct signed orders make every node decide on none, so more need not be relayed.
        let should_relay = match (signed, order) {
            (false, _) => true,
            (true, Some(order)) => received.relayed.len() < 2 && received.relayed.insert(order),
            (true, None) => false,
        };
        if should_relay && path.len() < rounds.into() {
            path.push(self.me);
            self.relay(&instance, given, order, path, effects);
        }
    }

    /// The recursive majority of the orders received through `path` and its extensions.
    fn majority(&self, orders: &SortedMap<Vec<NodeId>, Option<i64>>, path: &mut Vec<NodeId>) -> Option<i64> {
        let direct = orders.get(path).copied().flatten();
        if path.len() >= self.config.rounds.into() {
            return direct;
        }
        let mut votes: SortedMap<Option<i64>, usize> = SortedMap::from([(direct, 1)]);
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

    fn tick(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        for id in self.waiting.take_expired(now.monotonic) {
            self.respond(id, Err(Refusal::Undecided), effects);
        }
        let all = self.config.round * u32::from(self.config.rounds);
        let finished = self
            .received
            .iter()
            .filter(|(_, received)| now.wall > received.given + all)
            .map(|(instance, _)| instance.clone());
        for instance in finished.collect::<Vec<_>>() {
            let Some(ReceivedOrders { orders, .. }) = self.received.remove(&instance) else { continue };
            let commander = self.commander(&instance);
            let order = match () {
                _ if commander == self.me => orders.values().flatten().next().copied(),
                _ if self.config.signed => {
                    let all: SortedSet<i64> = orders.values().flatten().copied().collect();
                    all.first().copied().filter(|_| all.len() == 1)
                }
                _ => self.majority(&orders, &mut vec![commander]),
            };
            for id in self.waiting.take_for(&instance) {
                self.respond(id, Ok(order), effects);
            }
            self.proposals.remove(&instance);
            self.decided.insert(instance, order);
        }
        // Retransmit proposals that the commander may have missed.
        let silent = self.proposals.iter().filter(|(instance, _)| !self.received.contains_key(*instance));
        for (instance, value) in silent.map(|(instance, value)| (instance.clone(), *value)).collect::<Vec<_>>() {
            self.forward_proposal(&instance, value, effects);
        }
    }
}

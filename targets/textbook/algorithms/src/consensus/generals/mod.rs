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

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role};
use serde::{Deserialize, Serialize};

use crate::consensus::api::{Decisions, InstanceId, proposal, rotating_leader};

const START_UP: Duration = Duration::from_millis(250);

pub struct Config {
    nodes: u16,
    /// The number of traitors, which are the last nodes.
    traitors: u16,
    is_signed: bool,
    rounds: usize,
    round: Duration,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Forwards a client's proposal to the commander.
    Propose(InstanceId, i64),
    Order(Order),
}

/// An original or relayed order.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Order {
    instance: InstanceId,
    /// The ordered value, or `None` for no order.
    value: Option<i64>,
    /// The commander, followed by each relaying node.
    path: Vec<NodeId>,
    /// The wall-clock time at which the commander issued the order.
    issued: Duration,
}

/// The orders received for an instance.
#[derive(Clone, Debug, Default, Hash)]
struct Received {
    issued: Duration,
    by_path: BTreeMap<Vec<NodeId>, Option<i64>>,
    /// The signed orders already relayed.
    relayed: BTreeSet<i64>,
}

/// A general.
#[derive(Clone, Debug, Hash)]
pub struct Generals {
    config: Shared<Config>,
    me: NodeId,
    /// The node's start time on its wall clock.
    started: Duration,
    /// The instances in which this node has been the commander.
    commanded: BTreeSet<InstanceId>,
    /// Clients' proposals that the commander may not have heard of.
    proposals: BTreeMap<InstanceId, i64>,
    received: BTreeMap<InstanceId, Received>,
    decisions: Decisions,
}

impl Generals {
    fn commander(&self, instance: &InstanceId) -> NodeId {
        rotating_leader(instance, 0, self.config.nodes)
    }

    /// The other nodes that an order has not passed.
    fn lieutenants(&self, path: &[NodeId]) -> Vec<NodeId> {
        (0..self.config.nodes).map(NodeId).filter(|node| *node != self.me && !path.contains(node)).collect()
    }

    /// Sends an order on. A traitor sends `None` to half of the nodes.
    fn relay(&self, mut order: Order, cx: &mut Cx<Self>) {
        order.path.push(self.me);
        for to in self.lieutenants(&order.path) {
            let value = order.value.filter(|_| self.is_ready() || to.0 % 2 == 1);
            cx.send(to, Message::Order(Order { value, ..order.clone() }));
        }
    }

    fn receive_order(&mut self, order: Order, cx: &mut Cx<Self>) {
        let Config { rounds, round, is_signed, .. } = &*self.config;
        let Order { instance, path, issued, .. } = &order;
        let distinct: BTreeSet<NodeId> = path.iter().copied().chain([self.me]).collect();
        let is_valid = path.first() == Some(&self.commander(instance)) && distinct.len() > path.len();
        let is_timely = cx.now.wall <= *issued + *round * path.len() as u32 && *issued + *round / 4 >= self.started;
        if !is_valid || !is_timely || path.len() > *rounds || self.decisions.contains(instance) {
            return;
        }
        let received =
            self.received.entry(instance.clone()).or_insert(Received { issued: *issued, ..Received::default() });
        if received.by_path.contains_key(path) {
            return;
        }
        received.by_path.insert(path.clone(), order.value);
        // Two distinct signed orders make every node decide on none, so more need not be relayed.
        let is_news =
            !is_signed || order.value.is_some_and(|value| received.relayed.len() < 2 && received.relayed.insert(value));
        if is_news && path.len() < *rounds {
            self.relay(order, cx);
        }
    }

    /// The recursive majority of the orders received through `path` and its extensions.
    fn majority(&self, orders: &BTreeMap<Vec<NodeId>, Option<i64>>, path: &[NodeId]) -> Option<i64> {
        let mut values = vec![orders.get(path).copied().flatten()];
        if path.len() < self.config.rounds {
            values.extend(
                self.lieutenants(path).into_iter().map(|node| self.majority(orders, &[path, &[node]].concat())),
            );
        }
        *values.iter().find(|value| values.iter().filter(|other| other == value).count() * 2 > values.len())?
    }
}

impl System for Generals {
    type Config = Config;
    type Message = Message;
    type Record = InstanceId;
    /// An order to issue once its record is durable.
    type Continuation = (InstanceId, i64);

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let [nodes, traitors, rounds] = ["nodes", "traitors", "rounds"].map(|name| options.integer(name) as u16);
        Config {
            nodes,
            traitors,
            is_signed: options.flag("signed"),
            rounds: rounds.into(),
            round: options.duration("round"),
        }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let (started, commanded, proposals, received, decisions) = Default::default();
        Generals { config: config.into(), me, started, commanded, proposals, received, decisions }
    }

    fn apply(&mut self, instance: InstanceId) {
        self.commanded.insert(instance);
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.started = cx.now.wall;
    }

    /// Decides the instances whose last round has ended.
    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let length = self.config.round * self.config.rounds as u32;
        let ended = self.received.iter().filter(|(_, received)| cx.now.wall > received.issued + length);
        for instance in ended.map(|(instance, _)| instance.clone()).collect::<Vec<_>>() {
            let orders = self.received.remove(&instance)?.by_path;
            let commander = self.commander(&instance);
            let values: BTreeSet<i64> = orders.values().flatten().copied().collect();
            let decision = match self.config.is_signed || commander == self.me {
                true => values.first().copied().filter(|_| values.len() == 1),
                false => self.majority(&orders, &[commander]),
            };
            self.proposals.remove(&instance);
            self.decisions.decide(&instance, decision, cx);
        }
        for (instance, value) in self.proposals.iter().filter(|(instance, _)| !self.received.contains_key(*instance)) {
            cx.send(self.commander(instance), Message::Propose(instance.clone(), *value));
        }
        Some(self.config.round / 4)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let (instance, value) = proposal(request)?;
        if self.decisions.wait(id, &instance, cx) {
            cx.send(self.commander(&instance), Message::Propose(instance.clone(), value));
            self.proposals.entry(instance).or_insert(value);
        }
        Some(())
    }

    /// Messages are timely only once all nodes have started and connected.
    fn probe(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        if cx.now.wall < self.started + START_UP { cx.retry(id, "starting") } else { cx.ok(id, Value::Nil) }
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.decisions.expire(id, cx);
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Propose(instance, value)
                if self.commander(&instance) == self.me && !self.commanded.contains(&instance) =>
            {
                self.persist(instance.clone(), cx);
                cx.after_sync((instance, value));
            }
            Message::Order(order) if order.path.last() == Some(&from.node) => self.receive_order(order, cx),
            Message::Propose(..) | Message::Order(_) => {}
        }
    }

    fn alarm(&mut self, (instance, value): (InstanceId, i64), cx: &mut Cx<Self>) {
        let issued = cx.now.wall;
        let by_path = [(vec![self.me], Some(value))].into();
        self.received.insert(instance.clone(), Received { issued, by_path, relayed: BTreeSet::new() });
        self.relay(Order { instance, value: Some(value), path: Vec::new(), issued }, cx);
    }

    /// Only loyal nodes serve clients.
    fn is_ready(&self) -> bool {
        self.me.0 + self.config.traitors < self.config.nodes
    }

    fn status(&self) -> Status {
        own_role(if self.is_ready() { "loyal" } else { "traitor" })
    }
}

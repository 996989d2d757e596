//! A cluster of any textbook system, in which the test controls time and the delivery of each message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::{Op, Value};
use duress_core::plugin::{self, Opts};
use duress_target_api::client::Disposition;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Machine, NodeId, Observation, Protocol, Reply, RequestId, RequestOrigin,
    Status,
};
use duress_textbook_common::{Envelope, Node, Request, Settings, System, Timer};

const MAX_DELIVERIES: usize = 1_000_000;

pub(crate) const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// `options` has the form `nodes=3 durable=false timeout=50ms`.
fn parse<S: System>(options: &str) -> Opts {
    let value = |text: &str| match (text.parse(), text.trim_end_matches("ms").parse()) {
        (Ok(flag), _) => plugin::Value::Flag(flag),
        (_, Ok(number)) if text.ends_with("ms") => plugin::Value::Duration(ms(number)),
        (_, Ok(number)) => plugin::Value::Integer(number),
        _ => plugin::Value::Name(plugin::intern(text)),
    };
    let pairs = options.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    Opts::with(S::TARGET.options(), &pairs.map(|(name, text)| (name, value(text))).collect::<Vec<_>>())
}

pub(crate) struct InFlight<S: System> {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) message: Envelope<S::Message>,
    /// The number of messages sent up to this one.
    pub(crate) number: usize,
    due: Duration,
}

pub(crate) struct Response {
    pub(crate) at: Duration,
    pub(crate) node: usize,
    pub(crate) id: u64,
    pub(crate) reply: Reply,
}

pub(crate) struct Cluster<S: System> {
    settings: Settings<S>,
    pub(crate) nodes: Vec<Node<S>>,
    pub(crate) logs: Vec<Vec<S::Record>>,
    timers: BTreeMap<(usize, Timer), Duration>,
    pub(crate) now: Duration,
    /// The nodes whose inputs are lost.
    pub(crate) dead: BTreeSet<usize>,
    /// The nodes whose inputs wait.
    pub(crate) paused: BTreeSet<usize>,
    /// Whether syncs complete at once.
    pub(crate) syncs: bool,
    /// The delay of each message, in milliseconds.
    pub(crate) delays: Box<dyn Iterator<Item = u64>>,
    pub(crate) in_flight: Vec<InFlight<S>>,
    pub(crate) sent: Vec<S::Message>,
    pub(crate) responses: Vec<Response>,
    pub(crate) observations: Vec<(usize, Observation)>,
    requests: u64,
}

impl<S: System> Cluster<S> {
    pub(crate) fn new(options: &str) -> Self {
        Self::seeded(options, 1)
    }

    /// Starts the nodes and delivers their first messages, which do not count as sent.
    pub(crate) fn seeded(options: &str, seed: u64) -> Self {
        let options = parse::<S>(options);
        let count = S::TARGET.facts(&options).unwrap().nodes();
        let settings = Node::<S>::config(&options, seed);
        let mut cluster = Cluster {
            nodes: (0..count).map(|node| Node::new(&settings, NodeId(node))).collect(),
            logs: vec![Vec::new(); count.into()],
            settings,
            timers: BTreeMap::new(),
            now: Duration::ZERO,
            dead: BTreeSet::new(),
            paused: BTreeSet::new(),
            syncs: true,
            delays: Box::new(std::iter::repeat(0)),
            in_flight: Vec::new(),
            sent: Vec::new(),
            responses: Vec::new(),
            observations: Vec::new(),
            requests: 0,
        };
        (0..count.into()).for_each(|node| cluster.step(node, Input::Started { recovered: Vec::new() }));
        cluster.settle();
        cluster.sent.clear();
        cluster
    }

    pub(crate) fn clock(&self) -> ClockReading {
        ClockReading { wall: self.now, monotonic: self.now }
    }

    pub(crate) fn status(&self, node: usize) -> Status {
        self.nodes[node].status(self.clock())
    }

    pub(crate) fn step(&mut self, node: usize, input: Input<Node<S>>) {
        if self.dead.contains(&node) {
            return;
        }
        let now = self.clock();
        let mut effects = Effects::default();
        let mut syncs = false;
        self.nodes[node].step(input, now, &mut effects);
        for effect in effects.drain() {
            match effect {
                Effect::Send { to, message } => {
                    self.sent.push(message.message().clone());
                    let number = self.sent.len();
                    let due = self.now + ms(self.delays.next().unwrap());
                    self.in_flight.push(InFlight { from: node, to: to.0.into(), message, number, due });
                }
                Effect::SetTimer { timer, after } => _ = self.timers.insert((node, timer), self.now + after),
                Effect::Append { record } => self.logs[node].push(record),
                Effect::Rewrite { records } => (self.logs[node], syncs) = (records, true),
                Effect::Sync => syncs = true,
                Effect::Respond { id, response } => {
                    self.responses.push(Response { at: self.now, node, id: id.0, reply: response });
                }
                Effect::Observe(observation) => self.observations.push((node, observation)),
                _ => {}
            }
        }
        if syncs && self.syncs {
            self.step(node, Input::Durable { through: u64::MAX });
        }
    }

    /// Restarts a node from its log.
    pub(crate) fn restart(&mut self, node: usize) {
        self.dead.remove(&node);
        self.timers.retain(|(owner, _), _| *owner != node);
        self.nodes[node] = Node::new(&self.settings, NodeId(node as u16));
        self.step(node, Input::Started { recovered: self.logs[node].clone() });
        self.settle();
    }

    /// Hands a request to a node, and returns its ID.
    pub(crate) fn submit_as(&mut self, node: usize, origin: RequestOrigin, op: Op) -> u64 {
        self.requests += 1;
        self.step(node, Input::Request { id: RequestId(self.requests), request: Request { op, origin } });
        self.requests
    }

    /// Submits the next request of the node's own client.
    pub(crate) fn submit(&mut self, node: usize, op: Op) -> u64 {
        self.submit_as(node, RequestOrigin { client: node as u64, sequence: self.requests + 1 }, op)
    }

    pub(crate) fn reply(&self, id: u64) -> Option<&Reply> {
        self.responses.iter().find(|response| response.id == id).map(|response| &response.reply)
    }

    /// The result or the error of a request that has completed.
    pub(crate) fn result(&self, id: u64) -> Option<Result<Value, String>> {
        self.reply(id).map(|reply| match reply.disposition {
            Disposition::Ok => Ok(reply.result.clone()),
            _ => Err(reply.error.as_deref().unwrap_or_default().to_owned()),
        })
    }

    /// Submits a request, delivers all messages, and returns the result if there is one by then.
    pub(crate) fn call(&mut self, node: usize, op: Op) -> Option<Result<Value, String>> {
        let id = self.submit(node, op);
        self.settle();
        self.result(id)
    }

    /// Delivers a message. With `duplicate`, it also stays in flight.
    pub(crate) fn deliver(&mut self, index: usize, duplicate: bool) {
        let InFlight { from, to, ref message, .. } = self.in_flight[index];
        let input = Input::Message { from: NodeId(from as u16), message: message.clone() };
        if !duplicate {
            self.in_flight.remove(index);
        }
        self.step(to, input);
    }

    /// Delivers the messages that are due, in the order of their sending.
    pub(crate) fn settle(&mut self) {
        for _ in 0..MAX_DELIVERIES {
            let is_due = |message: &InFlight<S>| message.due <= self.now && !self.paused.contains(&message.to);
            let Some(index) = self.in_flight.iter().position(is_due) else { return };
            self.deliver(index, false);
        }
        panic!("the nodes keep sending");
    }

    /// Jumps ahead, and ticks only `nodes`.
    pub(crate) fn tick(&mut self, time: Duration, nodes: impl IntoIterator<Item = usize>) {
        self.now += time;
        nodes.into_iter().for_each(|node| self.step(node, Input::Timer(Timer::Tick)));
        self.settle();
    }

    /// Lets time pass in steps of a millisecond, with all timers and messages.
    pub(crate) fn run(&mut self, time: Duration) {
        for _ in 0..time.as_millis() {
            self.now += ms(1);
            self.settle();
            let is_running = |node| !self.paused.contains(node) && !self.dead.contains(node);
            let due = self.timers.iter().filter(|((node, _), at)| **at <= self.now && is_running(node));
            for (node, timer) in due.map(|(key, _)| *key).collect::<Vec<_>>() {
                self.timers.remove(&(node, timer));
                self.step(node, Input::Timer(timer));
            }
            self.settle();
        }
    }
}

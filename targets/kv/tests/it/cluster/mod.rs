//! A small deterministic simulator for testing machines: virtual time, a network that delays, loses,
//! duplicates and reorders, disks that lose what was not synced, skewed clocks, crashes, pauses,
//! partitions and clients. Everything that happens follows from [`Settings::seed`].
//!
//! Safety violations that any protocol could show (two leaders in a term, digests that differ at
//! the same index) are collected in [`Cluster::violations`], not asserted, because some settings
//! are unsafe on purpose and their tests look for a violation.

mod clients;
mod linearizable;
mod nemesis;
mod node;
mod violation;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::api::{Request, Response};
use duress_target_api::{Effect, Effects, Input, Machine, NodeId, Observation, RequestId};

pub(crate) use clients::{Call, Client, Replies, Workload, mixed_workload, reading_workload, retrying_policy};
pub(crate) use linearizable::{check_registers, stale_read};
pub(crate) use nemesis::RandomFaults;
pub(crate) use node::Clock;
use node::Node;
pub(crate) use violation::{Kind, Violation};

/// A machine of the bundled service.
pub(crate) trait Service: Machine<Timer: Ord, Request = Request, Response = Response> {}
impl<M: Machine<Timer: Ord, Request = Request, Response = Response>> Service for M {}

/// Checks an outgoing message and returns the violation, if any.
pub(crate) type MessageCheck<M> = fn(&Cluster<M>, NodeId, &<M as Machine>::Message) -> Option<String>;

/// Network and disk parameters.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub seed: u64,
    pub nodes: u16,
    /// The minimum and maximum message delay, for both peer and client messages.
    pub delay: (Duration, Duration),
    /// The share of messages between nodes that are lost.
    pub loss: f64,
    /// The share of messages between nodes that arrive twice.
    pub duplicate: f64,
    /// The minimum and maximum sync latency.
    pub sync: (Duration, Duration),
}

impl Settings {
    /// A quick network and disk without faults.
    pub(crate) fn reliable(seed: u64, nodes: u16) -> Self {
        let delay = (Duration::from_micros(100), Duration::from_millis(2));
        let sync = (Duration::from_micros(200), Duration::from_millis(4));
        Settings { seed, nodes, delay, loss: 0.0, duplicate: 0.0, sync }
    }

    /// A network that loses, repeats and reorders.
    pub(crate) fn lossy(seed: u64, nodes: u16) -> Self {
        let reliable = Settings::reliable(seed, nodes);
        Settings { delay: (reliable.delay.0, Duration::from_millis(20)), loss: 0.05, duplicate: 0.05, ..reliable }
    }
}

enum Event<M: Service> {
    /// An input for one incarnation of a node.
    Node { node: NodeId, incarnation: u64, input: NodeInput<M> },
    /// A client's request arrives at a node.
    Request { node: NodeId, client: usize, attempt: u64, request: Request },
    /// An input for a client.
    Client { client: usize, attempt: u64, event: clients::ClientEvent },
    /// The next random fault.
    Fault(nemesis::Fault),
    /// The controller fences a node at another's request.
    Fence { requester: NodeId, incarnation: u64, node: NodeId },
}

enum NodeInput<M: Service> {
    Message { from: NodeId, message: M::Message },
    Timer { timer: M::Timer, generation: u64 },
    Synced { through: u64 },
    Fenced { node: NodeId },
}

/// A simulated cluster.
pub(crate) struct Cluster<M: Service> {
    pub settings: Settings,
    config: M::Config,
    pub now: Duration,
    nodes: Vec<Node<M>>,
    queue: BTreeMap<(Duration, u64), Event<M>>,
    /// Counts every decision and event, so that each decision has its own key.
    steps: u64,
    /// Blocked directed links.
    cuts: BTreeSet<(NodeId, NodeId)>,
    clients: Vec<Client>,
    /// The result of each client's latest call.
    pub replies: Replies,
    waiting: BTreeMap<RequestId, (usize, u64, NodeId)>,
    /// Every call, in the order of invocation.
    pub history: Vec<Call>,
    /// Protocol-independent safety violations.
    pub violations: Vec<Violation>,
    /// All observations, with their time and node.
    pub observations: Vec<(Duration, NodeId, Observation)>,
    leaders: BTreeMap<u64, (NodeId, u64)>,
    digests: BTreeMap<u64, u64>,
    /// A check applied to every peer message when it is sent.
    pub message_check: Option<MessageCheck<M>>,
    /// Messages sent between nodes, for measuring a protocol's cost.
    pub messages: u64,
}

impl<M: Service> Cluster<M> {
    /// Creates a cluster without starting its nodes.
    pub(crate) fn new(config: M::Config, settings: Settings) -> Self {
        let nodes = (0..settings.nodes).map(|_| Node::default()).collect();
        Cluster {
            settings,
            config,
            now: Duration::ZERO,
            nodes,
            queue: BTreeMap::new(),
            steps: 0,
            cuts: BTreeSet::new(),
            clients: Vec::new(),
            replies: Replies::default(),
            waiting: BTreeMap::new(),
            history: Vec::new(),
            violations: Vec::new(),
            observations: Vec::new(),
            leaders: BTreeMap::new(),
            digests: BTreeMap::new(),
            message_check: None,
            messages: 0,
        }
    }

    /// Creates a cluster and starts every node at time zero.
    pub(crate) fn started(config: M::Config, settings: Settings) -> Self {
        let mut cluster = Self::new(config, settings);
        for node in cluster.node_ids() {
            cluster.start(node);
        }
        cluster
    }

    pub(crate) fn node_ids(&self) -> Vec<NodeId> {
        (0..self.settings.nodes).map(NodeId).collect()
    }

    /// The machine of a node that is up.
    pub(crate) fn machine(&self, node: NodeId) -> Option<&M> {
        self.nodes[usize::from(node.0)].machine.as_ref()
    }

    /// The status of a running node.
    pub(crate) fn status(&self, node: NodeId) -> Option<duress_target_api::Status> {
        Some(self.machine(node)?.status(self.nodes[usize::from(node.0)].clock.read(self.now)))
    }

    /// The self-reported leader with the highest term.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let leading = self.node_ids().into_iter().filter_map(|node| {
            let status = self.status(node)?;
            status.role.leads().then_some((status.term, node))
        });
        leading.max().map(|(_, node)| node)
    }

    /// Sets a node's clocks; takes effect at its next input. Before the node starts, normally.
    pub(crate) fn set_clock(&mut self, node: NodeId, clock: Clock) {
        self.nodes[usize::from(node.0)].clock = clock;
    }

    /// Changes how fast a node's clocks run from now on.
    pub(crate) fn set_rate(&mut self, node: NodeId, rate: f64) {
        let now = self.now;
        let clock = &mut self.nodes[usize::from(node.0)].clock;
        let reading = clock.read(now);
        let passed = now.mul_f64(rate);
        *clock = Clock { wall: reading.wall - passed, monotonic: reading.monotonic - passed, rate };
    }

    /// The records on a node's disk, unsynced ones not included.
    pub(crate) fn disk(&self, node: NodeId) -> &[M::Record] {
        self.nodes[usize::from(node.0)].disk.durable()
    }

    /// Replaces the records on the disk of a node that is down.
    pub(crate) fn set_disk(&mut self, node: NodeId, records: Vec<M::Record>) {
        self.nodes[usize::from(node.0)].disk.replace(records);
    }

    /// Starts a stopped node from its disk contents.
    pub(crate) fn start(&mut self, node: NodeId) {
        let state = &mut self.nodes[usize::from(node.0)];
        if state.machine.is_some() {
            return;
        }
        state.incarnation += 1;
        state.machine = Some(M::new(&self.config, node));
        state.timers.clear();
        state.backlog.clear();
        state.paused = false;
        let recovered = state.disk.start();
        self.step(node, Input::Started { recovered });
    }

    /// Kills a node. A random prefix of its unsynced writes survives.
    pub(crate) fn crash(&mut self, node: NodeId) {
        let keep = self.decide(&[1]).unit();
        let state = &mut self.nodes[usize::from(node.0)];
        if state.machine.take().is_some() {
            state.disk.crash(keep);
        }
    }

    /// Queues a node's inputs until [`resume`](Self::resume).
    pub(crate) fn pause(&mut self, node: NodeId) {
        self.nodes[usize::from(node.0)].paused = true;
    }

    pub(crate) fn resume(&mut self, node: NodeId) {
        let state = &mut self.nodes[usize::from(node.0)];
        state.paused = false;
        for event in std::mem::take(&mut state.backlog) {
            self.handle(event);
        }
    }

    /// Cuts the directed link.
    pub(crate) fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cuts.insert((from, to));
    }

    /// Cuts both directions between every node of `group` and every other node.
    pub(crate) fn partition(&mut self, group: &[NodeId]) {
        for a in self.node_ids() {
            for b in self.node_ids() {
                if group.contains(&a) != group.contains(&b) {
                    self.cuts.insert((a, b));
                }
            }
        }
    }

    /// Restores every link.
    pub(crate) fn heal_links(&mut self) {
        self.cuts.clear();
    }

    /// Restores every link, and resumes and starts every node.
    pub(crate) fn heal(&mut self) {
        self.heal_links();
        for node in self.node_ids() {
            self.resume(node);
            self.start(node);
        }
    }

    /// Runs until simulated time `until`.
    pub(crate) fn run_until(&mut self, until: Duration) {
        self.run_until_condition(until, |_| false);
    }

    /// Runs for this much longer.
    pub(crate) fn run_for(&mut self, time: Duration) {
        self.run_until(self.now + time);
    }

    /// Runs until `condition` holds or time reaches `until`. Returns whether the condition holds.
    pub(crate) fn run_until_condition(&mut self, until: Duration, mut condition: impl FnMut(&Self) -> bool) -> bool {
        loop {
            if condition(self) {
                return true;
            }
            match self.queue.first_key_value() {
                Some(((at, _), _)) if *at <= until => {}
                _ => {
                    self.now = self.now.max(until);
                    return condition(self);
                }
            }
            if let Some(((at, _), event)) = self.queue.pop_first() {
                self.now = self.now.max(at);
                self.handle(event);
            }
        }
    }

    fn handle(&mut self, event: Event<M>) {
        let to = match &event {
            Event::Node { node, .. } | Event::Request { node, .. } => Some(*node),
            _ => None,
        };
        if let Some(node) = to {
            let state = &mut self.nodes[usize::from(node.0)];
            if state.paused && state.machine.is_some() {
                state.backlog.push(event);
                return;
            }
        }
        match event {
            Event::Node { node, incarnation, input } => self.node_input(node, incarnation, input),
            Event::Request { node, client, attempt, request } => self.request_arrives(node, client, attempt, request),
            Event::Client { client, attempt, event } => self.client_event(client, attempt, event),
            Event::Fault(fault) => self.fault(fault),
            Event::Fence { requester, incarnation, node } => {
                self.crash(node);
                self.schedule_input(requester, incarnation, Duration::from_millis(1), NodeInput::Fenced { node });
            }
        }
    }

    fn node_input(&mut self, node: NodeId, incarnation: u64, input: NodeInput<M>) {
        let state = &mut self.nodes[usize::from(node.0)];
        if state.machine.is_none() {
            return;
        }
        // Messages reach any incarnation. Other inputs reach only the incarnation that requested them.
        let same_incarnation = state.incarnation == incarnation;
        match input {
            NodeInput::Message { from, message } => self.step(node, Input::Message { from, message }),
            NodeInput::Timer { timer, generation } => {
                if same_incarnation && state.timers.get(&timer) == Some(&generation) {
                    state.timers.remove(&timer);
                    self.step(node, Input::Timer(timer));
                }
            }
            NodeInput::Synced { through } if same_incarnation => {
                state.disk.synced(through);
                self.step(node, Input::Durable { through });
            }
            NodeInput::Fenced { node: fenced_node } if same_incarnation => {
                self.step(node, Input::Fenced { node: fenced_node })
            }
            NodeInput::Synced { .. } | NodeInput::Fenced { .. } => {}
        }
    }

    fn step(&mut self, node: NodeId, input: Input<M>) {
        let state = &mut self.nodes[usize::from(node.0)];
        let Some(machine) = state.machine.as_mut() else { return };
        let mut effects = Effects::default();
        let reading = state.clock.read(self.now);
        machine.step(input, reading, &mut effects);
        let status = machine.status(reading);
        let incarnation = state.incarnation;
        self.check_status(node, incarnation, status);
        for effect in effects.drain() {
            self.effect(node, incarnation, effect);
        }
    }

    fn check_status(&mut self, node: NodeId, incarnation: u64, status: duress_target_api::Status) {
        if status.role.leads() {
            let first = *self.leaders.entry(status.term).or_insert((node, incarnation));
            if first != (node, incarnation) {
                let description = format!("{} and {node} both lead in term {}", first.0, status.term);
                self.violations.push(Violation::new(Kind::TwoLeaders, description));
            }
        }
        if status.commit_index > 0 {
            self.check_digest(node, status.commit_index, status.digest);
        }
    }

    fn check_digest(&mut self, node: NodeId, index: u64, digest: u64) {
        if *self.digests.entry(index).or_insert(digest) != digest {
            let description = format!("{node}'s digest at index {index} differs from another node's");
            self.violations.push(Violation::new(Kind::Divergence, description));
        }
    }

    fn effect(&mut self, node: NodeId, incarnation: u64, effect: Effect<M>) {
        match effect {
            Effect::Send { to, message } => self.send(node, to, message),
            Effect::SetTimer { timer, after } => {
                let generation = self.next_step();
                let state = &mut self.nodes[usize::from(node.0)];
                state.timers.insert(timer, generation);
                let after = state.clock.true_time(after);
                self.schedule_input(node, incarnation, after, NodeInput::Timer { timer, generation });
            }
            Effect::CancelTimer { timer } => {
                self.nodes[usize::from(node.0)].timers.remove(&timer);
            }
            Effect::Append { record } => self.nodes[usize::from(node.0)].disk.append(record),
            Effect::Rewrite { records } => self.nodes[usize::from(node.0)].disk.rewrite(records),
            Effect::Sync => {
                let latency = self.decide(&[2]).between(self.settings.sync.0, self.settings.sync.1);
                let now = self.now;
                let state = &mut self.nodes[usize::from(node.0)];
                let (through, at) = state.disk.sync(now + latency);
                self.schedule_input(node, incarnation, at.saturating_sub(now), NodeInput::Synced { through });
            }
            Effect::Respond { id, response } => self.respond(node, id, response),
            Effect::Observe(observation) => {
                if let Observation::Committed { index, digest } = observation {
                    self.check_digest(node, index, digest);
                }
                self.observations.push((self.now, node, observation));
            }
            Effect::Fence { node: fenced_node } => {
                let delay = self.decide(&[3]).between(Duration::from_millis(1), Duration::from_millis(20));
                self.schedule(delay, Event::Fence { requester: node, incarnation, node: fenced_node });
            }
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: M::Message) {
        assert_ne!(from, to, "{from} sends to itself: {message:?}");
        self.messages += 1;
        if let Some(problem) = self.message_check.and_then(|message_check| message_check(self, from, &message)) {
            let description = format!("{from} to {to}: {problem}");
            self.violations.push(Violation::new(Kind::IllegalMessage, description));
        }
        if self.cuts.contains(&(from, to)) || self.decide(&[4]).chance(self.settings.loss) {
            return;
        }
        if self.decide(&[5]).chance(self.settings.duplicate) {
            let duplicate_delay = self.decide(&[6]).between(self.settings.delay.0, self.settings.delay.1);
            let message = message.clone();
            self.schedule_input(to, 0, duplicate_delay, NodeInput::Message { from, message });
        }
        let delay = self.decide(&[7]).between(self.settings.delay.0, self.settings.delay.1);
        self.schedule_input(to, 0, delay, NodeInput::Message { from, message });
    }

    fn schedule_input(&mut self, node: NodeId, incarnation: u64, after: Duration, input: NodeInput<M>) {
        self.schedule(after, Event::Node { node, incarnation, input });
    }

    fn schedule(&mut self, after: Duration, event: Event<M>) {
        let step = self.next_step();
        self.queue.insert((self.now + after, step), event);
    }

    fn next_step(&mut self) -> u64 {
        self.steps += 1;
        self.steps
    }

    fn decide(&mut self, key: &[u64]) -> duress_core::seed::Decision {
        let step = self.next_step();
        let mut full_key = vec![step];
        full_key.extend_from_slice(key);
        Seed(self.settings.seed).decide(&full_key)
    }
}

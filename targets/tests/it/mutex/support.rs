//! A cluster of any mutex machine, in which the test controls each message delivery.

use std::time::Duration;

use duress_mutex::api::{Granted, Request, RequestKind, Response};
use duress_target_api::{ClockReading, Effect, Effects, Input, Machine, NodeId, RequestId, RequestOrigin};

pub(crate) struct Cluster<M: Machine> {
    nodes: Vec<M>,
    /// Messages as (sender, receiver, message, send sequence number).
    in_flight: Vec<(NodeId, NodeId, M::Message, usize)>,
    pub(crate) sent: usize,
    /// The current lock holders, as (node, token).
    pub(crate) holders: Vec<(usize, u64)>,
    /// The most recently released token.
    pub(crate) last_token: u64,
    requests: u64,
}

const NOW: ClockReading = ClockReading { wall: Duration::from_millis(5), monotonic: Duration::from_millis(5) };

impl<M: Machine<Request = Request, Response = Response>> Cluster<M> {
    /// Starts the nodes and delivers their startup messages.
    pub(crate) fn new(config: &M::Config, nodes: u16) -> Cluster<M> {
        let machines = (0..nodes).map(|node| M::new(config, NodeId(node))).collect();
        let mut cluster = Cluster {
            nodes: machines,
            in_flight: Vec::new(),
            sent: 0,
            holders: Vec::new(),
            last_token: 0,
            requests: 0,
        };
        for node in 0..nodes.into() {
            cluster.step(node, Input::Started { recovered: Vec::new() });
        }
        cluster.settle();
        cluster.sent = 0;
        cluster
    }

    fn step(&mut self, node: usize, input: Input<M>) {
        let mut effects = Effects::default();
        self.nodes[node].step(input, NOW, &mut effects);
        for effect in effects.drain().collect::<Vec<_>>() {
            match effect {
                Effect::Send { to, message } => {
                    self.sent += 1;
                    self.in_flight.push((NodeId(node as u16), to, message, self.sent));
                }
                Effect::Sync => self.step(node, Input::Durable { through: u64::MAX }),
                Effect::Respond { response: Response { result: Ok(Granted::Token(token)), .. }, .. } => {
                    self.holders.push((node, token));
                }
                _ => {}
            }
        }
    }

    /// Delivers one message selected by `choice`, preserving FIFO order per link.
    pub(crate) fn deliver(&mut self, choice: usize) {
        self.deliver_traced(choice);
    }

    /// Like `deliver`, but returns the sender, receiver and send sequence number.
    pub(crate) fn deliver_traced(&mut self, choice: usize) -> Option<(usize, usize, usize)> {
        let (from, to, ..) = self.in_flight.get(choice % self.in_flight.len().max(1))?;
        let first = self.in_flight.iter().position(|one| (one.0, one.1) == (*from, *to))?;
        let (from, to, _, sent) = self.in_flight[first];
        self.arrive(first, false);
        Some((from.0.into(), to.0.into(), sent))
    }

    /// Delivers any message, ignoring FIFO order. With `duplicate`, the message also stays in flight.
    pub(crate) fn deliver_unordered(&mut self, choice: usize, duplicate: bool) {
        if !self.in_flight.is_empty() {
            self.arrive(choice % self.in_flight.len(), duplicate);
        }
    }

    fn arrive(&mut self, index: usize, duplicate: bool) {
        let (from, to, message, _) =
            if duplicate { self.in_flight[index].clone() } else { self.in_flight.remove(index) };
        self.step(to.0.into(), Input::Message { from, message });
    }

    pub(crate) fn settle(&mut self) {
        while !self.in_flight.is_empty() {
            self.deliver(0);
        }
    }

    fn ask(&mut self, node: usize, ask: RequestKind) {
        self.requests += 1;
        let request = Request { who: RequestOrigin { client: node as u64, sequence: self.requests }, ask };
        self.step(node, Input::Request { id: RequestId(self.requests), request });
    }

    pub(crate) fn acquire(&mut self, node: usize) {
        self.ask(node, RequestKind::Acquire { lock: "l".into(), lease: Duration::from_secs(1) });
    }

    /// Releases the most recent grant.
    pub(crate) fn release(&mut self) {
        if let Some((node, token)) = self.holders.pop() {
            assert!(token > self.last_token, "{token} after {}", self.last_token);
            self.last_token = token;
            self.ask(node, RequestKind::Release { lock: "l".into(), token });
        }
    }
}

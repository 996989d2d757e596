//! A cluster of any mutex machine, in which the test controls each message delivery.

use std::time::Duration;

use duress_mutex::api::{Ask, Granted, Request, Response};
use duress_target_api::{Asker, Effect, Effects, Input, Machine, NodeId, Reading, RequestId};

pub(crate) struct Cluster<M: Machine> {
    nodes: Vec<M>,
    /// Messages as (sender, receiver, message, send sequence number).
    flying: Vec<(NodeId, NodeId, M::Message, usize)>,
    pub(crate) sent: usize,
    /// The current lock holders, as (node, token).
    pub(crate) inside: Vec<(usize, u64)>,
    /// The most recently released token.
    pub(crate) last: u64,
    asked: u64,
}

const NOW: Reading = Reading { wall: Duration::from_millis(5), monotonic: Duration::from_millis(5) };

impl<M: Machine<Request = Request, Response = Response>> Cluster<M> {
    /// Starts the nodes and delivers their startup messages.
    pub(crate) fn new(config: &M::Config, nodes: u16) -> Cluster<M> {
        let machines = (0..nodes).map(|node| M::new(config, NodeId(node))).collect();
        let mut cluster =
            Cluster { nodes: machines, flying: Vec::new(), sent: 0, inside: Vec::new(), last: 0, asked: 0 };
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
                    self.flying.push((NodeId(node as u16), to, message, self.sent));
                }
                Effect::Sync => self.step(node, Input::Durable { through: u64::MAX }),
                Effect::Respond { response: Response { result: Ok(Granted::Token(token)), .. }, .. } => {
                    self.inside.push((node, token));
                }
                _ => {}
            }
        }
    }

    /// Delivers one message selected by `choice`, preserving FIFO order per link.
    pub(crate) fn deliver(&mut self, which: usize) {
        self.delivered(which);
    }

    /// Like `deliver`, but returns the sender, receiver and send sequence number.
    pub(crate) fn delivered(&mut self, which: usize) -> Option<(usize, usize, usize)> {
        let (from, to, ..) = self.flying.get(which % self.flying.len().max(1))?;
        let first = self.flying.iter().position(|one| (one.0, one.1) == (*from, *to))?;
        let (from, to, _, sent) = self.flying[first];
        self.arrive(first, false);
        Some((from.0.into(), to.0.into(), sent))
    }

    /// Delivers any message, ignoring FIFO order. With `duplicate`, the message also stays in flight.
    pub(crate) fn scramble(&mut self, which: usize, twice: bool) {
        if !self.flying.is_empty() {
            self.arrive(which % self.flying.len(), twice);
        }
    }

    fn arrive(&mut self, place: usize, twice: bool) {
        let (from, to, message, _) = if twice { self.flying[place].clone() } else { self.flying.remove(place) };
        self.step(to.0.into(), Input::Message { from, message });
    }

    pub(crate) fn settle(&mut self) {
        while !self.flying.is_empty() {
            self.deliver(0);
        }
    }

    fn ask(&mut self, node: usize, ask: Ask) {
        self.asked += 1;
        let request = Request { who: Asker { client: node as u64, sequence: self.asked }, ask };
        self.step(node, Input::Request { id: RequestId(self.asked), request });
    }

    pub(crate) fn acquire(&mut self, node: usize) {
        self.ask(node, Ask::Acquire { lock: "l".into(), lease: Duration::from_secs(1) });
    }

    /// Releases the most recent grant.
    pub(crate) fn release(&mut self) {
        if let Some((node, token)) = self.inside.pop() {
            assert!(token > self.last, "{token} after {}", self.last);
            self.last = token;
            self.ask(node, Ask::Release { lock: "l".into(), token });
        }
    }
}

//! The broadcast state machine.
//!
//! A **stream** is the sequence of entries ordered by one node. With `order: total` only the sequencer has a stream;
//! with `order: fifo` every node has one. A node forwards each client request to the stream's owner, which logs and
//! broadcasts it. Nodes apply each stream in order, and respond to their own clients on delivery.
//!
//! A node that detects a gap requests retransmission. Only owners persist a stream, so a restarted node refetches all
//! other streams.

use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_core::seed::Seed;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, RequestOrigin, Role,
    RoleName, Status,
};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::{Request, Response};

/// The number of applied entries between digest reports.
const CHECKPOINT_INTERVAL: u64 = 32;

/// The maximum number of entries in a retransmission.
const MAX_BATCH_ENTRIES: usize = 256;

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// Whether a single sequencer orders all operations.
    pub total: bool,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The timeout after which a client gets an indeterminate response.
    pub wait: Duration,
}

/// A broadcast request, and the node that must respond to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The node that received the request.
    pub by: NodeId,
    pub request: Request,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks the sequencer to broadcast an entry.
    Order(Entry),
    /// Consecutive entries of the sender's stream.
    Stream {
        /// The zero-based index of the first entry.
        from: u64,
        entries: Vec<Entry>,
        /// The total length of the stream.
        length: u64,
    },
    /// Requests the receiver's stream starting at `from`.
    Missing {
        /// The index of the first missing entry.
        from: u64,
    },
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRequest {
    id: RequestId,
    entry: Entry,
    retry_at: Duration,
    deadline: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Broadcast {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    /// This node's own stream. `sequenced` indexes its requests.
    own_stream: Vec<Entry>,
    sequenced: SortedSet<RequestOrigin>,
    /// For each node's stream, the number of entries applied and the highest known length.
    progress: Vec<(u64, u64)>,
    waiting: Vec<PendingRequest>,
    lists: SortedMap<SmolStr, Vec<i64>>,
    applied: u64,
    digest: u64,
    last_poll: Duration,
}

impl Machine for Broadcast {
    type Config = Config;
    type Message = Message;
    type Record = Entry;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Broadcast {
            config: config.clone(),
            me,
            journal: Journal::default(),
            own_stream: Vec::new(),
            sequenced: SortedSet::new(),
            progress: vec![(0, 0); config.nodes.into()],
            waiting: Vec::new(),
            lists: SortedMap::new(),
            applied: 0,
            digest: 0,
            last_poll: Duration::ZERO,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                for entry in recovered {
                    self.sequenced.insert(entry.request.who);
                    self.own_stream.push(entry.clone());
                    self.apply(self.me, entry, effects);
                }
                self.poll_streams(at, effects);
                effects.observe(Observation::Status(self.status(now)));
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Message { from, message } => self.receive(from, message, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, request } if request.list.is_none() => self.respond(id, Some(Vec::new()), effects),
            Input::Request { id, request } => {
                let entry = Entry { by: self.me, request };
                let (retry_at, deadline) = (at + self.config.retry_after, at + self.config.wait);
                self.waiting.push(PendingRequest { id, entry: entry.clone(), retry_at, deadline });
                self.order(entry, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        let role = match (self.config.total, self.me == self.owner()) {
            (true, true) => "sequencer",
            (true, false) => "replica",
            (false, _) => "peer",
        };
        let Broadcast { applied: commit_index, digest, .. } = *self;
        Status { role: Role::Own(RoleName(role)), term: 0, leader: None, commit_index, digest }
    }
}

impl Broadcast {
    fn tick_interval(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        duress_textbook_common::peers(self.config.nodes, self.me)
    }

    /// The owner of the stream that carries this node's requests.
    fn owner(&self) -> NodeId {
        if self.config.total { NodeId(0) } else { self.me }
    }

    fn respond(&mut self, id: RequestId, list: Option<Vec<i64>>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, list };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    fn order(&mut self, entry: Entry, effects: &mut Effects<Self>) {
        let owner = self.owner();
        if owner != self.me {
            return effects.send(owner, Message::Order(entry));
        }
        // Ignore duplicate requests.
        if !self.sequenced.insert(entry.request.who) {
            return;
        }
        self.own_stream.push(entry.clone());
        self.journal.append(entry.clone(), effects);
        let length = self.own_stream.len() as u64;
        let from = length - 1;
        for to in self.peers() {
            let message = Message::Stream { from, entries: vec![entry.clone()], length };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
        self.apply(self.me, entry, effects);
    }

    /// Applies the next entry of `owner`'s stream.
    fn apply(&mut self, owner: NodeId, Entry { by, request }: Entry, effects: &mut Effects<Self>) {
        self.progress[usize::from(owner.0)].0 += 1;
        let Request { who: origin, list: Some(name), element } = request else { return };
        let list = self.lists.entry(name.clone()).or_default();
        let read = match element {
            Some(element) => {
                list.push(element);
                Vec::new()
            }
            None => list.clone(),
        };
        self.applied += 1;
        // Nodes that applied the same sequence have the same digest.
        self.digest = Seed(self.digest).derive(&name).decide(&[origin.client, origin.sequence]).bits();
        if self.applied.is_multiple_of(CHECKPOINT_INTERVAL) {
            effects.observe(Observation::Committed { index: self.applied, digest: self.digest });
        }
        if by == self.me
            && let Some(index) = self.waiting.iter().position(|waiting| waiting.entry.request.who == origin)
        {
            let id = self.waiting.remove(index).id;
            self.respond(id, Some(read), effects);
        }
    }

    fn receive(&mut self, from: NodeId, message: Message, effects: &mut Effects<Self>) {
        match message {
            Message::Order(entry) => self.order(entry, effects),
            Message::Stream { from: first, entries, length } => {
                let owner = usize::from(from.0);
                let (applied, known) = self.progress[owner];
                self.progress[owner].1 = known.max(length);
                if first > applied {
                    return effects.send(from, Message::Missing { from: applied });
                }
                for entry in entries.into_iter().skip((applied - first) as usize) {
                    self.apply(from, entry, effects);
                }
                let (applied, known) = self.progress[owner];
                if applied < known {
                    effects.send(from, Message::Missing { from: applied });
                }
            }
            Message::Missing { from: first } => {
                let rest = self.own_stream.get(first as usize..).unwrap_or_default();
                let entries: Vec<Entry> = rest.iter().take(MAX_BATCH_ENTRIES).cloned().collect();
                if !entries.is_empty() {
                    let message = Message::Stream { from: first, entries, length: self.own_stream.len() as u64 };
                    self.journal.when_durable(Effect::Send { to: from, message }, effects);
                }
            }
        }
    }

    /// Polls each stream's owner for new entries.
    fn poll_streams(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.last_poll = at;
        for to in self.peers().filter(|node| !self.config.total || *node == self.owner()) {
            effects.send(to, Message::Missing { from: self.progress[usize::from(to.0)].0 });
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let (expired, waiting) =
            std::mem::take(&mut self.waiting).into_iter().partition(|one: &PendingRequest| one.deadline <= at);
        self.waiting = waiting;
        let expired: Vec<PendingRequest> = expired;
        expired.into_iter().for_each(|waiting| self.respond(waiting.id, None, effects));
        let retry = self.config.retry_after;
        let late = self.waiting.iter_mut().filter(|waiting| waiting.retry_at <= at);
        let late = late.map(|waiting| {
            waiting.retry_at = at + retry;
            waiting.entry.clone()
        });
        for entry in late.collect::<Vec<_>>() {
            self.order(entry, effects);
        }
        if at >= self.last_poll + retry {
            self.poll_streams(at, effects);
        }
    }
}

//! Active replication: every operation is broadcast, and each node applies the operations that it receives.
//!
//! Replicas stay identical under total-order broadcast (F. B. Schneider, "Implementing Fault-Tolerant Services Using
//! the State Machine Approach", 1990). This crate uses the fixed sequencer of X. Défago, A. Schiper and P. Urbán's
//! survey (2004). With only FIFO order per sender, replicas apply operations in different orders and
//! diverge permanently.
//!
//! A **stream** is the sequence of entries ordered by one node. With `order: total` only the sequencer has a stream;
//! with `order: fifo` every node has one. A node forwards each client request to the stream's owner, which logs and
//! broadcasts it. Nodes apply each stream in order, and respond to their own clients on delivery. A node that detects a
//! gap requests retransmission. Only owners persist a stream, so a restarted node refetches all other streams.

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Function, Value};
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, Observation, RequestId, RequestOrigin, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, peers, tick_interval};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The number of applied entries between digest reports.
const CHECKPOINT_INTERVAL: u64 = 32;
/// The maximum number of entries in a retransmission.
const MAX_BATCH: usize = 256;

pub struct Config {
    nodes: u16,
    is_total: bool,
    retry_after: Duration,
}

/// An append to a list, or a read if there is no element.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    list: SmolStr,
    element: Option<i64>,
    origin: RequestOrigin,
    /// The node that responds to the client.
    node: NodeId,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks the owner of a stream to broadcast an entry.
    Order(Entry),
    /// Consecutive entries of the sender's stream, the index of the first, and the length of the stream.
    Stream { entries: Vec<Entry>, first: usize, length: usize },
    /// Requests the receiver's stream from an index.
    Missing(usize),
}

/// A replica.
#[derive(Clone, Debug, Hash)]
pub struct Broadcast {
    config: Shared<Config>,
    me: NodeId,
    /// This node's own stream. `sequenced` indexes its requests.
    stream: Vec<Entry>,
    sequenced: BTreeSet<RequestOrigin>,
    /// The number of entries applied from each node's stream.
    positions: Vec<usize>,
    /// The clients' entries, with the time of their next retransmission.
    waiting: Vec<(RequestId, Entry, Duration)>,
    lists: BTreeMap<SmolStr, Vec<i64>>,
    applied: u64,
    digest: u64,
    next_poll: Duration,
}

impl Broadcast {
    /// The owner of the stream that carries this node's requests.
    fn owner(&self) -> NodeId {
        if self.config.is_total { NodeId(0) } else { self.me }
    }

    /// Applies the next entry of `owner`'s stream.
    fn deliver(&mut self, owner: NodeId, Entry { list, element, origin, node }: Entry, cx: &mut Cx<Self>) {
        self.positions[usize::from(owner.0)] += 1;
        self.applied += 1;
        // Nodes that applied the same sequence have the same digest.
        self.digest = Seed(self.digest).derive(&list).decide(&[origin.client, origin.sequence]).bits();
        if self.applied.is_multiple_of(CHECKPOINT_INTERVAL) {
            cx.observe(Observation::Committed { index: self.applied, digest: self.digest });
        }
        let list = self.lists.entry(list).or_default();
        list.extend(element);
        if let Some(index) = self.waiting.iter().position(|(_, entry, _)| (entry.origin, entry.node) == (origin, node))
        {
            let contents = || Value::Vector(list.iter().copied().map(Value::Int).collect());
            cx.ok(self.waiting.remove(index).0, if element.is_none() { contents() } else { Value::Nil });
        }
    }
}

impl System for Broadcast {
    type Config = Config;
    type Message = Message;
    type Record = Entry;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let nodes = options.integer("nodes") as u16;
        let retry_after = options.duration("retry_after");
        Config { nodes, is_total: options.choice("order") == "total", retry_after }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let (stream, sequenced, waiting, lists, applied, digest, next_poll) = Default::default();
        let positions = vec![0; config.nodes.into()];
        let config = config.into();
        Broadcast { config, me, stream, sequenced, positions, waiting, lists, applied, digest, next_poll }
    }

    fn apply(&mut self, entry: Entry) {
        self.sequenced.insert(entry.origin);
        self.stream.push(entry);
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.sequenced.retain(|_| !cx.has_bug("restart-forgets-duplicates"));
        self.stream.clone().into_iter().for_each(|entry| self.deliver(self.me, entry, cx));
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let now = cx.now.monotonic;
        let owner = self.owner();
        let retry_after = self.config.retry_after;
        for (_, entry, retry_at) in self.waiting.iter_mut().filter(|(.., retry_at)| *retry_at <= now) {
            *retry_at = now + retry_after;
            cx.send(owner, Message::Order(entry.clone()));
        }
        if now >= self.next_poll {
            self.next_poll = now + retry_after;
            for to in peers(self.config.nodes, self.me).filter(|node| !self.config.is_total || *node == owner) {
                cx.send(to, Message::Missing(self.positions[usize::from(to.0)]));
            }
        }
        Some(tick_interval(retry_after))
    }

    fn request(&mut self, id: RequestId, Request { op, origin }: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let element = match op.f {
            Function::Append => Some(op.value.as_int()?),
            Function::Read => None,
            _ => return None,
        };
        let entry = Entry { list: op.key_text()?.clone(), element, origin: *origin, node: self.me };
        self.waiting.push((id, entry.clone(), cx.now.monotonic + self.config.retry_after));
        cx.send(self.owner(), Message::Order(entry));
        Some(())
    }

    fn expired(&mut self, id: RequestId, _cx: &mut Cx<Self>) {
        self.waiting.retain(|(request, ..)| *request != id);
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let sender = usize::from(from.node.0);
        let length = self.stream.len();
        match message {
            Message::Order(entry) if self.owner() == self.me && !self.sequenced.contains(&entry.origin) => {
                self.persist(entry.clone(), cx);
                let stream = Message::Stream { entries: vec![entry.clone()], first: length, length: length + 1 };
                cx.send_all(peers(self.config.nodes, self.me), &stream);
                self.deliver(self.me, entry, cx);
            }
            Message::Stream { entries, first, length } => {
                let before = self.positions[sender];
                if let Some(known) = before.checked_sub(first) {
                    let known = known.saturating_sub((cx.has_bug("catch-up-repeats-entry")).into());
                    entries.into_iter().skip(known).for_each(|entry| self.deliver(from.node, entry, cx));
                }
                // Only a batch that brought something new is followed at once, so that requests do not multiply.
                match self.positions[sender] {
                    position if position >= length => {}
                    position if position > before => cx.reply(from, Message::Missing(position)),
                    _ => self.next_poll = Duration::ZERO,
                }
            }
            Message::Missing(first) if first < length => {
                let entries = self.stream[first..].iter().take(MAX_BATCH).cloned().collect();
                cx.reply(from, Message::Stream { entries, first, length });
            }
            Message::Order(_) | Message::Missing(_) => {}
        }
    }

    fn status(&self) -> Status {
        let role = match (self.config.is_total, self.me == self.owner()) {
            (true, true) => "sequencer",
            (true, false) => "replica",
            (false, _) => "peer",
        };
        Status { commit_index: self.applied, digest: self.digest, ..own_role(role) }
    }
}

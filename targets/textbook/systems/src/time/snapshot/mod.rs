//! K. M. Chandy and L. Lamport, "Distributed Snapshots: Determining Global States of Distributed Systems" (1985).
//! Each node is an account that starts with 100, and any node can begin a snapshot at any time.
//!
//! The algorithm needs reliable FIFO channels. Nodes therefore log their inputs, and replaying the log after a crash
//! refills the outboxes with the same items. Receivers discard those that they already have.

mod channel;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, Shared, System};
use serde::{Deserialize, Serialize};

use self::channel::Outbox;
use self::target::Config;

const INITIAL_BALANCE: i64 = 100;

/// An account.
#[derive(Clone, Debug, Hash)]
pub struct Snapshots {
    config: Shared<Config>,
    balance: i64,
    outboxes: BTreeMap<NodeId, Outbox<Item>>,
    /// The number of items received from each node.
    received: BTreeMap<NodeId, u64>,
    recordings: Recordings,
    /// The recordings that have yet to be sent to their initiators.
    finished: Vec<(SnapshotId, Report)>,
    /// The snapshots that this node has begun, with the reports so far.
    collecting: BTreeMap<SnapshotId, (RequestId, BTreeMap<NodeId, Report>)>,
}

/// The snapshots in progress, each with the channels on which its marker has arrived.
type Recordings = BTreeMap<SnapshotId, (Report, BTreeSet<NodeId>)>;

/// The initiator, and a random number.
type SnapshotId = (NodeId, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Item {
    Money(u32),
    Marker(SnapshotId),
}

/// One node's part of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Report {
    balance: i64,
    in_transit: i64,
    markers: u32,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Consecutive items of a channel, and the number of the first.
    Items(Vec<Item>, u64),
    Received(u64),
    Report(Report, SnapshotId),
    Collected,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Sent(NodeId, u32),
    Began(SnapshotId),
    Received(NodeId, Item),
    /// The balance, the outboxes, the numbers of received items and the recordings at the last compaction.
    State(i64, BTreeMap<NodeId, Outbox<Item>>, BTreeMap<NodeId, u64>, Recordings),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    Items,
    Report,
}

impl Snapshots {
    /// Records the balance, and sends a marker on every channel, unless this has happened already.
    fn record(&mut self, id: SnapshotId) -> &mut (Report, BTreeSet<NodeId>) {
        self.recordings.entry(id).or_insert_with(|| {
            self.outboxes.values_mut().for_each(|outbox| outbox.push(Item::Marker(id)));
            (Report { balance: self.balance, in_transit: 0, markers: 0 }, BTreeSet::new())
        })
    }

    fn consume(&mut self, sender: NodeId, item: Item) {
        match item {
            Item::Money(amount) => {
                self.balance += i64::from(amount);
                let open = self.recordings.values_mut().filter(|(_, closed)| !closed.contains(&sender));
                open.filter(|_| self.config.records_channels)
                    .for_each(|(report, _)| report.in_transit += i64::from(amount));
            }
            Item::Marker(id) => {
                let degree = self.config.degree();
                let (report, closed) = self.record(id);
                report.markers += 1;
                closed.insert(sender);
                if closed.len() == degree {
                    self.finished.extend(self.recordings.remove(&id).map(|(report, _)| (id, report)));
                }
            }
        }
    }

    fn flush(&mut self, cx: &mut Cx<Self>) {
        for (receiver, outbox) in self.outboxes.iter_mut() {
            if let Some((first, items)) = outbox.next_batch() {
                cx.call(*receiver, Message::Items(items, first), Continuation::Items);
            }
        }
        for (id, report) in self.finished.drain(..) {
            cx.call_within(cx.request_timeout(), id.0, Message::Report(report, id), Continuation::Report);
        }
    }

    fn collect(&mut self, node: NodeId, id: SnapshotId, report: Report, cx: &mut Cx<Self>) {
        let Some((request, reports)) = self.collecting.get_mut(&id) else { return };
        reports.insert(node, report);
        if reports.len() == usize::from(self.config.nodes) {
            let markers = reports.values().map(|report| f64::from(report.markers)).sum::<f64>();
            let channels = usize::from(self.config.nodes) * self.config.degree();
            cx.measure(Measurement::new("markers", markers).expected(channels as f64));
            let list =
                |part: fn(&Report) -> i64| Value::Vector(reports.values().map(|report| part(report).into()).collect());
            let balances = list(|report| report.balance);
            let in_transit = list(|report| report.in_transit);
            cx.ok(*request, Value::record([("balances", balances), ("in-transit", in_transit)]));
            self.collecting.remove(&id);
        }
    }
}

impl System for Snapshots {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        Snapshots {
            outboxes: config.receivers(me).into_iter().map(|node| (node, Outbox::new())).collect(),
            config: config.into(),
            balance: INITIAL_BALANCE,
            received: BTreeMap::new(),
            recordings: BTreeMap::new(),
            finished: Vec::new(),
            collecting: BTreeMap::new(),
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Sent(receiver, amount) => {
                self.balance -= i64::from(amount);
                self.outboxes.entry(receiver).and_modify(|outbox| outbox.push(Item::Money(amount)));
            }
            Record::State(balance, outboxes, received, recordings) => {
                (self.balance, self.outboxes, self.received, self.recordings) =
                    (balance, outboxes, received, recordings);
            }
            Record::Began(id) => _ = self.record(id),
            Record::Received(sender, item) => {
                *self.received.entry(sender).or_default() += 1;
                self.consume(sender, item);
            }
        }
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<Record>> {
        let recordings =
            if cx.has_bug("compaction-drops-recordings") { BTreeMap::new() } else { self.recordings.clone() };
        Some(vec![Record::State(self.balance, self.outboxes.clone(), self.received.clone(), recordings)])
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.outboxes.values_mut().for_each(|outbox| outbox.acknowledge(0));
        self.finished.clear();
        self.flush(cx);
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match request.op.name() {
            "remit" if request.op.value.as_int()? > self.balance => cx.fail(id, "empty"),
            "remit" => {
                let receiver = *cx.random().pick(&self.config.receivers(cx.me))?;
                self.persist(Record::Sent(receiver, request.op.value.as_u64()?.try_into().ok()?), cx);
                cx.ok(id, Value::Nil);
            }
            "snapshot" => {
                let snapshot = (cx.me, cx.random().bits());
                self.collecting.retain(|_, (request, _)| cx.is_open(*request));
                self.collecting.insert(snapshot, (id, BTreeMap::new()));
                self.persist(Record::Began(snapshot), cx);
            }
            _ => return None,
        }
        self.flush(cx);
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Items(items, first) => {
                let received = |node: &Snapshots| node.received.get(&from.node).copied().unwrap_or(0);
                let known = received(self).checked_sub(first).map_or(usize::MAX, |known| known as usize);
                items.into_iter().skip(known).for_each(|item| self.persist(Record::Received(from.node, item), cx));
                cx.reply(from, Message::Received(received(self)));
                self.flush(cx);
            }
            Message::Report(report, id) => {
                self.collect(from.node, id, report, cx);
                cx.reply(from, Message::Collected);
            }
            Message::Received(_) | Message::Collected => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        if let (Continuation::Items, Some(outbox)) = (then, self.outboxes.get_mut(&peer)) {
            outbox.acknowledge(if let Some(Message::Received(count)) = reply { count } else { 0 });
            self.flush(cx);
        }
    }
}

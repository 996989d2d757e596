//! A store of immutable keys on a hash ring whose membership changes.
//!
//! The coordinator, `m1`, changes the view in two steps. In the transitional view, writes go to both the old and the new
//! owners, and each old owner copies its keys to the new ones. Reads switch to the new owners only afterwards. A replica
//! refuses requests from older views, so no write escapes the copying.

mod coordinator;
mod message;
mod repair;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{MembershipChange, NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, holdings};

use self::message::{Message, Record, View};
use self::target::{Config, PROBE};

/// The maximum number of keys in one message.
const MAX_BATCH: usize = 256;
/// The interval at which a node without a view asks for one.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A storage node, or the coordinator.
#[derive(Clone, Debug, Hash)]
pub struct HashRing {
    config: Shared<Config>,
    me: NodeId,
    /// `None` on an empty disk, until the coordinator has replied.
    view: Option<View>,
    entries: BTreeMap<u64, i64>,
    /// The epoch for which this node copies its keys, and whether it has finished.
    rebalancing: Option<(u32, bool)>,
    /// On the coordinator, how often each node has been added.
    generations: BTreeMap<NodeId, u32>,
    /// The start of this incarnation, if its disk was empty, and the peers whose keys it has since.
    empty_since: Option<Duration>,
    repaired_by: BTreeSet<NodeId>,
}

#[derive(Clone, Hash)]
pub enum Continuation {
    /// A client's store or fetch, with the value to store.
    Access(RequestId, u64, Option<i64>),
    /// A client's membership change.
    Administer(RequestId),
    FirstView,
    /// The copying for an epoch. The coordinator waits for the reply.
    Copy(u32, Caller),
    Change,
    Compare,
    Probe(RequestId),
}

impl HashRing {
    /// Adopts a newer view. Returns whether `view` is the current one now.
    fn adopt(&mut self, view: &View, cx: &mut Cx<Self>) -> bool {
        let Some(epoch) = self.view.as_ref().map(|own| own.epoch) else { return false };
        if view.epoch > epoch {
            self.persist(Record::View(view.clone()), cx);
        }
        view.epoch >= epoch
    }

    fn access(&mut self, request: RequestId, key: u64, value: Option<i64>, cx: &mut Cx<Self>) {
        let Some(view) = &self.view else { return };
        let mut owners = self.config.owners(key, &view.absent);
        let message = match value {
            None => Message::Get(view.clone(), key),
            Some(value) => {
                owners.extend(self.new_owners(key, view));
                Message::Put(view.clone(), vec![(key, value)])
            }
        };
        let calls = owners.into_iter().map(|owner| (owner, message.clone())).collect();
        cx.call_all(calls, Continuation::Access(request, key, value));
    }

    fn complete_access(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        let Continuation::Access(request, key, value) = then else { return };
        let mut is_refused = false;
        for reply in &replies {
            match reply {
                Some(Message::Value(Some(found))) => return cx.ok(request, *found),
                Some(Message::View(view)) => is_refused |= self.adopt(view, cx),
                Some(_) => {}
                // The silent node may have been removed.
                None => cx.send(self.config.coordinator(), Message::GetView),
            }
        }
        if !replies.is_empty() && replies.iter().all(|reply| matches!(reply, Some(Message::Done | Message::Value(_)))) {
            cx.ok(request, Value::Nil);
        } else if is_refused && cx.is_open(request) {
            self.access(request, key, value, cx);
        } else if value.is_some() {
            cx.time_out(request);
        } else {
            cx.fail(request, "unavailable");
        }
    }

    /// The nodes that become owners of a key by the change in progress.
    fn new_owners(&self, key: u64, view: &View) -> Vec<NodeId> {
        let Some(next_absent) = &view.next_absent else { return Vec::new() };
        let old = self.config.owners(key, &view.absent);
        let mut new = self.config.owners(key, next_absent);
        new.retain(|node| !old.contains(node));
        new
    }

    fn rebalance(&mut self, from: Caller, view: &View, cx: &mut Cx<Self>) {
        match self.rebalancing {
            Some((epoch, true)) if epoch == view.epoch => return self.report(from, cx),
            Some((epoch, false)) if epoch == view.epoch => return,
            _ => self.rebalancing = Some((view.epoch, false)),
        }
        let mut outgoing: BTreeMap<NodeId, Vec<(u64, i64)>> = BTreeMap::new();
        for (key, value) in &self.entries {
            self.new_owners(*key, view).into_iter().for_each(|to| outgoing.entry(to).or_default().push((*key, *value)));
        }
        let batches = outgoing.iter().flat_map(|(to, entries)| entries.chunks(MAX_BATCH).map(|batch| (*to, batch)));
        let calls = batches.map(|(to, batch)| (to, Message::Put(view.clone(), batch.to_vec()))).collect();
        cx.call_all(calls, Continuation::Copy(view.epoch, from));
    }

    fn report(&self, coordinator: Caller, cx: &mut Cx<Self>) {
        let Some(View { absent, next_absent: Some(next_absent), .. }) = &self.view else { return };
        let is_primary = |key: u64, absent: &[NodeId]| self.config.owners(key, absent).first() == Some(&self.me);
        let own = self.entries.keys().filter(|key| is_primary(**key, absent));
        let moved = own.clone().filter(|key| !is_primary(**key, next_absent)).count() as u32;
        cx.reply(coordinator, Message::Rebalanced { keys: own.count() as u32, moved });
    }
}

impl System for HashRing {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let view =
            (me == config.coordinator()).then(|| View { epoch: 0, absent: config.spares.clone(), next_absent: None });
        HashRing {
            config: config.into(),
            me,
            view,
            entries: BTreeMap::new(),
            rebalancing: None,
            generations: BTreeMap::new(),
            empty_since: None,
            repaired_by: BTreeSet::new(),
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Entries(entries) => self.entries.extend(entries),
            Record::View(view) => {
                if view.next_absent.is_none() {
                    self.entries.retain(|key, _| self.config.owners(*key, &view.absent).contains(&self.me));
                }
                self.view = Some(view);
            }
            Record::Change(change, view) => {
                self.generations.insert(change.node, change.generation);
                self.view = Some(view);
            }
        }
    }

    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<Record>> {
        let view = self.view.clone()?;
        let entries = Vec::from_iter(self.entries.clone());
        let additions =
            self.generations.iter().map(|(&node, &generation)| MembershipChange { node, generation, add: true });
        let mut records: Vec<Record> = additions.map(|change| Record::Change(change, view.clone())).collect();
        records.push(Record::View(view));
        records.extend(entries.chunks(MAX_BATCH).map(|batch| Record::Entries(batch.to_vec())));
        Some(records)
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.empty_since = self.view.is_none().then_some(cx.now.monotonic);
        if self.me == self.config.coordinator() {
            self.rebalance_all(cx);
        } else if let Some(interval) = self.config.repair_every {
            let delay = cx.random().between(Duration::ZERO, interval);
            cx.set_alarm(delay, Continuation::Compare);
        }
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx<Self>) {
        self.compare_all(cx);
        cx.set_alarm(self.config.repair_every.unwrap_or_default(), then);
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        // Only the reply to a call is recent enough to start from.
        self.view.is_none().then(|| {
            cx.call(self.config.coordinator(), Message::GetView, Continuation::FirstView);
            POLL_INTERVAL
        })
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match request.op.name() {
            "store" => self.access(id, request.key()?, Some(request.op.value.as_int()?), cx),
            "fetch" => self.access(id, request.key()?, None, cx),
            "holdings" => cx.ok(id, holdings(self.entries.keys().copied(), self.config.replicas)),
            PROBE => {
                let peers = self.shared_keys(cx).into_keys().chain([self.config.coordinator()]);
                cx.call_all(peers.map(|peer| (peer, Message::GetView)).collect(), Continuation::Probe(id));
            }
            _ => {
                let change = Message::Change(MembershipChange::from_op(&request.op)?);
                cx.call(self.config.coordinator(), change, Continuation::Administer(id));
            }
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Change(change) => self.change(from, change, cx),
            Message::View(view) => _ = self.adopt(&view, cx),
            Message::Put(view, entries) if self.adopt(&view, cx) => {
                self.persist(Record::Entries(entries), cx);
                cx.reply(from, Message::Done);
            }
            Message::Get(view, key) if self.adopt(&view, cx) => {
                cx.reply(from, Message::Value(self.entries.get(&key).copied()));
            }
            Message::Rebalance(view) if self.adopt(&view, cx) => self.rebalance(from, &view, cx),
            Message::Compare(view, digest) if self.adopt(&view, cx) => self.compare(from, digest, cx),
            Message::Repair(view, entries) if self.adopt(&view, cx) => {
                self.persist(Record::Entries(entries), cx);
                self.measure_repair(from.node, cx);
            }
            Message::GetView | Message::Put(..) | Message::Get(..) | Message::Compare(..) => {
                self.view.iter().for_each(|view| cx.reply(from, Message::View(view.clone())));
            }
            _ => {}
        }
    }

    fn replied(&mut self, then: Continuation, peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        match (then, reply) {
            (Continuation::Administer(request), reply) => cx.finish_write(request, reply.is_some()),
            (Continuation::FirstView, Some(Message::View(view))) if self.view.is_none() => {
                self.persist(Record::View(view), cx);
            }
            (Continuation::Compare, Some(Message::Keys(keys))) => {
                self.send_missing(peer, keys.into_iter().collect(), cx)
            }
            (Continuation::Compare, Some(Message::View(view))) => _ = self.adopt(&view, cx),
            (Continuation::Compare, None) => cx.send(self.config.coordinator(), Message::GetView),
            _ => {}
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        match then {
            Continuation::Change => self.complete_change(replies, cx),
            Continuation::Copy(epoch, coordinator) if self.rebalancing == Some((epoch, false)) => {
                let is_complete = replies.iter().all(|reply| matches!(reply, Some(Message::Done)));
                self.rebalancing = is_complete.then_some((epoch, true));
                if is_complete {
                    self.report(coordinator, cx);
                }
            }
            Continuation::Probe(request) => {
                let mut is_stable = |reply: &Option<Message>| matches!(reply, Some(Message::View(view)) if self.adopt(view, cx) && view.next_absent.is_none());
                // The coordinator's reply comes last.
                let is_settled = replies.last().is_some_and(&mut is_stable) && replies.iter().all(Option::is_some);
                if is_settled { cx.ok(request, Value::Nil) } else { cx.fail(request, "unavailable") }
            }
            then => self.complete_access(then, replies, cx),
        }
    }

    fn is_ready(&self) -> bool {
        self.view.is_some()
    }
}

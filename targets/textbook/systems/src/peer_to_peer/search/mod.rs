//! File search in unstructured networks (B. Yang and H. Garcia-Molina, "Designing a Super-Peer Network", 2003).
//!
//! All three overlays flood a query with a hop limit; they differ in the graph and in the nodes that know where a file
//! is. As in the real systems, misses are not reported by default: a search without a hit by its timeout finds nothing.
//! With `confirm_misses`, it is repeated until the request ends as indeterminate. The file itself always comes directly
//! from its owner.

mod overlay;
mod target;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Cx, Measurement, Request, Shared, System};
use serde::{Deserialize, Serialize};

use self::target::Config;

/// The number of recent queries that a node recognizes.
const MAX_REMEMBERED: usize = 4_096;

/// A peer, or a node with an index.
#[derive(Clone, Debug, Hash)]
pub struct FileSharing {
    config: Shared<Config>,
    me: NodeId,
    files: BTreeMap<u64, i64>,
    owners: BTreeMap<u64, NodeId>,
    /// The highest TTL with which each recent query arrived. `arrivals` orders the queries by age.
    seen: BTreeMap<u64, u16>,
    arrivals: VecDeque<u64>,
    /// This node's queries that have no hit yet.
    searches: BTreeMap<u64, Search>,
}

#[derive(Clone, Debug, Hash)]
struct Search {
    request: RequestId,
    key: u64,
    /// The nodes that have confirmed a miss.
    missed_by: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub struct Query {
    key: u64,
    /// The number of hops that the query may still travel.
    ttl: u16,
    origin: NodeId,
    id: u64,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Register(u64),
    Registered,
    Query(Query),
    Hit { owner: NodeId, query: u64 },
    Download(u64),
    File(Option<i64>),
    Miss { query: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    File(u64, i64),
    Owner(u64, NodeId),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    Request(RequestId),
    SearchTimeout(u64),
}

impl FileSharing {
    fn search(&mut self, request: RequestId, key: u64, cx: &mut Cx<Self>) {
        let query = Query { key, ttl: self.config.ttl, origin: self.me, id: cx.random().below(1 << 48) };
        self.searches.insert(query.id, Search { request, key, missed_by: BTreeSet::new() });
        cx.set_alarm(self.config.search_timeout, Continuation::SearchTimeout(query.id));
        self.flood(query, self.me, cx);
    }

    fn flood(&mut self, query: Query, sender: NodeId, cx: &mut Cx<Self>) {
        // A copy that took a longer path may arrive first, so one with more hops left is forwarded again.
        let best = self.seen.get(&query.id).copied();
        if best.is_some_and(|best| best >= query.ttl) {
            return;
        }
        self.seen.insert(query.id, query.ttl);
        if best.is_none() {
            self.first_arrival(query, cx);
        }
        if let Some(ttl) = query.ttl.checked_sub(1) {
            for neighbour in self.config.neighbours(self.me).into_iter().filter(|node| *node != sender) {
                cx.send(neighbour, Message::Query(Query { ttl, ..query }));
            }
        }
    }

    fn first_arrival(&mut self, query: Query, cx: &mut Cx<Self>) {
        self.arrivals.push_back(query.id);
        if let Some(oldest) = (self.arrivals.len() > MAX_REMEMBERED).then(|| self.arrivals.pop_front()).flatten() {
            self.seen.remove(&oldest);
        }
        if self.config.floods() && query.origin != self.me {
            let bound = 3.0 * (2f64.powi(self.config.ttl.into()) - 1.0);
            cx.measure(Measurement::new("peers-reached", 1.0).sum_of(query.id).at_most(bound));
        }
        if let Some(owner) = self.owners.get(&query.key) {
            cx.send(query.origin, Message::Hit { owner: *owner, query: query.id });
        } else if self.config.confirms_misses && self.config.is_searched(self.me) {
            cx.send(query.origin, Message::Miss { query: query.id });
        }
    }
}

impl System for FileSharing {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        FileSharing {
            config: config.into(),
            me,
            files: BTreeMap::new(),
            owners: BTreeMap::new(),
            seen: BTreeMap::new(),
            arrivals: VecDeque::new(),
            searches: BTreeMap::new(),
        }
    }

    fn apply(&mut self, record: Record) {
        let (key, owner) = match record {
            Record::File(key, contents) => {
                self.files.insert(key, contents);
                (key, self.me)
            }
            Record::Owner(key, owner) => (key, owner),
        };
        self.owners.insert(key, owner);
    }

    fn recover(&mut self, record: Record, cx: &Cx<Self>) {
        let is_late = matches!(record, Record::Owner(key, _) if self.owners.keys().next_back() > Some(&key));
        if !is_late || !cx.has_bug("recovery-drops-out-of-order-keys") {
            self.apply(record);
        }
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let key = request.key()?;
        match request.op.name() {
            "store" => {
                self.persist(Record::File(key, request.op.value.as_int()?), cx);
                let calls = self.config.indexes_of(self.me).map(|index| (index, Message::Register(key))).collect();
                cx.call_all(calls, Continuation::Request(id));
            }
            "fetch" => self.search(id, key, cx),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Register(key) => {
                self.persist(Record::Owner(key, from.node), cx);
                cx.reply(from, Message::Registered);
            }
            Message::Query(query) => self.flood(query, from.node, cx),
            Message::Hit { owner, query } => {
                if let Some(Search { request, key, .. }) = self.searches.remove(&query) {
                    cx.call(owner, Message::Download(key), Continuation::Request(request));
                }
            }
            Message::Miss { query } => {
                let Some(search) = self.searches.get_mut(&query) else { return };
                search.missed_by.insert(from.node);
                if search.missed_by.len() >= self.config.conclusive_misses() {
                    cx.ok(search.request, Value::Nil);
                    self.searches.remove(&query);
                }
            }
            Message::Download(key) => cx.reply(from, Message::File(self.files.get(&key).copied())),
            Message::Registered | Message::File(_) => {}
        }
    }

    fn replied(&mut self, then: Continuation, _peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        let Continuation::Request(request) = then else { return };
        match reply {
            Some(Message::File(contents)) => cx.ok(request, contents.map_or(Value::Nil, Value::Int)),
            _ => cx.fail(request, "unavailable"),
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        if let Continuation::Request(request) = then {
            cx.finish_write(request, replies.iter().all(Option::is_some));
        }
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx<Self>) {
        if let Continuation::SearchTimeout(query) = then
            && let Some(Search { request, key, .. }) = self.searches.remove(&query)
            && cx.is_open(request)
        {
            if self.config.confirms_misses { self.search(request, key, cx) } else { cx.ok(request, Value::Nil) }
        }
    }
}

//! A store of immutable objects, each of which is encoded into shards on different nodes (H. Weatherspoon and
//! J. Kubiatowicz, "Erasure Coding vs. Replication", 2002).
//!
//! A write needs all of the object's nodes.

pub(crate) mod code;
mod lt;
mod repair;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Blob, Caller, Cx, Measurement, Request, Shared, System, holdings};
use serde::{Deserialize, Serialize};

use self::target::{Config, PROBE};

/// A node of the erasure-coded store.
#[derive(Clone, Debug, Hash)]
pub struct ErasureStore {
    config: Shared<Config>,
    shards: BTreeMap<u64, Shard>,
    /// The keys whose shards wait to be rebuilt, with the nodes that have others.
    missing: BTreeMap<u64, Vec<NodeId>>,
    /// The number of shards that are being rebuilt.
    repairs: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Shard {
    data: Blob,
    checksum: u32,
}

impl Shard {
    fn new(bytes: Vec<u8>) -> Shard {
        let data = Blob(bytes);
        Shard { checksum: data.checksum(), data }
    }
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Put(u64, Shard),
    Stored,
    Get(u64),
    Shard(Option<Shard>),
    /// The digest of the keys that both nodes hold shards of. The reply lists the receiver's keys if they differ.
    Compare(u64),
    Keys(Vec<u64>),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    /// A store or a probe, which needs all replies.
    Store(RequestId),
    Fetch(RequestId),
    Scan,
    Rebuild {
        key: u64,
        sources: Vec<NodeId>,
        spares: Vec<NodeId>,
    },
}

impl ErasureStore {
    fn store(&self, request: RequestId, key: u64, value: i64, cx: &mut Cx<Self>) {
        let Config { code, object_size, .. } = &*self.config;
        let shards = code.encode(Blob::expand(value, *object_size).0);
        let stored = shards.iter().map(Vec::len).sum::<usize>() as f64 / *object_size as f64;
        cx.measure(Measurement::new("storage-overhead", stored).expected(code.overhead()));
        let puts = shards.into_iter().map(|bytes| Message::Put(key, Shard::new(bytes)));
        cx.call_all(self.config.holders(key).zip(puts).collect(), Continuation::Store(request));
    }

    /// The object, from the replies of its holders in their order.
    fn decode(&self, replies: Vec<Option<Message>>) -> Option<Vec<u8>> {
        let is_usable = |shard: &Shard| !self.config.has_checksums || shard.data.checksum() == shard.checksum;
        let usable = |reply: Option<Message>| match reply? {
            Message::Shard(shard) => Some(shard.filter(is_usable)?.data.0),
            _ => None,
        };
        let mut object = self.config.code.decode(&replies.into_iter().map(usable).collect::<Vec<_>>())?;
        object.resize(self.config.object_size, 0);
        Some(object)
    }

    /// The shard as this node stores it. The log has its own checksums, so the corruption has to happen above the disk.
    fn damaged(&self, mut shard: Shard, cx: &Cx<Self>) -> Shard {
        shard.data.0.iter_mut().take((cx.me.0 < self.config.corrupt_nodes).into()).for_each(|byte| *byte ^= 1);
        shard
    }
}

impl System for ErasureStore {
    type Config = Config;
    type Message = Message;
    type Record = (u64, Shard);
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        ErasureStore { config: config.into(), shards: BTreeMap::new(), missing: BTreeMap::new(), repairs: 0 }
    }

    fn apply(&mut self, (key, shard): (u64, Shard)) {
        self.shards.insert(key, shard);
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        self.config.repair_every.inspect(|_| self.scan(cx))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match (request.op.name(), request.key()) {
            ("store", Some(key)) => self.store(id, key, request.op.value.as_int()?, cx),
            ("fetch", Some(key)) => {
                let gets = self.config.holders(key).map(|node| (node, Message::Get(key))).collect();
                cx.call_all(gets, Continuation::Fetch(id));
            }
            ("holdings", _) => cx.ok(id, holdings(self.shards.keys().copied(), self.config.code.shards())),
            (PROBE, _) => {
                let calls = self.config.neighbours(cx.me).map(|peer| (peer, Message::Get(u64::MAX))).collect();
                cx.call_all(calls, Continuation::Store(id));
            }
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Put(key, shard) => {
                self.persist((key, self.damaged(shard, cx)), cx);
                cx.reply(from, Message::Stored);
            }
            Message::Get(key) => cx.reply(from, Message::Shard(self.shards.get(&key).cloned())),
            Message::Compare(theirs) => {
                let (keys, digest) = self.shared_keys(from.node);
                cx.reply(from, Message::Keys(if digest == theirs { Vec::new() } else { keys }));
            }
            Message::Stored | Message::Shard(_) | Message::Keys(_) => {}
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        let have_all_replied = replies.iter().all(Option::is_some);
        match then {
            Continuation::Store(request) => cx.finish_write(request, have_all_replied),
            Continuation::Fetch(request) => match self.decode(replies) {
                Some(object) => cx.ok(request, Blob(object).fold(self.config.object_size)),
                None if have_all_replied => cx.ok(request, Value::Nil),
                None => cx.fail(request, "unavailable"),
            },
            Continuation::Scan => self.scanned(replies, cx),
            Continuation::Rebuild { key, sources, spares } => self.rebuild(key, sources, spares, replies, cx),
        }
    }
}

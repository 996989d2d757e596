//! A store of immutable objects, each of which is encoded into shards on different nodes (H. Weatherspoon and
//! J. Kubiatowicz, "Erasure Coding vs. Replication", 2002).
//!
//! A write needs all of the object's nodes. Lost shards are not rebuilt.

pub(crate) mod code;
mod lt;
mod target;

use std::sync::Arc;

use duress_collections::SortedMap;
use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Blob, Caller, Cx, Measurement, Request, System};
use serde::{Deserialize, Serialize};

use self::target::Config;

/// A node of the erasure-coded store.
pub struct ErasureStore {
    config: Arc<Config>,
    shards: SortedMap<u64, Shard>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Shard {
    data: Blob,
    checksum: u32,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Put(u64, Shard),
    Stored,
    Get(u64),
    Shard(Option<Shard>),
}

pub enum Continuation {
    Store(RequestId),
    Fetch(RequestId),
}

impl ErasureStore {
    fn store(&self, request: RequestId, key: u64, value: i64, cx: &mut Cx<Self>) {
        let Config { code, object_size, .. } = &*self.config;
        let shards = code.encode(Blob::expand(value, *object_size).0);
        let stored = shards.iter().map(Vec::len).sum::<usize>() as f64 / *object_size as f64;
        cx.measure(Measurement::new("storage-overhead", stored).expected(code.overhead()));
        let puts =
            shards.into_iter().map(Blob).map(|data| Message::Put(key, Shard { checksum: data.checksum(), data }));
        cx.call_all(self.config.holders(key).zip(puts).collect(), Continuation::Store(request));
    }

    fn restore(&self, request: RequestId, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        let all_replied = replies.iter().all(Option::is_some);
        let is_usable = |shard: &Shard| !self.config.has_checksums || shard.data.checksum() == shard.checksum;
        let usable = |reply: Option<Message>| match reply? {
            Message::Shard(shard) => Some(shard.filter(is_usable)?.data.0),
            _ => None,
        };
        match self.config.code.decode(&replies.into_iter().map(usable).collect::<Vec<_>>()) {
            Some(mut object) => {
                object.truncate(self.config.object_size);
                cx.ok(request, Blob(object).fold(self.config.object_size));
            }
            None if all_replied => cx.ok(request, Value::Nil),
            None => cx.fail(request, "unavailable"),
        }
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
        ErasureStore { config, shards: SortedMap::new() }
    }

    fn apply(&mut self, (key, shard): (u64, Shard)) {
        self.shards.insert(key, shard);
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let key = request.key()?;
        match request.op.name() {
            "store" => self.store(id, key, request.op.value.as_int()?, cx),
            "fetch" => {
                let gets = self.config.holders(key).map(|node| (node, Message::Get(key))).collect();
                cx.call_all(gets, Continuation::Fetch(id));
            }
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        match message {
            Message::Put(key, mut shard) => {
                // The log has its own checksums, so this corruption has to happen above the disk.
                if let Some(byte) = shard.data.0.first_mut().filter(|_| cx.me.0 < self.config.corrupt_nodes) {
                    *byte ^= 1;
                }
                self.persist((key, shard), cx);
                cx.reply(from, Message::Stored);
            }
            Message::Get(key) => cx.reply(from, Message::Shard(self.shards.get(&key).cloned())),
            Message::Stored | Message::Shard(_) => {}
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        match then {
            Continuation::Store(request) => cx.finish_write(request, replies.iter().all(Option::is_some)),
            Continuation::Fetch(request) => self.restore(request, replies, cx),
        }
    }
}

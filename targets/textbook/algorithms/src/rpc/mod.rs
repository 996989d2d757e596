//! RPC semantics: one server with counters and queues, and clients whose responses may be lost.
//!
//! A client that times out cannot know whether its call executed. Without retries, a call executes at most once. With
//! retries it may execute twice, unless the server detects the duplicate and returns the cached response, even after a
//! restart. Exactly-once execution therefore requires a durable deduplication table.
//!
//! Sources: A. Birrell and B. Nelson, Implementing remote procedure calls (1984); B. Lampson, Hints for
//! computer system design (1983).

mod target;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::client::Disposition;
use duress_target_api::{NodeId, Reply, RequestId, RequestOrigin, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role};
use serde::{Deserialize, Serialize};

pub struct Config {
    /// The storage of the reply cache: `disk`, `memory` or `nothing`.
    cache: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// An executed call, with its origin if the cache is durable.
    Call(Op, Option<RequestOrigin>),
    /// A cached result at the last compaction.
    Result(RequestOrigin, Value),
}

/// A server that executes each call on arrival, and responds once its effect is durable.
#[derive(Clone, Debug, Hash)]
pub struct RpcServer {
    config: Shared<Config>,
    counters: BTreeMap<Value, i64>,
    queues: BTreeMap<Value, VecDeque<Value>>,
    /// The last call of each client, and its result.
    cache: BTreeMap<u64, (RequestOrigin, Value)>,
}

impl RpcServer {
    /// Executes an operation without deduplication. Returns `None` if it is unsupported.
    fn execute(&mut self, op: &Op) -> Option<Value> {
        let key = op.key.clone().unwrap_or_default();
        match op.name() {
            "read" => return Some(self.counters.get(&key).copied().unwrap_or(0).into()),
            "dequeue" => return Some(self.queues.get_mut(&key).and_then(VecDeque::pop_front).unwrap_or_default()),
            "enqueue" => self.queues.entry(key).or_default().push_back(op.value.clone()),
            "increment" => *self.counters.entry(key).or_default() += op.value.as_int()?,
            _ => return None,
        }
        Some(Value::Nil)
    }
}

impl System for RpcServer {
    type Config = Config;
    type Message = ();
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config { cache: options.choice("deduplication") }
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        RpcServer { config: config.into(), counters: BTreeMap::new(), queues: BTreeMap::new(), cache: BTreeMap::new() }
    }

    fn recover(&mut self, record: Record, cx: &Cx<Self>) {
        let cached = match record {
            Record::Call(op, origin) => origin.zip(self.execute(&op)),
            Record::Result(origin, result) => Some((origin, result)),
        };
        let is_kept = |client: u64| cx.has_bug("replay-caches-first-reply") && self.cache.contains_key(&client);
        if let Some((origin, result)) = cached.filter(|(origin, _)| !is_kept(origin.client)) {
            self.cache.insert(origin.client, (origin, result));
        }
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<Record>> {
        let call =
            |function, key: &Value, value| Record::Call(Op::on(Function::named(function), key.clone(), value), None);
        let counters = self.counters.iter().map(|(key, sum)| call("increment", key, Value::Int(*sum)));
        let queues =
            self.queues.iter().flat_map(|(key, queue)| queue.iter().map(move |one| call("enqueue", key, one.clone())));
        let cache =
            self.cache.values().filter(|_| self.config.cache == "disk" && !cx.has_bug("compaction-drops-replies"));
        Some(
            counters
                .chain(queues)
                .chain(cache.map(|(origin, result)| Record::Result(*origin, result.clone())))
                .collect(),
        )
    }

    fn request(&mut self, id: RequestId, &Request { ref op, origin }: &Request, cx: &mut Cx<Self>) -> Option<()> {
        match self.cache.get(&origin.client) {
            Some((last, result)) if *last == origin => cx.ok(id, result.clone()),
            // The call was delayed, and its client has since made a later one.
            Some((last, _)) if *last > origin => cx.respond(id, Reply::refused(Disposition::Unknown, "superseded")),
            _ => {
                let result = self.execute(op)?;
                if self.config.cache != "nothing" {
                    self.cache.insert(origin.client, (origin, result.clone()));
                }
                if !op.f.is_read() {
                    cx.log(Record::Call(op.clone(), (self.config.cache == "disk").then_some(origin)));
                }
                cx.ok(id, result);
            }
        }
        Some(())
    }

    fn receive(&mut self, _from: Caller, (): (), _cx: &mut Cx<Self>) {}

    fn status(&self) -> Status {
        own_role("server")
    }
}

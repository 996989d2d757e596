//! A server that executes each call on arrival and responds once its effect is durable.

use std::collections::VecDeque;

use duress_collections::SortedMap;
use duress_core::history::{Function, Op, Value};
use duress_target_api::client::Disposition;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Reply, RequestOrigin, Role, RoleName,
    Status,
};
use serde::{Deserialize, Serialize};

/// The configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The storage of the deduplication table.
    pub remembers: DedupStorage,
}

/// The storage for the last response to each client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DedupStorage {
    /// On disk, in the same record as the operation.
    Disk,
    /// In memory, and lost on restart.
    Memory,
    /// No deduplication.
    Nothing,
}

/// A call.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The client and sequence number.
    pub who: RequestOrigin,
    /// The operation.
    pub op: Op,
}

/// The log record of an executed call.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The operation.
    pub op: Op,
    /// The client and sequence number, if deduplication is durable.
    pub who: Option<RequestOrigin>,
}

/// The server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RpcServer {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    counters: SortedMap<Value, i64>,
    queues: SortedMap<Value, VecDeque<Value>>,
    /// The last sequence number and response for each client.
    last_replies: SortedMap<u64, (u64, Reply)>,
}

impl Machine for RpcServer {
    type Config = Config;
    type Message = ();
    type Record = Record;
    type Timer = ();
    type Request = Request;
    type Response = Reply;

    fn new(config: &Config, me: NodeId) -> Self {
        RpcServer {
            config: config.clone(),
            me,
            journal: Journal::default(),
            counters: SortedMap::new(),
            queues: SortedMap::new(),
            last_replies: SortedMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => {
                for Record { op, who: origin } in recovered {
                    let reply = self.execute(&op);
                    if let Some(origin) = origin {
                        self.last_replies.insert(origin.client, (origin.sequence, reply));
                    }
                }
                effects.observe(Observation::Status(self.status(now)));
            }
            Input::Request { id, request: Request { who: origin, op } } => {
                let response = match self.last_replies.get(&origin.client) {
                    Some((last, reply)) if *last == origin.sequence => reply.clone(),
                    // The call was delayed, and its client has since made a later one.
                    Some((last, _)) if *last > origin.sequence => Reply::refused(Disposition::Unknown, "superseded"),
                    _ => self.call(origin, op, effects),
                };
                self.journal.when_durable(Effect::Respond { id, response }, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Message { .. } | Input::Timer(()) | Input::Fenced { .. } => {}
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status::from_role(Role::Own(RoleName("server")))
    }
}

impl RpcServer {
    fn call(&mut self, origin: RequestOrigin, op: Op, effects: &mut Effects<Self>) -> Reply {
        let reply = self.execute(&op);
        if self.config.remembers != DedupStorage::Nothing {
            self.last_replies.insert(origin.client, (origin.sequence, reply.clone()));
        }
        if !op.f.is_read() {
            let origin = (self.config.remembers == DedupStorage::Disk).then_some(origin);
            self.journal.append(Record { op, who: origin }, effects);
        }
        reply
    }

    /// Executes an operation without deduplication.
    fn execute(&mut self, op: &Op) -> Reply {
        let key = op.key.clone().unwrap_or_default();
        let result = match op.f {
            Function::Enqueue => {
                self.queues.entry(key).or_default().push_back(op.value.clone());
                Value::Nil
            }
            Function::Dequeue => self.queues.get_mut(&key).and_then(VecDeque::pop_front).unwrap_or_default(),
            Function::Read => Value::Int(self.counters.get(&key).copied().unwrap_or(0)),
            _ => match op.value.as_int().filter(|_| op.name() == "increment") {
                Some(by) => {
                    *self.counters.entry(key).or_default() += by;
                    Value::Nil
                }
                None => return Reply::refused(Disposition::Fail, "not-supported"),
            },
        };
        Reply::ok(result).by(self.me, None)
    }
}

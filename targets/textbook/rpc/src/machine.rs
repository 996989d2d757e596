//! A server that executes each call on arrival and responds once its effect is durable.

use std::collections::{BTreeMap, VecDeque};

use duress_core::history::{Function, Op, Value};
use duress_target_api::client::Disposition;
use duress_target_api::{
    Asker, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Reading, Reply, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

/// The configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The storage of the deduplication table.
    pub remembers: Remembers,
}

/// The storage for the last response to each client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Remembers {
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
    pub who: Asker,
    /// The operation.
    pub op: Op,
}

/// The log record of an executed call.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The operation.
    pub op: Op,
    /// The client and sequence number, if deduplication is durable.
    pub who: Option<Asker>,
}

/// The server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Calls {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    numbers: BTreeMap<Value, i64>,
    queues: BTreeMap<Value, VecDeque<Value>>,
    /// The last sequence number and response for each client.
    answered: BTreeMap<u64, (u64, Reply)>,
}

impl Machine for Calls {
    type Config = Config;
    type Message = ();
    type Record = Record;
    type Timer = ();
    type Request = Request;
    type Response = Reply;

    fn new(config: &Config, me: NodeId) -> Self {
        Calls {
            config: config.clone(),
            me,
            journal: Journal::default(),
            numbers: BTreeMap::new(),
            queues: BTreeMap::new(),
            answered: BTreeMap::new(),
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        match input {
            Input::Started { recovered } => {
                for Record { op, who } in recovered {
                    let reply = self.carry_out(&op);
                    if let Some(who) = who {
                        self.answered.insert(who.client, (who.sequence, reply));
                    }
                }
                effects.observe(Observation::Status(self.status(now)));
            }
            Input::Request { id, request: Request { who, op } } => {
                let response = match self.answered.get(&who.client) {
                    Some((last, reply)) if *last == who.sequence => reply.clone(),
                    // The call was delayed, and its client has since made a later one.
                    Some((last, _)) if *last > who.sequence => Reply::refused(Disposition::Unknown, "superseded"),
                    _ => self.call(who, op, effects),
                };
                self.journal.when_durable(Effect::Respond { id, response }, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Message { .. } | Input::Timer(()) | Input::Fenced { .. } => {}
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status::of(Role::Own(RoleName("server")))
    }
}

impl Calls {
    fn call(&mut self, who: Asker, op: Op, effects: &mut Effects<Self>) -> Reply {
        let reply = self.carry_out(&op);
        if self.config.remembers != Remembers::Nothing {
            self.answered.insert(who.client, (who.sequence, reply.clone()));
        }
        if !op.f.reads() {
            let who = (self.config.remembers == Remembers::Disk).then_some(who);
            self.journal.append(Record { op, who }, effects);
        }
        reply
    }

    /// Executes an operation without deduplication.
    fn carry_out(&mut self, op: &Op) -> Reply {
        let key = op.key.clone().unwrap_or_default();
        let result = match op.f {
            Function::Enqueue => {
                self.queues.entry(key).or_default().push_back(op.value.clone());
                Value::Nil
            }
            Function::Dequeue => self.queues.get_mut(&key).and_then(VecDeque::pop_front).unwrap_or_default(),
            Function::Read => Value::Int(self.numbers.get(&key).copied().unwrap_or(0)),
            _ => match op.value.as_int().filter(|_| op.name() == "increment") {
                Some(by) => {
                    *self.numbers.entry(key).or_default() += by;
                    Value::Nil
                }
                None => return Reply::refused(Disposition::Fail, "not-supported"),
            },
        };
        Reply::ok(result).by(self.me, None)
    }
}

//! The protocol as a pure state machine. It must not use clocks, threads, sockets or files.

use std::collections::BTreeMap;

use duress_core::history::{Op, Value};
use duress_target_api::client::Disposition;
use duress_target_api::{ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Reply};
use serde::{Deserialize, Serialize};

/// The node that serves all requests.
const PRIMARY: NodeId = NodeId(0);

/// The configuration, which is identical on every node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
}

/// A register update, used both as a log record and as a replication message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Set {
    key: Option<Value>,
    value: Value,
}

/// The state of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    me: NodeId,
    nodes: u16,
    registers: BTreeMap<Option<Value>, Value>,
    journal: Journal<Node>,
}

impl Machine for Node {
    type Config = Config;
    type Message = Set;
    type Record = Set;
    type Timer = ();
    type Request = Op;
    type Response = Reply;

    fn new(config: &Config, me: NodeId) -> Node {
        Node { me, nodes: config.nodes, registers: BTreeMap::new(), journal: Journal::default() }
    }

    fn step(&mut self, input: Input<Node>, _now: ClockReading, effects: &mut Effects<Node>) {
        match input {
            Input::Started { recovered } => {
                self.registers = recovered.into_iter().map(|set| (set.key, set.value)).collect();
            }
            Input::Message { message: Set { key, value }, .. } => {
                self.registers.insert(key, value);
            }
            Input::Request { id, .. } if self.me != PRIMARY => {
                effects.respond(id, Reply::refused(Disposition::Redirect(PRIMARY), "not-the-primary"));
            }
            Input::Request { id, request: op } => {
                let response = if op.f.is_read() {
                    Reply::ok(self.registers.get(&op.key).cloned().unwrap_or_default())
                } else {
                    self.set(Set { key: op.key, value: op.value }, effects);
                    Reply::ok(Value::Nil)
                };
                // Respond only once the log is durable, so that a crash cannot undo an observed value.
                self.journal.when_durable(Effect::Respond { id, response }, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Timer(()) | Input::Fenced { .. } => {}
        }
    }
}

impl Node {
    fn set(&mut self, set: Set, effects: &mut Effects<Node>) {
        self.registers.insert(set.key.clone(), set.value.clone());
        self.journal.append(set.clone(), effects);
        for other in (0..self.nodes).map(NodeId).filter(|other| *other != self.me) {
            effects.send(other, set.clone());
        }
    }
}

//! The protocol: what a node does with what happens to it. No clock, thread, socket or file.

use std::collections::BTreeMap;

use duress_history::{Op, Value};
use duress_machine::client::Disposition;
use duress_machine::{Effect, Effects, Input, Journal, Machine, NodeId, Reading, Reply};
use serde::{Deserialize, Serialize};

/// The node that keeps the registers.
const KEEPER: NodeId = NodeId(0);

/// The same on every node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// How many nodes.
    pub nodes: u16,
}

/// A register's new value: a record of the log, and a message to the others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Set {
    key: Option<Value>,
    value: Value,
}

/// A node.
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

    fn step(&mut self, input: Input<Node>, _now: Reading, effects: &mut Effects<Node>) {
        match input {
            Input::Started { recovered } => {
                self.registers = recovered.into_iter().map(|set| (set.key, set.value)).collect();
            }
            Input::Message { message: Set { key, value }, .. } => {
                self.registers.insert(key, value);
            }
            Input::Request { id, .. } if self.me != KEEPER => {
                effects.respond(id, Reply::refused(Disposition::Redirect(KEEPER), "not-the-keeper"));
            }
            Input::Request { id, request: op } => {
                let response = if op.f.reads() {
                    Reply::ok(self.registers.get(&op.key).cloned().unwrap_or_default())
                } else {
                    self.set(Set { key: op.key, value: op.value }, effects);
                    Reply::ok(Value::Nil)
                };
                // Nobody hears of anything that a crash could take back.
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

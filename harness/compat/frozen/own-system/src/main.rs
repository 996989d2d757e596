//! Registers that one node keeps and all others mirror, and the whole of Duress for them.

use std::collections::BTreeMap;
use std::process::ExitCode;

use duress::prelude::*;
use serde::{Deserialize, Serialize};

/// The node that takes the writes.
const KEEPER: NodeId = NodeId(0);

/// What can be chosen: `--set target.reads=anywhere`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Config {
    nodes: u16,
    reads_anywhere: bool,
}

/// A register's new value: what the keeper logs, and what it tells the mirrors.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Set {
    key: Option<Value>,
    value: Value,
}

/// A node: no clock, thread, socket or file. It is told what happens and says what is to be done.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    me: NodeId,
    config: Config,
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
        Node { me, config: config.clone(), registers: BTreeMap::new(), journal: Journal::default() }
    }

    fn step(&mut self, input: Input<Node>, _now: Reading, effects: &mut Effects<Node>) {
        match input {
            Input::Started { recovered } => {
                self.registers = recovered.into_iter().map(|set| (set.key, set.value)).collect();
            }
            Input::Message { message: Set { key, value }, .. } => {
                self.registers.insert(key, value);
            }
            Input::Request { id, request: op } => {
                let here = self.me == KEEPER || (op.f.reads() && self.config.reads_anywhere);
                let response = if !here {
                    Reply::refused(Disposition::Redirect(KEEPER), "not-the-keeper")
                } else if op.f.reads() {
                    Reply::ok(self.registers.get(&op.key).cloned().unwrap_or_default())
                } else {
                    let set = Set { key: op.key, value: op.value };
                    self.registers.insert(set.key.clone(), set.value.clone());
                    self.journal.append(set.clone(), effects);
                    (1..self.config.nodes).for_each(|mirror| effects.send(NodeId(mirror), set.clone()));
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

/// What the system says of itself.
struct Mirrors;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 3),
    Opt::choice("reads", &[("keeper", "the keeper"), ("anywhere", "every node")], "Who answers reads."),
];

impl Target for Mirrors {
    fn name(&self) -> &'static str {
        "mirrors"
    }

    fn about(&self) -> &'static str {
        "registers that one node keeps and all others mirror"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<Facts, Problem> {
        let groups = vec![Group::servers(options.integer("nodes") as u16)];
        let sticky = options.choice("reads") == "keeper";
        Ok(Facts { groups, sticky, functions: (&["read", "write"]).into(), ..Facts::default() })
    }
}

impl Protocol for Node {
    fn target() -> &'static dyn Target {
        &Mirrors
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config { nodes: options.integer("nodes") as u16, reads_anywhere: options.choice("reads") == "anywhere" }
    }

    fn request(_who: Asker, op: &Op) -> Option<Op> {
        ["read", "write"].contains(&op.name()).then(|| op.clone())
    }

    fn reply(_op: &Op, response: &Reply) -> Reply {
        response.clone()
    }
}

static TARGETS: Kits = &[&Machines::<Node>::new()];

fn main() -> ExitCode {
    duress::main(TARGETS)
}

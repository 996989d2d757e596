//! A minimal Duress target: one primary stores registers and copies each write to its mirrors.

use std::collections::BTreeMap;

use duress::target::prelude::*;
use serde::{Deserialize, Serialize};

/// The node that accepts writes.
const PRIMARY: NodeId = NodeId(0);

/// The configuration shared by all nodes, built from the target's options.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Config {
    nodes: u16,
    reads_anywhere: bool,
}

/// A register's new value. The primary logs it and sends it to the mirrors.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Set {
    key: Option<Value>,
    value: Value,
}

/// A pure state machine that turns inputs into effects. The derives enable model checking.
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

    fn step(&mut self, input: Input<Node>, _now: ClockReading, effects: &mut Effects<Node>) {
        match input {
            Input::Started { recovered } => {
                self.registers = recovered.into_iter().map(|set| (set.key, set.value)).collect();
            }
            Input::Message { message: Set { key, value }, .. } => {
                self.registers.insert(key, value);
            }
            Input::Request { id, request: op } => {
                let here = self.me == PRIMARY || (op.f.is_read() && self.config.reads_anywhere);
                let response = if !here {
                    Reply::refused(Disposition::Redirect(PRIMARY), "not-the-primary")
                } else if op.f.is_read() {
                    Reply::ok(self.registers.get(&op.key).cloned().unwrap_or_default())
                } else {
                    let set = Set { key: op.key, value: op.value };
                    self.registers.insert(set.key.clone(), set.value.clone());
                    self.journal.append(set.clone(), effects);
                    (1..self.config.nodes).for_each(|mirror| effects.send(NodeId(mirror), set.clone()));
                    Reply::ok(Value::Nil)
                };
                // Reply only after the log is synced, so that a crash cannot undo an acknowledged write.
                self.journal.when_durable(Effect::Respond { id, response }, effects);
            }
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Timer(()) | Input::Fenced { .. } => {}
        }
    }
}

/// The target's name, options and guarantees.
struct Mirrors;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 3),
    Opt::choice("reads", &[("primary", "the primary"), ("anywhere", "every node")], "The nodes that serve reads."),
];

impl Target for Mirrors {
    fn name(&self) -> &'static str {
        "mirrors"
    }

    fn about(&self) -> &'static str {
        "registers stored on one node and mirrored by the others"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let groups = vec![Group::servers(options.integer("nodes") as u16)];
        let sticky = options.choice("reads") == "primary";
        Ok(TargetFacts { groups, sticky, functions: (&["read", "write"]).into(), ..TargetFacts::default() })
    }
}

impl Protocol for Node {
    fn target() -> &'static dyn Target {
        &Mirrors
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config { nodes: options.integer("nodes") as u16, reads_anywhere: options.choice("reads") == "anywhere" }
    }

    fn request(_caller: RequestOrigin, op: &Op) -> Option<Op> {
        ["read", "write"].contains(&op.name()).then(|| op.clone())
    }

    fn reply(_op: &Op, response: &Reply) -> Reply {
        response.clone()
    }
}

/// The targets of this package.
pub static TARGETS: Targets = &[&Machines::<Node>::new()];

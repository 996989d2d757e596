//! The `chord` target: options, guarantees and the nodes' identifiers.

use std::time::Duration;

use duress_collections::SharedSort;
use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{Description, MAX_NODES, base_facts, rpc_timeout};

pub(super) static TARGET: Description = Description {
    name: "chord",
    about: "Chord lookups with successor lists, fingers and stabilization",
    family: "naming",
    options: &[
        Opt::nodes(2..=MAX_NODES, 8),
        Opt::integer("successors", 1..=32, 3, "Length of a node's successor list."),
        Opt::choice(
            "ownership",
            &[
                ("successor", "a key belongs to the first node at or after it"),
                ("mixed", "every second node claims the keys after its identifier instead"),
            ],
            "The rule by which nodes assign keys.",
        ),
        Opt::choice(
            "spacing",
            &[("hashed", "random identifiers"), ("even", "identifiers at equal distances")],
            "Placement of the nodes on the ring. Their names are always in ring order.",
        ),
        Opt::millis("stabilize_every", 10..=60_000, 100, "Interval at which a node checks its successor."),
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
    ],
    facts,
};

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["lookup", "claim"]);
    facts.synchronous = true;
    facts.settle = options.duration("rpc_timeout") * 3 + options.duration("stabilize_every") * 8;
    facts.promises = "once the ring is at rest, each key has one owner, and lookups return it".into();
    facts.assumes = "the network is never partitioned, and some node of each successor list stays up".into();
    if options.choice("ownership") == "mixed" {
        facts.rules.push(Rule::breaks("keys have two owners or none", "nodes disagree on the ownership rule"));
    }
    Ok(facts)
}

pub struct Config {
    /// The identifier of each node. Invariant: strictly ascending.
    ids: Vec<u32>,
    pub(super) successors: usize,
    pub(super) is_mixed: bool,
    pub(super) stabilize_every: Duration,
    /// The silence after which a node forgets its predecessor.
    pub(super) predecessor_timeout: Duration,
}

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        let nodes = options.integer("nodes");
        let is_even = options.choice("spacing") == "even";
        let draw =
            |node: u64| if is_even { (node << 32) / nodes } else { seed.decide(&[node]).below((1 << 32) - nodes) };
        let mut ids: Vec<u32> = (0..nodes).map(|node| draw(node) as u32).collect();
        ids.shared_sort();
        for index in 1..ids.len() {
            ids[index] = ids[index].max(ids[index - 1] + 1);
        }
        let stabilize_every = options.duration("stabilize_every");
        Config {
            ids,
            successors: options.integer("successors").min(nodes - 1) as usize,
            is_mixed: options.choice("ownership") == "mixed",
            stabilize_every,
            predecessor_timeout: stabilize_every + options.duration("rpc_timeout"),
        }
    }

    pub(super) fn nodes(&self) -> u16 {
        self.ids.len() as u16
    }

    pub(super) fn id(&self, node: NodeId) -> u32 {
        self.ids.get(usize::from(node.0)).copied().unwrap_or_default()
    }

    /// The owner of `key` while all nodes are up.
    pub(super) fn initial_owner(&self, key: u32) -> NodeId {
        NodeId(self.ids.partition_point(|id| *id < key) as u16 % self.nodes())
    }
}

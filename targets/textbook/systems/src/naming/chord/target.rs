//! The `chord` target: options, guarantees and the nodes' identifiers.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance, Value};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, SPARES, bug, founders, rpc_timeout};

use crate::naming::dht::{self, HAND_OVER, REPLICAS, REPUBLISH};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "chord",
    about: "Chord lookups with successor lists, fingers and stabilization, and a store on top",
    family: "naming",
    options: &[
        Opt::nodes(2..=MAX_NODES, 8),
        SPARES,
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
        REPLICAS
            .or("2, or 1 with one successor", |draft| Value::Integer(draft.integer("successors").unwrap_or(2).min(2))),
        REPUBLISH,
        HAND_OVER,
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
        Opt::bug(),
    ],
    facts,
}
.with(&[bug("predecessor-never-expires", "A node keeps recommending a predecessor that has crashed.")], tolerance);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    if options.integer("replicas") > options.integer("successors") {
        return Err(OptionError::new(&["replicas", "successors"], "target.replicas exceeds target.successors"));
    }
    let mut facts = dht::facts(options, &["lookup", "claim"])?;
    facts.settle = facts.settle.max(stabilization_time(options));
    facts.promises =
        "once the ring is at rest, each key has one owner, and lookups return it; stored keys are found".into();
    facts.assumes = "the network is never partitioned, and some node of each successor list stays up".into();
    if options.choice("ownership") == "mixed" {
        facts.rules.push(Rule::breaks("keys have two owners or none", "nodes disagree on the ownership rule"));
    }
    Ok(facts)
}

fn stabilization_time(options: &Opts) -> Duration {
    options.duration("rpc_timeout") * 3 + options.duration("stabilize_every") * 8
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let mut tolerance = dht::tolerance(options)?;
    tolerance.recovery = tolerance.recovery.max(stabilization_time(options));
    let has_fallback = options.integer("successors") > 1 && founders(options) > 2;
    tolerance.faults.retain(|(kind, _)| *kind != "kill" || has_fallback);
    Some(tolerance)
}

#[derive(Clone, Debug, Hash)]
pub struct Ring {
    /// The identifier of each node. Invariant: strictly ascending.
    ids: Vec<u32>,
    pub(super) successors: usize,
    pub(super) is_mixed: bool,
    pub(super) stabilize_every: Duration,
}

impl Ring {
    pub(super) fn new(options: &Opts, seed: Seed) -> Ring {
        let nodes = options.integer("nodes");
        let is_even = options.choice("spacing") == "even";
        let draw =
            |node: u64| if is_even { (node << 32) / nodes } else { seed.decide(&[node]).below((1 << 32) - nodes) };
        let mut ids: Vec<u32> = (0..nodes).map(|node| draw(node) as u32).collect();
        ids.sort();
        for index in 1..ids.len() {
            ids[index] = ids[index].max(ids[index - 1] + 1);
        }
        let successors = options.integer("successors") as usize;
        let is_mixed = options.choice("ownership") == "mixed";
        Ring { ids, successors, is_mixed, stabilize_every: options.duration("stabilize_every") }
    }

    pub(super) fn id(&self, node: NodeId) -> u32 {
        self.ids.get(usize::from(node.0)).copied().unwrap_or_default()
    }

    /// The owner of `key` if the first `members` nodes form the ring.
    pub(super) fn owner(&self, key: u32, members: u16) -> NodeId {
        NodeId(self.ids[..members.into()].partition_point(|id| *id < key) as u16 % members)
    }
}

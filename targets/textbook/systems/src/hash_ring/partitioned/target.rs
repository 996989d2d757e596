//! The `hash-ring` target: options, guarantees and replica placement.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, SPARES, base_facts, bug, compact_after, founders,
    helpers, rpc_timeout,
};

use crate::hash_ring::ring::Ring;

/// Succeeds once no membership change is in progress, and the node reaches the other owners of its keys.
pub(super) const PROBE: &str = "ping-owners";

pub(super) static TARGET: ExtendedDescription = Description {
    name: "hash-ring",
    about: "consistent hashing with virtual nodes, racks, membership changes and repair",
    family: "storage",
    options: &[
        Opt::nodes(2..=MAX_NODES - 1, 4),
        SPARES,
        Opt::integer("virtual_nodes", 1..=256, 64, "Tokens per node."),
        Opt::integer("replicas", 1..=8, 2, "Number of nodes that store a key."),
        Opt::integer("racks", 1..=MAX_NODES, 2, "Number of racks. Nodes are assigned to them in turn."),
        Opt::flag("rack_aware", true, "Whether the replicas of a key are in different racks."),
        Opt::flag("repair", true, "Whether nodes rebuild the replicas that other nodes have lost."),
        Opt::millis("repair_every", 10..=10_000, 1_000, "Interval at which the owners of a key compare their keys."),
        rpc_timeout(400),
        Opt::attempt_timeout(2_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with(&[bug("only-primary-repairs", "Only the first owner of a key replaces its lost replicas.")], tolerance);

fn repair_time(options: &Opts) -> Duration {
    options.duration("repair_every") * 2 + options.duration("rpc_timeout") * 2
}

fn spans_racks(options: &Opts) -> bool {
    options.flag("rack_aware") && options.integer("racks").min(options.integer("replicas")) > 1
}

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let [nodes, spares, replicas] = ["nodes", "spares", "replicas"].map(|name| options.integer(name));
    if replicas + spares > nodes {
        let message = format!("{nodes} nodes with {spares} spares are too few for {replicas} replicas");
        return Err(OptionError::new(&["nodes", "spares", "replicas"], message));
    }
    let mut facts = base_facts(options, &["store", "fetch", "holdings", PROBE]);
    facts.groups.push(helpers("coordinators", "m", 1));
    (facts.probe, facts.settle) = (PROBE, repair_time(options));
    facts.promises = "no acknowledged key is lost when nodes join or leave, and lost replicas are rebuilt".into();
    facts.assumes = format!(
        "the coordinator keeps its disk, and only one rack loses disks until all nodes have been connected for {:?}",
        facts.settle
    )
    .into();
    if !spans_racks(options) {
        facts.rules.push(Rule::breaks("the loss of a rack loses keys", "all replicas of a key can share a rack"));
    }
    if !options.flag("repair") {
        facts.rules.push(Rule::breaks("disk losses add up", "lost replicas are never rebuilt"));
    }
    Ok(facts)
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let wipe = (options.integer("replicas") > 1).then_some(("wipe", options.duration("rpc_timeout")));
    let replace = (options.integer("replicas") < founders(options).into()).then_some(("replace-node", Duration::ZERO));
    Some(Tolerance::new(wipe.into_iter().chain(replace), repair_time(options)))
}

pub struct Config {
    pub(super) ring: Ring,
    pub(super) nodes: u16,
    pub(super) spares: Vec<NodeId>,
    pub(super) replicas: usize,
    /// The number of racks that placement knows of.
    racks: u16,
    pub(super) repair_every: Option<Duration>,
}

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        let nodes = options.integer("nodes") as u16;
        Config {
            ring: Ring::new(seed, nodes, options.integer("virtual_nodes")),
            nodes,
            spares: (founders(options)..nodes).map(NodeId).collect(),
            replicas: options.integer("replicas") as usize,
            racks: if options.flag("rack_aware") { options.integer("racks") as u16 } else { 1 },
            repair_every: options.flag("repair").then(|| options.duration("repair_every")),
        }
    }

    pub(super) fn coordinator(&self) -> NodeId {
        NodeId(self.nodes)
    }

    /// The replicas of a key: the next members in different racks, and then any next members. The first is the primary.
    pub(super) fn owners(&self, key: u64, absent: &[NodeId]) -> Vec<NodeId> {
        let mut owners: Vec<NodeId> = Vec::new();
        for groups in [self.racks, self.nodes] {
            for node in self.ring.walk(self.ring.position(key)) {
                if owners.len() >= self.replicas.min(groups.into()) {
                    break;
                }
                if !absent.contains(&node) && owners.iter().all(|owner| owner.0 % groups != node.0 % groups) {
                    owners.push(node);
                }
            }
        }
        owners
    }
}

//! The `erasure` target: options and guarantees.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance, Value};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, base_facts, bug, rpc_timeout};

use super::code::Code;

/// Succeeds if the node reaches all nodes with which it shares objects.
pub(super) const PROBE: &str = "ping-neighbours";

pub(super) static TARGET: ExtendedDescription = Description {
    name: "erasure",
    about: "an erasure-coded store with XOR parity, a Reed-Solomon code or an LT code",
    family: "storage",
    options: &[
        Opt::nodes(2..=MAX_NODES, 6),
        Opt::choice(
            "code",
            &[
                ("reed-solomon", "any data_shards of the shards restore an object"),
                ("xor", "one parity shard, as in RAID 5"),
                ("lt", "a rateless code, which needs larger shards for the same guarantee"),
            ],
            "The erasure code.",
        ),
        Opt::integer("data_shards", 1..=8, 4, "Number of shards that restore an object."),
        Opt::integer("parity_shards", 1..=3, 2, "Number of further shards, which is the number of tolerated losses.")
            .or("1 for xor, otherwise 2", |draft| {
                Value::Integer(if draft.choice("code") == Some("xor") { 1 } else { 2 })
            }),
        Opt::integer("object_size", 16..=16_384, 512, "Size of an object in bytes."),
        Opt::flag("checksums", true, "Whether a shard with a wrong checksum counts as lost."),
        Opt::integer("corrupt_nodes", 0..=MAX_NODES, 0, "Number of nodes, from n1, that flip a bit in each shard."),
        Opt::flag("repair", true, "Whether a node rebuilds the shards that it lacks."),
        Opt::millis("repair_every", 10..=10_000, 1_000, "Interval at which a node looks for missing shards."),
        rpc_timeout(400),
        Opt::attempt_timeout(2_000),
        Opt::bug(),
    ],
    facts,
}
.with(
    &[bug("rebuild-copies-first-shard", "A node rebuilds the first shard of an object, whichever it has lost.")],
    tolerance,
);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let [nodes, data, parity, corrupt] =
        ["nodes", "data_shards", "parity_shards", "corrupt_nodes"].map(|name| options.integer(name));
    if data + parity > nodes {
        let message = format!("{} shards need as many nodes, but there are {nodes}", data + parity);
        return Err(OptionError::new(&["nodes", "data_shards", "parity_shards"], message));
    }
    if corrupt > nodes {
        return Err(OptionError::new(&["corrupt_nodes", "nodes"], "target.corrupt_nodes exceeds target.nodes"));
    }
    if options.choice("code") == "xor" && parity != 1 {
        return Err(OptionError::new(&["parity_shards", "code"], "the xor code has exactly one parity shard"));
    }
    let mut facts = base_facts(options, &["store", "fetch", "holdings", PROBE]);
    (facts.probe, facts.settle) = (PROBE, repair_time(options));
    facts.promises = "every acknowledged object can be read back intact, and lost shards are rebuilt".into();
    facts.assumes = format!(
        "at most {parity} of an object's shards are lost or corrupt until all nodes have been connected for {:?}",
        facts.settle
    )
    .into();
    if !options.flag("checksums") {
        facts.rules.push(Rule::breaks("a corrupt shard corrupts its object", "an erasure code does not detect errors"));
    }
    if corrupt > parity {
        facts
            .rules
            .push(Rule::breaks("objects can be unreadable", "more nodes corrupt shards than the code tolerates"));
    }
    if !options.flag("repair") {
        facts.rules.push(Rule::breaks("disk losses add up", "lost shards are never rebuilt"));
    }
    Ok(facts)
}

fn repair_time(options: &Opts) -> Duration {
    options.duration("repair_every") * 2 + options.duration("rpc_timeout") * 2
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let has_margin = options.integer("corrupt_nodes") < options.integer("parity_shards");
    has_margin.then(|| Tolerance::new([("wipe", options.duration("rpc_timeout"))], repair_time(options)))
}

pub struct Config {
    seed: Seed,
    nodes: u16,
    pub(super) code: Code,
    pub(super) object_size: usize,
    pub(super) has_checksums: bool,
    pub(super) corrupt_nodes: u16,
    pub(super) repair_every: Option<Duration>,
}

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        let [data, parity] = ["data_shards", "parity_shards"].map(|name| options.integer(name) as usize);
        Config {
            seed,
            nodes: options.integer("nodes") as u16,
            code: Code::new(options.choice("code"), data, parity, seed),
            object_size: options.integer("object_size") as usize,
            has_checksums: options.flag("checksums"),
            corrupt_nodes: options.integer("corrupt_nodes") as u16,
            repair_every: options.flag("repair").then(|| options.duration("repair_every")),
        }
    }

    /// The other nodes that hold shards of the same objects as `me`.
    pub(super) fn neighbours(&self, me: NodeId) -> impl Iterator<Item = NodeId> {
        let steps = (1..self.nodes).filter(|step| usize::from(*step.min(&(self.nodes - step))) < self.code.shards());
        steps.map(move |step| NodeId((me.0 + step) % self.nodes))
    }

    /// The nodes that hold an object's shards, in order.
    pub(super) fn holders(&self, key: u64) -> impl Iterator<Item = NodeId> {
        let first = self.seed.decide(&[key]).below(self.nodes.into()) as u16;
        (0..self.code.shards() as u16).map(move |shard| NodeId((first + shard) % self.nodes))
    }
}

//! The `snapshot` target: options, guarantees and channels.

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Value};
use duress_target_api::NodeId;
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, base_facts, bug, compact_after, peers, rpc_timeout,
};

/// The largest cluster with a channel between any two nodes. A snapshot needs a marker on each.
const MAX_COMPLETE: u64 = 64;

pub(super) static TARGET: ExtendedDescription = Description {
    name: "snapshot",
    about: "Chandy-Lamport snapshots of accounts that transfer money",
    family: "time",
    options: &[
        Opt::nodes(2..=MAX_NODES, 4),
        Opt::choice(
            "channels",
            &[("complete", "from every node to every other"), ("ring", "from every node to the next")],
            "The channels that carry money and markers.",
        )
        .or("complete up to 64 nodes, otherwise ring", |draft| {
            Value::Name(if draft.integer("nodes") > Some(MAX_COMPLETE) { "ring" } else { "complete" })
        }),
        Opt::flag("record_channels", true, "Whether a snapshot includes the money in transit."),
        rpc_timeout(400),
        Opt::attempt_timeout(4_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug("compaction-drops-recordings", "Log compaction omits the snapshots in progress.")]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    if options.choice("channels") == "complete" && options.integer("nodes") > MAX_COMPLETE {
        let message = format!("complete channels are limited to {MAX_COMPLETE} nodes");
        return Err(OptionError::new(&["channels", "nodes"], message).suggest("use target.channels: ring"));
    }
    let mut facts = base_facts(options, &["remit", "snapshot"]);
    facts.promises = "every snapshot contains exactly the initial amount of money".into();
    if !options.flag("record_channels") {
        facts.rules.push(Rule::breaks("snapshots lose money", "transfers in transit are in no account"));
    }
    Ok(facts)
}

pub struct Config {
    pub(super) nodes: u16,
    is_ring: bool,
    pub(super) records_channels: bool,
}

impl Config {
    pub(super) fn new(options: &Opts) -> Config {
        let is_ring = options.choice("channels") == "ring";
        let records_channels = options.flag("record_channels");
        Config { nodes: options.integer("nodes") as u16, is_ring, records_channels }
    }

    pub(super) fn receivers(&self, node: NodeId) -> Vec<NodeId> {
        if self.is_ring { vec![NodeId((node.0 + 1) % self.nodes)] } else { peers(self.nodes, node).collect() }
    }

    /// The number of channels that lead to each node.
    pub(super) fn degree(&self) -> usize {
        if self.is_ring { 1 } else { usize::from(self.nodes) - 1 }
    }
}

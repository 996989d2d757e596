//! The `dynamo` target: options, guarantees and preference lists.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_core::seed::Seed;
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, SPARES, base_facts, bug, compact_after, founders,
    rpc_timeout,
};

use crate::hash_ring::ring::Ring;

/// Succeeds once a node agrees with its neighbours and its contacts on the members, and has handed over its hints.
/// Messages can stay delayed after a fault has ended, so the time to converge counts only from then.
pub(super) const PROBE: &str = "ping-neighbours";

pub(super) static TARGET: ExtendedDescription = Description {
    name: "dynamo",
    about: "a Dynamo-style ring: sloppy quorums, hinted handoff, vector clocks and anti-entropy",
    family: "storage",
    options: &[
        Opt::nodes(2..=MAX_NODES, 5),
        SPARES,
        Opt::integer("virtual_nodes", 1..=64, 1, "Tokens per node.").hunted(1, 8),
        Opt::integer("replicas", 1..=8, 3, "Number of nodes that store a key, N."),
        Opt::integer("read_quorum", 1..=8, 2, "Replies that a read waits for, R."),
        Opt::integer("write_quorum", 1..=8, 2, "Acknowledgements that a write waits for, W."),
        Opt::flag("sloppy", true, "Whether the next nodes on the ring stand in for unreachable replicas."),
        Opt::choice(
            "conflicts",
            &[
                ("siblings", "keep concurrent versions, and merge them on the next read"),
                ("last-write-wins", "keep the version with the latest wall-clock time"),
            ],
            "Treatment of concurrent writes.",
        ),
        Opt::flag("write_all", true, "Whether a write goes to all replicas. Otherwise it goes to a quorum."),
        Opt::flag("anti_entropy", true, "Whether replicas compare their Merkle trees."),
        Opt::flag("hand_over", true, "Whether a node hands over the keys that it no longer replicates."),
        Opt::millis("repair_every", 10..=60_000, 200, "Interval of anti-entropy and hinted handoff."),
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with(
    &[bug("new-disk-reuses-clock", "A node with a new disk counts its writes from zero under its old name.")],
    tolerance,
);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    for (name, limit) in [("replicas", "nodes"), ("read_quorum", "replicas"), ("write_quorum", "replicas")] {
        if options.integer(name) > options.integer(limit) {
            return Err(OptionError::new(&[name, limit], format!("target.{name} exceeds target.{limit}")));
        }
    }
    if options.integer("replicas") > founders(options).into() {
        return Err(OptionError::new(
            &["spares", "nodes", "replicas"],
            "target.spares leaves fewer nodes than replicas",
        ));
    }
    let mut facts = base_facts(options, &["insert", "list", "inspect", PROBE]);
    facts.probe = PROBE;
    facts.settle = options.duration("repair_every") * 4 + options.duration("rpc_timeout") * 3;
    facts.promises = "replicas converge, and no acknowledged update is lost".into();
    facts.assumes =
        "fewer than write_quorum disks are lost between two repairs; only a fixed membership keeps reads fresh".into();
    if !has_fresh_reads(options) {
        facts.rules.push(Rule::costs("reads can be stale", "read and write quorums need not intersect"));
    }
    if options.choice("conflicts") == "last-write-wins" {
        facts.rules.push(Rule::breaks("concurrent updates are lost", "only the latest version is kept"));
    }
    if !options.flag("anti_entropy") {
        facts
            .rules
            .push(Rule::breaks("replicas can stay different", "only hints repair a replica that missed a write"));
    }
    if !options.flag("hand_over") {
        facts.rules.push(Rule::breaks("departures can lose updates", "a node that leaves takes its replicas along"));
    }
    Ok(facts)
}

fn has_fresh_reads(options: &Opts) -> bool {
    !options.flag("sloppy")
        && options.integer("read_quorum") + options.integer("write_quorum") > options.integer("replicas")
}

/// A new or wiped replica answers reads before it has caught up, so strict quorums tolerate neither.
fn tolerance(options: &Opts) -> Option<Tolerance> {
    let wipe = (options.integer("write_quorum") > 1).then_some(("wipe", options.duration("rpc_timeout")));
    let replace = (options.integer("replicas") < founders(options).into()).then_some(("replace-node", Duration::ZERO));
    (!has_fresh_reads(options))
        .then(|| Tolerance::new(wipe.into_iter().chain(replace), options.duration("repair_every") * 4))
}

pub struct Config {
    pub(super) ring: Ring,
    pub(super) nodes: u16,
    pub(super) founders: u16,
    pub(super) replicas: usize,
    pub(super) read_quorum: usize,
    pub(super) write_quorum: usize,
    pub(super) is_sloppy: bool,
    pub(super) keeps_siblings: bool,
    pub(super) writes_all: bool,
    pub(super) has_anti_entropy: bool,
    pub(super) hands_over: bool,
    pub(super) repair_every: Duration,
}

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        Config {
            ring: Ring::new(seed, options.integer("nodes") as u16, options.integer("virtual_nodes")),
            nodes: options.integer("nodes") as u16,
            founders: founders(options),
            replicas: options.integer("replicas") as usize,
            read_quorum: options.integer("read_quorum") as usize,
            write_quorum: options.integer("write_quorum") as usize,
            is_sloppy: options.flag("sloppy"),
            keeps_siblings: options.choice("conflicts") == "siblings",
            writes_all: options.flag("write_all"),
            has_anti_entropy: options.flag("anti_entropy"),
            hands_over: options.flag("hand_over"),
            repair_every: options.duration("repair_every"),
        }
    }
}

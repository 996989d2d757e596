//! The `proof-of-stake` target: options, guarantees and stakes.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, base_facts, bug, compact_after,
};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "proof-of-stake",
    about: "a ledger with stake-weighted leaders, finality votes and slashing; node i has stake i",
    family: "ledgers",
    options: &[
        Opt::nodes(1..=MAX_NODES, 5),
        Opt::millis("slot", 10..=600_000, 100, "Time in which one leader proposes a block."),
        Opt::flag(
            "slashing",
            true,
            "Whether conflicting votes cost the stake. Otherwise all nodes support every fork.",
        ),
        Opt::integer(
            "attackers",
            0..=MAX_NODES,
            0,
            "Number of nodes, from n1, that create and support forks regardless.",
        ),
        Opt::attempt_timeout(4_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug("checkpoint-omits-own-block", "A checkpoint lacks the payments of the block at which it is taken.")]);

pub(super) fn stake(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

/// The stake of the first `nodes` nodes.
pub(super) fn stake_of_first(nodes: u64) -> u64 {
    nodes * (nodes + 1) / 2
}

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let [nodes, attackers] = ["nodes", "attackers"].map(|name| options.integer(name));
    if attackers >= nodes {
        return Err(OptionError::new(&["attackers", "nodes"], "target.attackers leaves no honest validator"));
    }
    let mut facts = base_facts(options, &["pay", "ledger", "stakes"][..if attackers > 0 { 3 } else { 2 }]);
    facts.has_log = true;
    facts.notice = options.duration("slot") / 2;
    facts.promises =
        "all validators finalize one history, and only conflicting votes cost a validator its stake".into();
    facts.assumes = "attackers have less than a third of the stake".into();
    if !options.flag("slashing") {
        facts.rules.push(Rule::breaks("conflicting blocks become final", "voting for every fork costs nothing"));
    } else if 3 * stake_of_first(attackers) >= stake_of_first(nodes) {
        facts.rules.push(Rule::breaks("conflicting blocks can become final", "two quorums may share only attackers"));
    }
    Ok(facts)
}

pub struct Config {
    pub(super) seed: Seed,
    pub(super) nodes: u16,
    pub(super) slot: Duration,
    pub(super) slashes: bool,
    pub(super) attackers: u16,
    /// The number of final blocks that a node keeps.
    pub(super) kept_blocks: usize,
}

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        let [nodes, attackers] = ["nodes", "attackers"].map(|name| options.integer(name) as u16);
        let kept_blocks = (options.integer("compact_after") as usize / 2).max(4);
        Config {
            seed,
            nodes,
            slot: options.duration("slot"),
            slashes: options.flag("slashing"),
            attackers,
            kept_blocks,
        }
    }
}

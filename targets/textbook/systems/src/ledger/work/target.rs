//! The `proof-of-work` target: options and guarantees.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_target_api::NodeId;
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, base_facts, compact_after, helpers,
};

use super::odds::attack_succeeds;

pub(super) static TARGET: ExtendedDescription = Description {
    name: "proof-of-work",
    about: "a longest-chain ledger with confirmations, and optionally a double-spending attacker",
    family: "ledgers",
    options: &[
        Opt::nodes(1..=MAX_NODES, 5),
        Opt::millis("block_interval", 1..=600_000, 150, "Mean time between two blocks of all miners."),
        Opt::integer("confirmations", 1..=100, 6, "Blocks that confirm a payment, including its own."),
        Opt::number("attacker_power", 0.0..=0.9, 0.0, "Share of the hash rate that an attacker, a1, has."),
        Opt::attempt_timeout(8_000),
        compact_after(),
        ATOMIC_COMPACTION,
    ],
    facts,
}
.with(&[], tolerance);

/// The probability of a double spend above which a configuration counts as unsafe.
const MAX_ODDS: f64 = 0.001;

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["pay", "ledger"]);
    facts.has_log = true;
    facts.synchronous = true;
    facts.notice = options.duration("block_interval") / 2;
    facts.promises = "with high probability, confirmed payments stay and no coin is spent twice".into();
    facts.assumes = "messages are fast compared with the block interval, and partitions end within a few blocks".into();
    let power = options.number("attacker_power");
    if power > 0.0 {
        facts.groups.push(helpers("attackers", "a", 1));
        let odds = attack_succeeds(power, options.integer("confirmations"));
        facts.promises =
            format!("each attempt to reverse a confirmed payment succeeds with probability {odds:.6}").into();
        if odds > MAX_ODDS {
            facts.rules.push(Rule::breaks("double spends are likely", "the attacker often outruns the confirmations"));
        }
    }
    Ok(facts)
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let interval = options.duration("block_interval");
    Some(Tolerance::new([("kill", interval * 10), ("pause", interval * 4)], interval * 8))
}

pub struct Config {
    pub(super) honest_nodes: u16,
    pub(super) block_interval: Duration,
    pub(super) confirmations: u64,
    pub(super) attacker_power: f64,
}

impl Config {
    pub(super) fn new(options: &Opts) -> Config {
        Config {
            honest_nodes: options.integer("nodes") as u16,
            block_interval: options.duration("block_interval"),
            confirmations: options.integer("confirmations"),
            attacker_power: options.number("attacker_power"),
        }
    }

    pub(super) fn attacker(&self) -> NodeId {
        NodeId(self.honest_nodes)
    }

    pub(super) fn nodes(&self) -> u16 {
        self.honest_nodes + u16::from(self.attacker_power > 0.0)
    }

    /// A node's share of the hash rate.
    pub(super) fn power(&self, node: NodeId) -> f64 {
        match node == self.attacker() {
            true => self.attacker_power,
            false => (1.0 - self.attacker_power) / f64::from(self.honest_nodes),
        }
    }
}

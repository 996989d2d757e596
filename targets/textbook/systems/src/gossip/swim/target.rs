//! The `swim` target: options and guarantees.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_textbook_common::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, base_facts, bug, compact_after, rpc_timeout,
};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "swim",
    about: "SWIM membership: random probes, indirect probes, suspicion and piggybacked gossip",
    family: "dissemination",
    options: &[
        Opt::nodes(2..=MAX_NODES, 8),
        Opt::millis("period", 5..=60_000, 25, "Interval at which a node probes a random member."),
        Opt::integer("indirect_probes", 0..=8, 3, "Number of members that repeat a probe that has timed out."),
        Opt::millis("suspicion", 0..=60_000, 400, "Time in which a suspected member can refute the suspicion."),
        rpc_timeout(60),
        Opt::attempt_timeout(500),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with(&[bug("restart-stays-failed", "A node never readmits a member that it has declared failed.")], tolerance);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["suspects"]);
    facts.synchronous = true;
    facts.exactly_once = true;
    facts.promises = "every node soon declares each crashed node failed, and no live one".into();
    facts.assumes = "a live node is unreachable for less than the suspicion time".into();
    if options.duration("suspicion").is_zero() {
        facts.rules.push(Rule::breaks("a slow node is declared failed", "it has no time to refute a suspicion"));
    }
    Ok(facts)
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let detection =
        options.duration("suspicion") + options.duration("rpc_timeout") * 2 + options.duration("period") * 8;
    let pause = (options.duration("suspicion") / 3).max(options.duration("rpc_timeout") * 3);
    Some(Tolerance::new([("kill", detection * 3), ("pause", pause)], detection * 2))
}

pub struct Config {
    pub(super) nodes: u16,
    pub(super) period: Duration,
    pub(super) indirect_probes: u64,
    pub(super) suspicion: Duration,
}

impl Config {
    pub(super) fn new(options: &Opts) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            period: options.duration("period"),
            indirect_probes: options.integer("indirect_probes"),
            suspicion: options.duration("suspicion"),
        }
    }

    /// The mean number of periods until some member probes a given one. It tends to e/(e − 1).
    pub(super) fn periods_until_probed(&self) -> f64 {
        let others = self.nodes - 1;
        1.0 / (1.0 - (1.0 - 1.0 / f64::from(others)).powi(others.into()))
    }
}

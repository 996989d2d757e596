//! The `ben-or` target: randomized binary consensus.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

use crate::consensus::api::facts;

pub(super) static TARGET: ExtendedDescription = Description {
    name: "ben-or",
    about: "Ben-Or's randomized binary consensus",
    family: "agreement",
    options: &[
        Opt::nodes(2..=9, 4),
        Opt::flag("coin", true, "Whether a node that sees no majority flips a coin instead of keeping its preference."),
        Opt::millis("retry_after", 10..=10_000, 100, "Retransmission timeout."),
        Opt::attempt_timeout(1_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts: target_facts,
}
.with_bugs(&[bug("compaction-drops-decision", "Log compaction keeps only the undecided instances.")]);

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let nodes = options.integer("nodes") as u16;
    let mut rules = Vec::new();
    if !options.flag("coin") {
        rules.push(Rule::costs("an evenly split cluster may never decide", "without the coin, nothing breaks the tie"));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(nodes)],
        roles: &["voter"],
        quorum: Some(nodes / 2 + 1).filter(|_| options.flag("coin")),
        assumes: "values are 0 and 1".into(),
        rules,
        ..facts(options)
    })
}

//! The `maekawa` target: mutual exclusion with grid quorums.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

use crate::mutex::api::{DRIFT_PPM, facts};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "maekawa",
    about: "Maekawa's mutual exclusion with grid quorums",
    family: "mutual exclusion",
    options: &[
        Opt::nodes(2..=9, 9),
        Opt::flag(
            "inquire",
            true,
            "Whether a node reclaims its vote for an older request. Otherwise nodes can deadlock.",
        ),
        Opt::millis("retry_after", 20..=10_000, 250, "Retransmission timeout."),
        Opt::millis(
            "attempt_timeout",
            1..=60_000,
            1_000,
            "Timeout before a client retries on another node. Nodes respond within half of this time.",
        ),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts: target_facts,
}
.with_bugs(&[bug("compaction-drops-vote", "Log compaction omits the vote that a node has given.")]);

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut rules = vec![Rule::costs(
        "an unreachable node blocks every node that needs its vote",
        "a node needs every vote in its row and column",
    )];
    if !options.flag("inquire") {
        rules.push(Rule::costs(
            "nodes can deadlock",
            "each node holds a vote that another needs, and votes are never reclaimed",
        ));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(options.integer("nodes") as u16)],
        roles: &["outside", "wanting", "inside"],
        clock_drift_ppm: Some(DRIFT_PPM),
        assumes: "no node fails; a failed node blocks every node that needs its vote".into(),
        rules,
        ..facts(options)
    })
}

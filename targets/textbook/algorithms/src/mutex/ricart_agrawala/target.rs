//! The `ricart-agrawala` target: mutual exclusion by permission from all nodes.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

use crate::mutex::api::{DRIFT_PPM, facts};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "ricart-agrawala",
    about: "Ricart-Agrawala mutual exclusion, ordered by Lamport clocks",
    family: "mutual exclusion",
    options: &[
        Opt::nodes(2..=9, 3),
        Opt::flag(
            "merge_clocks",
            true,
            "Whether a node advances its Lamport clock to received timestamps. Otherwise a lock can have two holders.",
        ),
        Opt::millis(
            "retry_after",
            20..=10_000,
            250,
            "Timeout before a node resends its request to nodes that have not replied.",
        ),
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
.with_bugs(&[bug(
    "restart-ignores-lease",
    "A restarted node replies to requests while its client may still hold the lock.",
)]);

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut rules = vec![Rule::costs(
        "the lock is unavailable while any node is down or partitioned",
        "acquiring the lock requires a reply from every node",
    )];
    if !options.flag("merge_clocks") {
        rules.push(Rule::breaks(
            "two clients can hold the lock at once",
            "unmerged clocks do not reflect request order, so two nodes can each grant the other priority",
        ));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(options.integer("nodes") as u16)],
        roles: &["inside", "wanting", "outside", "starting"],
        clock_drift_ppm: Some(DRIFT_PPM),
        assumes: "no node fails; one unreachable node makes the lock unavailable".into(),
        rules,
        ..facts(options)
    })
}

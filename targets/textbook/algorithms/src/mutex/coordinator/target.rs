//! The `coordinator` target: centralized mutual exclusion.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, compact_after};

use crate::mutex::api::{DRIFT_PPM, facts};

pub(super) static TARGET: Description = Description {
    name: "coordinator",
    about: "mutual exclusion with a central coordinator",
    family: "mutual exclusion",
    options: &[
        Opt::nodes(2..=9, 3),
        Opt::flag(
            "durable",
            true,
            "Whether the coordinator, n1, persists the lock holder. Otherwise a restart can grant the lock twice.",
        ),
        Opt::millis("retry_after", 20..=10_000, 250, "Timeout before a node resends a request to the coordinator."),
        Opt::millis(
            "attempt_timeout",
            1..=60_000,
            1_000,
            "Timeout before a client retries on another node. Nodes respond within half of this time.",
        ),
        compact_after(),
        ATOMIC_COMPACTION,
    ],
    facts: target_facts,
};

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut rules =
        vec![Rule::costs("the lock is unavailable while n1 is down or partitioned", "only n1 tracks the lock holder")];
    if !options.flag("durable") {
        rules.push(Rule::breaks(
            "a restart of n1 can grant the lock to a second client",
            "n1 restarts with an empty queue and no record of the holder",
        ));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(options.integer("nodes") as u16)],
        roles: &["coordinator", "member"],
        clock_drift_ppm: Some(DRIFT_PPM),
        assumes: "n1 is reachable; otherwise the lock is unavailable".into(),
        rules,
        ..facts(options)
    })
}

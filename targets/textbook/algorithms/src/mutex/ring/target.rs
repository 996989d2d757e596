//! The `ring` target: token-ring mutual exclusion.

use duress_core::plugin::{Group, Opt, OptionError, Opts, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, compact_after};

use crate::mutex::api::facts;

pub(super) static TARGET: Description = Description {
    name: "ring",
    about: "token-ring mutual exclusion with token regeneration",
    family: "mutual exclusion",
    options: &[
        Opt::nodes(2..=1_024, 3),
        Opt::integer(
            "witnesses",
            0..=8,
            0,
            "Number of voting nodes outside the ring. Witnesses never hold the token or serve clients.",
        ),
        Opt::millis(
            "regenerate_after",
            50..=60_000,
            400,
            "Timeout before a node regenerates the token with a higher epoch.",
        ),
        Opt::millis("pass_after", 1..=1_000, 10, "Time for which an idle node holds the token."),
        Opt::millis(
            "retry_after",
            5..=10_000,
            50,
            "Retransmission timeout. A successor is skipped after four timeouts.",
        ),
        Opt::millis(
            "attempt_timeout",
            1..=60_000,
            500,
            "Timeout before a client retries on another node. Nodes respond within half of this time.",
        ),
        compact_after(),
        ATOMIC_COMPACTION,
    ],
    facts: target_facts,
};

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let nodes = options.integer("nodes") as u16;
    let [regenerate_after, pass] = ["regenerate_after", "pass_after"].map(|name| options.duration(name));
    if pass * 4 > regenerate_after {
        let message = format!(
            "target.pass_after ({pass:?}) is more than a quarter of target.regenerate_after \
             ({regenerate_after:?}), so an idle token would appear lost"
        );
        let problem = OptionError::new(&["pass_after", "regenerate_after"], message);
        return Err(problem.suggest("decrease target.pass_after or increase target.regenerate_after"));
    }
    let witnesses = options.integer("witnesses") as u16;
    if witnesses >= nodes {
        let message = format!(
            "target.witnesses is {witnesses} and target.nodes is {nodes}, so a majority might contain no node \
             that serves clients"
        );
        return Err(OptionError::new(&["witnesses", "nodes"], message).suggest("use fewer witnesses than nodes"));
    }
    let all = nodes + witnesses;
    let majority = (nodes + witnesses) / 2 + 1;
    let witnesses = Group {
        name: "witnesses".into(),
        prefix: "w".into(),
        count: witnesses,
        serves: false,
        option: Some("witnesses"),
    };
    Ok(TargetFacts {
        groups: vec![Group::servers(nodes), witnesses],
        roles: &["holder", "waiting", "idle", "witness"],
        quorum: Some(majority).filter(|quorum| *quorum < all),
        // A regenerated token carries no record of the lost token's grants.
        regrants: true,
        notice: regenerate_after,
        assumes: "no node is paused or partitioned for `regenerate_after`; fencing tokens increase regardless".into(),
        ..facts(options)
    })
}

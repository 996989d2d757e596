//! The `synod` target: single-decree Paxos with one role per node.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

use crate::consensus::api::facts;

pub(super) static TARGET: ExtendedDescription = Description {
    name: "synod",
    about: "single-decree Paxos with separate proposer, acceptor and learner nodes",
    family: "agreement",
    options: &[
        Opt::integer("nodes", 1..=5, 2, "Number of proposers. Proposers serve clients."),
        Opt::integer("acceptors", 1..=7, 3, "Number of acceptors (a1, a2, …)."),
        Opt::integer("learners", 1..=3, 1, "Number of learners (l1, l2, …). Progress requires at least one."),
        Opt::flag("durable", true, "Whether acceptors persist their promised ballots and accepted values."),
        Opt::flag(
            "back_off",
            true,
            "Whether a preempted proposer backs off before retrying. Without backoff, proposers can livelock.",
        ),
        Opt::millis("retry_after", 10..=10_000, 100, "Timeout before a proposer starts a new ballot."),
        Opt::attempt_timeout(1_000),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts: target_facts,
}
.with_bugs(&[bug(
    "compaction-drops-accepted-value",
    "Log compaction keeps an acceptor's promises, but not its accepted values.",
)]);

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let [proposers, acceptors, learners] = ["nodes", "acceptors", "learners"].map(|name| options.integer(name) as u16);
    let group = |name: &'static str, prefix: &'static str, count| Group {
        name: name.into(),
        prefix: prefix.into(),
        count,
        serves: false,
        option: Some(name),
    };
    let mut rules = Vec::new();
    if !options.flag("durable") {
        rules.push(Rule::breaks(
            "two values can be decided for one key",
            "a restarted acceptor loses its promised ballot and accepted value",
        ));
    }
    if !options.flag("back_off") && proposers > 1 {
        rules.push(Rule::costs("duelling proposers can livelock", "each new ballot preempts the previous one"));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(proposers), group("acceptors", "a", acceptors), group("learners", "l", learners)],
        roles: &["proposer", "acceptor", "learner"],
        rules,
        ..facts(options)
    })
}

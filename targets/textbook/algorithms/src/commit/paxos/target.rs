//! The `paxos-commit` target: non-blocking atomic commit.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "paxos-commit",
    about: "bank transfers by Paxos Commit, which does not block on a failed coordinator",
    family: "transactions",
    options: &[
        Opt::nodes(2..=9, 3),
        Opt::integer("acceptors", 1..=7, 3, "Number of acceptors (a1, a2, …). Progress requires a majority."),
        Opt::flag("durable", true, "Whether acceptors persist their promised ballots and accepted values."),
        Opt::millis("retry_after", 20..=10_000, 100, "Retransmission timeout."),
        Opt::attempt_timeout(500),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[bug(
    "restart-forgets-locks",
    "A restarted participant recovers its prepared transactions without their locks.",
)]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let acceptors = options.integer("acceptors") as u16;
    let mut rules = Vec::new();
    if !options.flag("durable") {
        rules.push(Rule::breaks(
            "a transfer can be partially applied",
            "restarted acceptors lose the votes, so a participant can abort a committed transaction",
        ));
    }
    if acceptors == 1 {
        rules.push(Rule::costs(
            "pending transactions keep their accounts locked while the only acceptor is unreachable",
            "a single acceptor is equivalent to the coordinator of two-phase commit",
        ));
    }
    let group = Group {
        name: "acceptors".into(),
        prefix: "a".into(),
        count: acceptors,
        serves: false,
        option: Some("acceptors"),
    };
    Ok(TargetFacts {
        groups: vec![Group::servers(options.integer("nodes") as u16), group],
        roles: &["participant", "in-doubt", "acceptor"],
        attempt_timeout: options.duration("attempt_timeout"),
        probe: "ping",
        functions: (&["transfer", "read", "ping"]).into(),
        promises: "transfers are atomic and isolated, and a failed node blocks only transfers that use its \
                   accounts"
            .into(),
        assumes: "a majority of acceptors is reachable; otherwise accounts can stay locked".into(),
        rules,
        ..TargetFacts::default()
    })
}

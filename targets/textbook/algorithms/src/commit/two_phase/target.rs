//! The `two-phase-commit` target: options and guarantees.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "two-phase-commit",
    about: "bank transfers across nodes by two-phase or three-phase commit",
    family: "transactions",
    options: &[
        Opt::nodes(2..=9, 3),
        Opt::flag("unilateral", false, "Whether a prepared participant aborts on timeout. This breaks atomicity."),
        Opt::flag(
            "three_phases",
            false,
            "Whether to use three-phase commit, in which participants can finish without the coordinator.",
        ),
        Opt::millis("retry_after", 20..=10_000, 100, "Retransmission timeout."),
        Opt::attempt_timeout(500),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with(
    &[bug("compaction-drops-commit", "Log compaction omits the commits that some participant has not acknowledged.")],
    tolerance,
);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let three = options.flag("three_phases");
    let mut rules = vec![match three {
        false => Rule::costs(
            "a coordinator crash after the vote leaves the transaction's accounts locked",
            "a prepared participant must wait for the decision",
        ),
        true => Rule::breaks(
            "a partition can cause conflicting decisions",
            "each side assumes that the other has crashed and decides independently",
        ),
    }];
    if options.flag("unilateral") {
        rules.push(Rule::breaks(
            "a transfer can be partially applied",
            "a participant can abort a transaction that the others commit",
        ));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(options.integer("nodes") as u16)],
        roles: &["participant", "in-doubt"],
        attempt_timeout: options.duration("attempt_timeout"),
        probe: "ping",
        functions: (&["transfer", "read", "ping"]).into(),
        synchronous: three,
        notice: if three { options.duration("retry_after") } else { TargetFacts::default().notice },
        promises: "transfers are atomic and isolated".into(),
        assumes: match three {
            false => "failed nodes eventually recover; until then their transactions are in doubt and hold locks",
            true => "an unresponsive node has crashed, and at least one participant of each transfer survives",
        }
        .into(),
        rules,
        ..TargetFacts::default()
    })
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let retry_after = options.duration("retry_after");
    options.flag("three_phases").then(|| Tolerance::new([("kill", retry_after * 12)], retry_after * 10))
}

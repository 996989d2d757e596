//! The `two-generals` target: the impossibility of agreement over a lossy link.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::Description;

use crate::consensus::api::facts;

pub(super) static TARGET: Description = Description {
    name: "two-generals",
    about: "the two generals problem: agreement over a lossy link",
    family: "agreement",
    options: &[
        Opt::nodes(2..=2, 2),
        Opt::integer("acknowledgements", 0..=10, 2, "Number of acknowledgements that follow the proposal to attack."),
        Opt::integer("copies", 1..=10, 1, "Number of copies sent of each message."),
        Opt::millis(
            "timeout",
            10..=10_000,
            150,
            "Timeout after which a general with missing messages decides not to attack.",
        ),
        Opt::millis("attempt_timeout", 1..=60_000, 1_000, "Timeout before a client retries on the other node."),
    ],
    facts: target_facts,
};

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    Ok(TargetFacts {
        groups: vec![Group::servers(2)],
        roles: &["general"],
        synchronous: true,
        notice: options.duration("timeout"),
        assumes: "no message is lost or late".into(),
        rules: vec![Rule::breaks(
            "one general can attack alone",
            "the sender of the last message cannot detect its loss",
        )],
        ..facts(options)
    })
}

//! The `generals` target: synchronous Byzantine agreement.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts, Tolerance};
use duress_textbook_common::{Description, ExtendedDescription};

use crate::consensus::api::{facts, node_and_traitor_counts};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "generals",
    about: "the Byzantine generals algorithm, with oral or signed messages",
    family: "agreement",
    options: &[
        Opt::nodes(2..=7, 4),
        Opt::integer("faulty", 0..=3, 1, "Number of Byzantine nodes to tolerate."),
        Opt::integer("traitors", 0..=6, 1, "Number of Byzantine nodes. They are the last nodes and serve no clients."),
        Opt::flag("signed", false, "Whether messages are signed, so that relayed orders cannot be forged."),
        Opt::integer("rounds", 1..=4, 2, "Number of rounds.").or("one more than `faulty`", |draft| {
            duress_core::plugin::Value::Integer(draft.integer("faulty").unwrap_or(1) + 1)
        }),
        Opt::millis("round", 5..=10_000, 100, "Duration of a round. Late messages are ignored."),
        Opt::attempt_timeout(2_000),
    ],
    facts: target_facts,
}
.with(&[], |options| Some(Tolerance::new([("pause", options.duration("round") / 5)], options.duration("round") * 4)));

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let (nodes, traitors) = node_and_traitor_counts(options)?;
    let mut rules = Vec::new();
    if !options.flag("signed") && traitors > 0 && nodes <= 3 * traitors {
        rules.push(Rule::breaks(
            "loyal nodes can act on different orders",
            "without signatures, more than two thirds of the nodes must be loyal",
        ));
    }
    // OM(m) preserves a loyal commander's order among more than 2k + m nodes with k traitors.
    let relays = options.integer("rounds") - 1;
    if rules.is_empty()
        && !options.flag("signed")
        && traitors > 0
        && u64::from(nodes) <= 2 * u64::from(traitors) + relays
    {
        rules.push(Rule::breaks(
            "loyal nodes can ignore a loyal commander",
            "without signatures, f traitors and r rounds require at least 2f + r nodes",
        ));
    }
    if options.integer("rounds") <= traitors.into() {
        rules.push(Rule::breaks(
            "loyal nodes can act on different orders",
            "f traitors require f + 1 rounds; otherwise a traitor can equivocate in the last round",
        ));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(nodes)],
        roles: &["loyal", "traitor"],
        synchronous: true,
        notice: options.duration("round"),
        promises: "all loyal nodes follow the same order or none, and they follow a loyal commander's order".into(),
        assumes: "messages arrive within a round, clock skew is much smaller than a round, and failed nodes count \
                  as traitors"
            .into(),
        rules,
        ..facts(options)
    })
}

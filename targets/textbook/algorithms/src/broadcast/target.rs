//! The `broadcast` target: options and guarantees.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{Description, ExtendedDescription, bug};

pub(crate) static TARGET: ExtendedDescription = Description {
    name: "broadcast",
    about: "active replication over total-order or FIFO broadcast",
    family: "replication",
    options: &[
        Opt::nodes(2..=9, 3),
        Opt::choice(
            "order",
            &[("total", "the sequencer, n1, orders all messages"), ("fifo", "messages are ordered per sender only")],
            "Delivery order of broadcast messages.",
        ),
        Opt::millis("retry_after", 10..=10_000, 100, "Retransmission timeout."),
        Opt::attempt_timeout(1_000),
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[
    bug(
        "restart-forgets-duplicates",
        "A restarted sequencer does not recognize the retransmission of an entry in its log.",
    ),
    bug("catch-up-repeats-entry", "A node that catches up applies the last entry that it already has again."),
]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let total = options.choice("order") == "total";
    let rule = match total {
        true => Rule::costs("no operation completes while n1 is down or partitioned", "n1 is the only sequencer"),
        false => {
            Rule::breaks("replicas can diverge", "nodes can apply messages from different senders in different orders")
        }
    };
    Ok(TargetFacts {
        groups: vec![Group::servers(options.integer("nodes") as u16)],
        roles: &["sequencer", "replica", "peer"],
        has_log: total,
        exactly_once: total,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: "ping",
        functions: (&["append", "read", "ping"]).into(),
        promises: "all nodes apply the same operations in the same order, and each operation is applied before it \
                   is acknowledged"
            .into(),
        assumes: if total { "n1 eventually recovers" } else { "" }.into(),
        rules: vec![rule],
        ..TargetFacts::default()
    })
}

//! The `pbft` target: Practical Byzantine Fault Tolerance.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_textbook_common::{ATOMIC_COMPACTION, Description, compact_after};

use crate::consensus::api::{facts, node_and_traitor_counts};

pub(super) static TARGET: Description = Description {
    name: "pbft",
    about: "Practical Byzantine Fault Tolerance (PBFT): safe under any message delay",
    family: "agreement",
    options: &[
        Opt::nodes(2..=9, 4),
        Opt::integer("traitors", 0..=8, 1, "Number of Byzantine nodes. They are the last nodes and serve no clients."),
        Opt::flag("commit", true, "Whether to run the commit phase. Without it, a view change can lose a decision."),
        Opt::millis(
            "retry_after",
            10..=10_000,
            100,
            "Retransmission timeout. The view-change timeout is twice as long and doubles with each view.",
        ),
        Opt::attempt_timeout(2_000),
        compact_after(),
        ATOMIC_COMPACTION,
    ],
    facts: target_facts,
};

/// The number of traitors that a cluster of `nodes` tolerates.
pub(super) fn faulty(nodes: u16) -> usize {
    usize::from(nodes - 1) / 3
}

/// The smallest size for which any two quorums share a loyal node.
pub(super) fn quorum(nodes: u16) -> usize {
    (usize::from(nodes) + faulty(nodes)) / 2 + 1
}

fn target_facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let (nodes, traitors) = node_and_traitor_counts(options)?;
    let mut rules = Vec::new();
    if nodes <= 3 * traitors {
        rules.push(Rule::breaks(
            "loyal nodes can decide different values",
            "unless more than two thirds of the nodes are loyal, two quorums may overlap only in traitors",
        ));
    }
    if !options.flag("commit") {
        rules.push(Rule::breaks(
            "two values can be decided for one key",
            "a node decides as soon as it is prepared, and the next view's quorum may not include that node",
        ));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(nodes)],
        roles: &["loyal", "traitor"],
        // Traitors cannot be relied on to complete a quorum.
        quorum: Some(quorum(nodes) as u16).filter(|_| traitors == 0 && options.flag("commit")),
        liars: (nodes.saturating_sub(1) / 3).saturating_sub(traitors),
        promises: "all loyal nodes decide the same value, which is either a proposed value or empty".into(),
        assumes: "fewer than a third of the nodes are Byzantine".into(),
        rules,
        ..facts(options)
    })
}

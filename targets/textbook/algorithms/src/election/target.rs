//! The `election` target: options and guarantees.

use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, TargetFacts};
use duress_core::seed::{Seed, shuffled};
use duress_target_api::NodeId;
use duress_textbook_common::{ATOMIC_COMPACTION, Description, ExtendedDescription, bug, compact_after};

/// The bully algorithm sends a quadratic number of messages, which limits the cluster size.
const MAX_BULLY_NODES: u16 = 128;

pub(crate) static TARGET: ExtendedDescription = Description {
    name: "election",
    about: "bully or ring leader election; the leader issues unique IDs",
    family: "elections",
    options: &[
        Opt::nodes(2..=1_024, 5),
        Opt::choice(
            "by",
            &[
                ("bully", "a node wins if no higher-numbered node responds"),
                ("ring", "a node wins if its ID travels around the whole ring"),
            ],
            "Election algorithm.",
        ),
        Opt::choice(
            "order",
            &[("falling", "descending IDs, the worst case"), ("random", "shuffled by the seed")],
            "Order of the nodes in a `ring` election.",
        ),
        Opt::flag(
            "votes",
            true,
            "Whether a leader needs a majority for its term and for each ID. Otherwise two nodes can lead at once.",
        ),
        Opt::millis("timeout", 20..=60_000, 300, "Time before an unresponsive leader is considered failed."),
        Opt::attempt_timeout(500),
        compact_after(),
        ATOMIC_COMPACTION,
        Opt::bug(),
    ],
    facts,
}
.with_bugs(&[
    bug("restart-forgets-last-term", "Recovery stops before the last record of the log."),
    bug("compaction-drops-term", "Log compaction leaves an empty log on a follower."),
]);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let nodes = options.integer("nodes") as u16;
    let votes = options.flag("votes");
    if options.choice("by") == "bully" && nodes > MAX_BULLY_NODES {
        let message = format!("a bully election among {nodes} nodes sends too many messages to simulate");
        return Err(
            OptionError::new(&["nodes", "by"], message).suggest("use at most 128 nodes, or the `ring` algorithm")
        );
    }
    let mut rules = Vec::new();
    if !votes {
        rules.push(Rule::breaks(
            "two nodes can lead at once",
            "a timeout cannot distinguish a crashed leader from a partitioned, slow or paused one",
        ));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(nodes)],
        leads: true,
        elects: true,
        roles: &["leader", "candidate", "follower"],
        quorum: Some(nodes / 2 + 1).filter(|_| votes),
        sticky: true,
        attempt_timeout: options.duration("attempt_timeout"),
        notice: options.duration("timeout"),
        probe: "ping",
        functions: (&["generate", "ping"]).into(),
        promises: "there is at most one leader at a time, and no ID is issued twice".into(),
        assumes: if votes { "" } else { "a node that is unresponsive for `timeout` has crashed" }.into(),
        rules,
        ..TargetFacts::default()
    })
}

/// Returns each node's successor on a random ring.
pub(crate) fn random_ring(nodes: u16, seed: Seed) -> Vec<NodeId> {
    let ring = shuffled(seed.derive("ring"), &[], nodes.into());
    let mut successors = vec![NodeId(0); ring.len()];
    for (at, node) in ring.iter().enumerate() {
        successors[*node] = NodeId(ring[(at + 1) % ring.len()] as u16);
    }
    successors
}

//! The `pbft` target: Practical Byzantine Fault Tolerance.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Config, Message, Order, Payload, Pbft, Prepared, Record, Stand, Tick};

use crate::api::{Request, Response, facts, node_and_traitor_counts};

/// The target.
pub struct PbftTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 4),
    Opt::integer("traitors", 0..=8, 1, "How many nodes lie: the last ones. They serve no clients."),
    Opt::flag(
        "commit",
        true,
        "Whether something is decided only when a quorum knows that a quorum was told the same. Otherwise the next primary may not hear of it.",
    ),
    Opt::millis(
        "retry_after",
        10..=10_000,
        100,
        "How long a node waits for others before it repeats itself. A primary has twice as long, the next one four times, and so on.",
    ),
    Opt::attempt_timeout(2_000),
];

impl Target for PbftTarget {
    fn name(&self) -> &'static str {
        "pbft"
    }

    fn about(&self) -> &'static str {
        "nodes of which less than a third lie agree, however late messages are (practical Byzantine fault tolerance)"
    }

    fn family(&self) -> &'static str {
        "agreement"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let (nodes, traitors) = node_and_traitor_counts(options)?;
        let mut rules = Vec::new();
        if nodes <= 3 * traitors {
            rules.push(Rule::breaks(
                "loyal nodes can decide on different things",
                "more than two thirds of all have to be loyal: otherwise two quorums may have nobody but liars in common",
            ));
        }
        if !options.flag("commit") {
            rules.push(Rule::breaks(
                "two values can be decided on for one thing",
                "who was told the same by a quorum acts on it before anybody knows that it did, and the next primary asks others",
            ));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(nodes)],
            roles: &["loyal", "traitor"],
            // Traitors cannot be relied on to complete a quorum.
            quorum: Some(machine::quorum(nodes) as u16).filter(|_| traitors == 0 && options.flag("commit")),
            liars: (nodes.saturating_sub(1) / 3).saturating_sub(traitors),
            promises: "loyal nodes all decide on the same, and it is what somebody proposed, or nothing".into(),
            assumes: "less than a third of all nodes lie".into(),
            rules,
            ..facts(options)
        })
    }
}

impl Protocol for Pbft {
    fn target() -> &'static dyn Target {
        &PbftTarget
    }

    fn config(options: &Opts, seed: u64) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            traitors: options.integer("traitors") as u16,
            commit: options.flag("commit"),
            seed,
            retry_after: options.duration("retry_after"),
            wait: options.duration("attempt_timeout") / 2,
        }
    }

    fn request(_origin: RequestOrigin, op: &Op) -> Option<Request> {
        Request::from_op(op)
    }

    fn reply(op: &Op, response: &Response) -> Reply {
        response.reply(op)
    }
}

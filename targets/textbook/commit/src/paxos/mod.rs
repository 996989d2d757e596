//! The `paxos-commit` target: non-blocking atomic commit.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Config, Kept, Message, ParticipantVote, PaxosCommit, Payload, Record, Tick};

use crate::api::PING;
use crate::{Request, Response};

/// The target.
struct PaxosCommitTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 3),
    Opt::integer("acceptors", 1..=7, 3, "How many acceptors there are: a1, a2, … A majority of them has to be there."),
    Opt::flag("durable", true, "Whether acceptors keep on disk what they promised and accepted."),
    Opt::millis("retry_after", 20..=10_000, 100, "How long a node waits for an answer before it repeats itself."),
    Opt::attempt_timeout(500),
];

impl Target for PaxosCommitTarget {
    fn name(&self) -> &'static str {
        "paxos-commit"
    }

    fn about(&self) -> &'static str {
        "accounts on several nodes, as with two-phase-commit; acceptors know who has promised what, so nobody waits for a coordinator"
    }

    fn family(&self) -> &'static str {
        "transactions"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let acceptors = options.integer("acceptors") as u16;
        let mut rules = Vec::new();
        if !options.flag("durable") {
            rules.push(Rule::breaks(
                "a transfer can happen by halves",
                "acceptors that were restarted have forgotten who had promised, and whoever asks them undoes its part",
            ));
        }
        if acceptors == 1 {
            rules.push(Rule::costs(
                "while the one acceptor is away the accounts of whatever is under way are blocked",
                "it is what the coordinator is with two phases",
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
            probe: PING,
            functions: (&["transfer", "read", PING]).into(),
            promises: "a transfer happens on all nodes that it touches, or on none, reads see either, and nobody waits for who is down unless it has an account that he wants".into(),
            assumes: "a majority of acceptors is there: until then accounts can stay locked".into(),
            rules,
            ..TargetFacts::default()
        })
    }
}

impl Protocol for PaxosCommit {
    fn target() -> &'static dyn Target {
        &PaxosCommitTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            acceptors: options.integer("acceptors") as u16,
            durable: options.flag("durable"),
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

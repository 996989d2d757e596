//! The `synod` target: single-decree Paxos with one role per node.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Accepted, Config, Message, Payload, Record, Synod, Tick};

use crate::api::{Request, Response, facts};

/// The target.
pub struct SynodTarget;

static OPTIONS: &[Opt] = &[
    Opt::integer("nodes", 1..=5, 2, "How many proposers there are. Clients ask them."),
    Opt::integer("acceptors", 1..=7, 3, "How many acceptors there are: a1, a2, …"),
    Opt::integer("learners", 1..=3, 1, "How many learners there are: l1, l2, … One of them must be there."),
    Opt::flag("durable", true, "Whether acceptors keep on disk what they promised and accepted."),
    Opt::flag(
        "back_off",
        true,
        "Whether a proposer that was pushed aside waits before it tries again. Otherwise two can push each other aside for ever.",
    ),
    Opt::millis("retry_after", 10..=10_000, 100, "How long a proposer hears nothing before it begins another ballot."),
    Opt::attempt_timeout(1_000),
];

impl Target for SynodTarget {
    fn name(&self) -> &'static str {
        "synod"
    }

    fn about(&self) -> &'static str {
        "single-decree Paxos, its proposers, acceptors and learners on nodes of their own"
    }

    fn family(&self) -> &'static str {
        "agreement"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let [proposers, acceptors, learners] =
            ["nodes", "acceptors", "learners"].map(|name| options.integer(name) as u16);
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
                "two values can be decided on for one thing",
                "an acceptor that was restarted has forgotten what it promised and accepted",
            ));
        }
        if !options.flag("back_off") && proposers > 1 {
            rules.push(Rule::costs(
                "proposers can keep each other from ever getting through",
                "each ballot ends the one before it",
            ));
        }
        Ok(TargetFacts {
            groups: vec![
                Group::servers(proposers),
                group("acceptors", "a", acceptors),
                group("learners", "l", learners),
            ],
            roles: &["proposer", "acceptor", "learner"],
            rules,
            ..facts(options)
        })
    }
}

impl Protocol for Synod {
    fn target() -> &'static dyn Target {
        &SynodTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            proposers: options.integer("nodes") as u16,
            acceptors: options.integer("acceptors") as u16,
            learners: options.integer("learners") as u16,
            durable: options.flag("durable"),
            back_off: options.flag("back_off"),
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

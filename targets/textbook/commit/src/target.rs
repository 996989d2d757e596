//! The `two-phase-commit` target: options, guarantees and client protocol.

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

use crate::api::PING;
use crate::{Commitment, Config, Request, Response};

/// The target.
struct TwoPhaseCommitTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 3),
    Opt::flag(
        "unilateral",
        false,
        "Whether a node that has voted yes and hears nothing undoes its part by itself. With that, transfers happen by halves.",
    ),
    Opt::flag(
        "three_phases",
        false,
        "Whether everybody hears that all have voted yes before it is decided. Then those who are left go on without the coordinator.",
    ),
    Opt::millis("retry_after", 20..=10_000, 100, "How long a node waits for an answer before it repeats itself."),
    Opt::attempt_timeout(500),
];

impl Target for TwoPhaseCommitTarget {
    fn name(&self) -> &'static str {
        "two-phase-commit"
    }

    fn about(&self) -> &'static str {
        "accounts on several nodes; a transfer happens on all that it touches, or on none"
    }

    fn family(&self) -> &'static str {
        "transactions"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let three = options.flag("three_phases");
        let mut rules = vec![match three {
            false => Rule::costs(
                "a coordinator that dies after the votes blocks the accounts of its transaction",
                "who has voted yes may do nothing until it knows what was decided",
            ),
            true => Rule::breaks(
                "a cut can split a decision",
                "those on either side take the others for dead, and come to an end by what they know",
            ),
        }];
        if options.flag("unilateral") {
            rules.push(Rule::breaks(
                "a transfer can happen by halves",
                "a node undoes its part of what others have been told to carry out",
            ));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(options.integer("nodes") as u16)],
            roles: &["participant", "in-doubt"],
            attempt_timeout: options.duration("attempt_timeout"),
            probe: PING,
            functions: (&["transfer", "read", PING]).into(),
            synchronous: three,
            notice: if three { options.duration("retry_after") } else { TargetFacts::default().notice },
            promises: "a transfer happens on all nodes that it touches, or on none, and reads see either".into(),
            assumes: match three {
                false => {
                    "nodes that are down come back: until then what they decided is unknown, and accounts are locked"
                }
                true => "a node that is silent is dead, and never are all dead who take part in a transfer",
            }
            .into(),
            rules,
            ..TargetFacts::default()
        })
    }
}

impl Protocol for Commitment {
    fn target() -> &'static dyn Target {
        &TwoPhaseCommitTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            unilateral: options.flag("unilateral"),
            three_phases: options.flag("three_phases"),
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

//! The `two-generals` target: the impossibility of agreement over a lossy link.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Config, Message, Tick, TwoGenerals};

use crate::api::{Request, Response, facts};

/// The target.
pub struct TwoGeneralsTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=2, 2),
    Opt::integer("acknowledgements", 0..=10, 2, "How many acknowledgements follow the proposal to attack."),
    Opt::integer("copies", 1..=10, 1, "How often each message is sent."),
    Opt::millis(
        "patience",
        10..=10_000,
        150,
        "After which time a general who has not heard all that he was to hear stays where he is.",
    ),
    Opt::millis(
        "attempt_timeout",
        1..=60_000,
        1_000,
        "How long their clients wait for an answer before they ask the other.",
    ),
];

impl Target for TwoGeneralsTarget {
    fn name(&self) -> &'static str {
        "two-generals"
    }

    fn about(&self) -> &'static str {
        "two nodes attack together or not at all, and can't be sure of each other"
    }

    fn family(&self) -> &'static str {
        "agreement"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        Ok(TargetFacts {
            groups: vec![Group::servers(2)],
            roles: &["general"],
            synchronous: true,
            notice: options.duration("patience"),
            assumes: "no message is lost or late".into(),
            rules: vec![Rule::breaks(
                "one of them can attack alone",
                "the last message can be lost, and who has sent it doesn't know",
            )],
            ..facts(options)
        })
    }
}

impl Protocol for TwoGenerals {
    fn target() -> &'static dyn Target {
        &TwoGeneralsTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            acknowledgements: options.integer("acknowledgements") as u32,
            copies: options.integer("copies") as u32,
            patience: options.duration("patience"),
        }
    }

    fn request(_origin: RequestOrigin, op: &Op) -> Option<Request> {
        Request::from_op(op)
    }

    fn reply(op: &Op, response: &Response) -> Reply {
        response.reply(op)
    }
}

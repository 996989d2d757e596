//! The `maekawa` target: mutual exclusion with grid quorums.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Config, Maekawa, Message, Payload, Record, RequestStamp, Tick, voters};

use crate::api::{DRIFT_PPM, Request, Response, facts};

/// The target.
pub struct MaekawaTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 9),
    Opt::flag(
        "inquire",
        true,
        "Whether a node asks for its vote back when somebody older wants it. Otherwise some can wait for each other for ever.",
    ),
    Opt::millis("retry_after", 20..=10_000, 250, "How long a node waits for an answer before it asks again."),
    Opt::millis(
        "attempt_timeout",
        1..=60_000,
        1_000,
        "How long its clients wait for a node's answer before they ask another; a node answers after half of it.",
    ),
];

impl Target for MaekawaTarget {
    fn name(&self) -> &'static str {
        "maekawa"
    }

    fn about(&self) -> &'static str {
        "mutual exclusion by the votes of a row and a column of nodes (Maekawa)"
    }

    fn family(&self) -> &'static str {
        "mutual exclusion"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let mut rules = vec![Rule::costs(
            "while a node is down or cut off, nobody gets in who needs its vote",
            "every vote of a node's row and column is needed",
        )];
        if !options.flag("inquire") {
            rules.push(Rule::costs(
                "some can wait for each other for ever",
                "each has a vote that the next one needs, and nobody gives one back",
            ));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(options.integer("nodes") as u16)],
            roles: &["outside", "wanting", "inside"],
            clock_drift_ppm: Some(DRIFT_PPM),
            assumes: "nobody fails: who needs the vote of a node that is gone waits for it".into(),
            rules,
            ..facts(options)
        })
    }
}

impl Protocol for Maekawa {
    fn target() -> &'static dyn Target {
        &MaekawaTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            inquire: options.flag("inquire"),
            retry_after: options.duration("retry_after"),
            wait: options.duration("attempt_timeout") / 2,
        }
    }

    fn request(origin: RequestOrigin, op: &Op) -> Option<Request> {
        Request::from_op(origin, op)
    }

    fn reply(op: &Op, response: &Response) -> Reply {
        response.reply(op)
    }
}

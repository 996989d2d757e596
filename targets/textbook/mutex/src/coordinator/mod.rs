//! The `coordinator` target: centralized mutual exclusion.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Config, Coordinator, Message, Record, Tick};

use crate::api::{DRIFT_PPM, Request, Response, facts};

/// The target.
pub struct CoordinatorTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 3),
    Opt::flag(
        "durable",
        true,
        "Whether the coordinator, n1, keeps on disk who is inside. Without that a restart lets in a second one.",
    ),
    Opt::millis("retry_after", 20..=10_000, 250, "How long a node waits for the coordinator before it asks again."),
    Opt::millis(
        "attempt_timeout",
        1..=60_000,
        1_000,
        "How long its clients wait for a node's answer before they ask another; a node answers after half of it.",
    ),
];

impl Target for CoordinatorTarget {
    fn name(&self) -> &'static str {
        "coordinator"
    }

    fn about(&self) -> &'static str {
        "mutual exclusion by one node that everybody asks"
    }

    fn family(&self) -> &'static str {
        "mutual exclusion"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let mut rules = vec![Rule::costs(
            "while n1 is down or cut off, nobody gets in",
            "it is the only one that knows who is inside",
        )];
        if !options.flag("durable") {
            rules.push(Rule::breaks(
                "a restart of n1 can let in a second client",
                "it comes back with an empty queue, and nobody tells it who is inside",
            ));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(options.integer("nodes") as u16)],
            roles: &["coordinator", "member"],
            clock_drift_ppm: Some(DRIFT_PPM),
            assumes: "n1 is there: while it is down or cut off, nobody gets in".into(),
            rules,
            ..facts(options)
        })
    }
}

impl Protocol for Coordinator {
    fn target() -> &'static dyn Target {
        &CoordinatorTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            durable: options.flag("durable"),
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

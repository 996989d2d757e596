//! The `ricart-agrawala` target: mutual exclusion by permission from all nodes.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Config, Message, Record, RicartAgrawala, Tick};

use crate::api::{DRIFT_PPM, Request, Response, facts};

/// The target.
pub struct RicartAgrawalaTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=9, 3),
    Opt::flag(
        "merge_clocks",
        true,
        "Whether a node's logical clock goes on from the latest time that it hears of. Without that, two can be inside.",
    ),
    Opt::millis(
        "retry_after",
        20..=10_000,
        250,
        "How long a node waits for the others' answers before it asks again those who have not answered.",
    ),
    Opt::millis(
        "attempt_timeout",
        1..=60_000,
        1_000,
        "How long its clients wait for a node's answer before they ask another; a node answers after half of it.",
    ),
];

impl Target for RicartAgrawalaTarget {
    fn name(&self) -> &'static str {
        "ricart-agrawala"
    }

    fn about(&self) -> &'static str {
        "mutual exclusion by asking everybody, in the order of logical clocks"
    }

    fn family(&self) -> &'static str {
        "mutual exclusion"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let mut rules = vec![Rule::costs(
            "one node that is down or cut off keeps everybody out",
            "each of them has to say yes, and silence is none",
        )];
        if !options.flag("merge_clocks") {
            rules.push(Rule::breaks(
                "two clients can be inside at once",
                "clocks that are not merged don't tell who asked first, so two nodes can each be the older one to the other",
            ));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(options.integer("nodes") as u16)],
            roles: &["inside", "wanting", "outside", "starting"],
            clock_drift_ppm: Some(DRIFT_PPM),
            assumes: "nobody fails: while one node is down or cut off, nobody gets in".into(),
            rules,
            ..facts(options)
        })
    }
}

impl Protocol for RicartAgrawala {
    fn target() -> &'static dyn Target {
        &RicartAgrawalaTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            merge_clocks: options.flag("merge_clocks"),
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

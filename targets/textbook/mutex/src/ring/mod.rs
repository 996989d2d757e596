//! The `ring` target: token-ring mutual exclusion.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Target, TargetFacts};
use duress_target_api::{ModelHints, Protocol, Reply, RequestOrigin};

pub use machine::{Config, Message, Record, Ring, Tick};

use crate::api::{Request, Response, facts};

/// The ring, as a target.
pub struct RingTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=1_000, 3),
    Opt::integer(
        "witnesses",
        0..=8,
        0,
        "Nodes that vote and are not in the ring: they never have the token, and clients don't ask them.",
    ),
    Opt::millis(
        "regenerate_after",
        50..=60_000,
        400,
        "How long a node hears nothing of the token before it makes another, with a higher epoch.",
    ),
    Opt::millis("pass_after", 1..=1_000, 10, "How long a node that has no use for the token keeps it."),
    Opt::millis(
        "retry_after",
        5..=10_000,
        50,
        "How long a node waits for an acknowledgement before it repeats itself; a successor that is silent four times is skipped.",
    ),
    Opt::millis(
        "attempt_timeout",
        1..=60_000,
        500,
        "How long its clients wait for a node's answer before they ask another; a node answers after half of it.",
    ),
];

impl Target for RingTarget {
    fn name(&self) -> &'static str {
        "ring"
    }

    fn about(&self) -> &'static str {
        "mutual exclusion by a token that goes round a ring, and is made anew when it seems lost"
    }

    fn family(&self) -> &'static str {
        "mutual exclusion"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let nodes = options.integer("nodes") as u16;
        let [regenerate_after, pass] = ["regenerate_after", "pass_after"].map(|name| options.duration(name));
        if pass * 4 > regenerate_after {
            let message = format!(
                "target.pass_after ({pass:?}) is more than a quarter of target.regenerate_after ({regenerate_after:?}), so a resting token would look lost"
            );
            let problem = OptionError::new(&["pass_after", "regenerate_after"], message);
            return Err(problem.suggest("pass the token on sooner or regenerate it later"));
        }
        let witnesses = options.integer("witnesses") as u16;
        if witnesses >= nodes {
            let message = format!(
                "target.witnesses is {witnesses}, and target.nodes {nodes}: a majority could be witnesses only, and nobody would serve"
            );
            return Err(OptionError::new(&["witnesses", "nodes"], message).suggest("have fewer witnesses than nodes"));
        }
        let (all, majority) = (nodes + witnesses, (nodes + witnesses) / 2 + 1);
        let witnesses = Group {
            name: "witnesses".into(),
            prefix: "w".into(),
            count: witnesses,
            serves: false,
            option: Some("witnesses"),
        };
        Ok(TargetFacts {
            groups: vec![Group::servers(nodes), witnesses],
            roles: &["holder", "waiting", "idle", "witness"],
            quorum: Some(majority).filter(|quorum| *quorum < all),
            // A regenerated token carries no record of the lost token's grants.
            regrants: true,
            notice: regenerate_after,
            assumes: "no node stands still or is cut off for `regenerate_after`; token numbers grow regardless".into(),
            ..facts(options)
        })
    }
}

impl Protocol for Ring {
    fn target() -> &'static dyn Target {
        &RingTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config {
            nodes: options.integer("nodes") as u16,
            witnesses: options.integer("witnesses") as u16,
            regenerate_after: options.duration("regenerate_after"),
            pass_after: options.duration("pass_after"),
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

    fn explored() -> ModelHints<Ring> {
        // No token exists until a node has ticked. Each node's epochs are `nodes` apart.
        let round = |config: &Config, term| term / u64::from(config.nodes);
        ModelHints { wound_up: true, round, ..ModelHints::default() }
    }
}

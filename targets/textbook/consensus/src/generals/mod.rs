//! The `generals` target: synchronous Byzantine agreement.

mod machine;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use machine::{Config, Generals, Message, Tick};

use crate::api::{Request, Response, facts, node_and_traitor_counts};

/// The target.
pub struct GeneralsTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(2..=7, 4),
    Opt::integer("faulty", 0..=3, 1, "How many liars it is made for: there is one round more than that."),
    Opt::integer("traitors", 0..=6, 1, "How many nodes lie: the last ones. They serve no clients."),
    Opt::flag("signed", false, "Whether messages are signed, so that nobody can change what others said."),
    Opt::integer("rounds", 1..=4, 2, "How many rounds there are.").or("one more than `faulty`", |draft| {
        duress_core::plugin::Value::Integer(draft.integer("faulty").unwrap_or(1) + 1)
    }),
    Opt::millis("round", 5..=10_000, 100, "How long a round lasts. A message that takes longer doesn't count."),
    Opt::attempt_timeout(2_000),
];

impl Target for GeneralsTarget {
    fn name(&self) -> &'static str {
        "generals"
    }

    fn about(&self) -> &'static str {
        "orders are passed on among nodes of which some lie (the Byzantine generals), with or without signatures"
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
        if !options.flag("signed") && traitors > 0 && nodes <= 3 * traitors {
            rules.push(Rule::breaks(
                "loyal nodes can act on different orders",
                "without signatures more than two thirds of all have to be loyal: a liar's word stands against another's",
            ));
        }
        if options.integer("rounds") <= traitors.into() {
            rules.push(Rule::breaks(
                "loyal nodes can act on different orders",
                "there are no more rounds than liars: the last of them can tell one node and not the other",
            ));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(nodes)],
            roles: &["loyal", "traitor"],
            synchronous: true,
            notice: options.duration("round"),
            promises: "loyal nodes all act on the same order, or on none, and on the commander's if that one is loyal".into(),
            assumes: "messages arrive within a round, wall clocks agree to much less than that, and who fails counts as a liar"
                .into(),
            rules,
            ..facts(options)
        })
    }
}

impl Protocol for Generals {
    fn target() -> &'static dyn Target {
        &GeneralsTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        let integer = |name| options.integer(name) as u16;
        Config {
            nodes: integer("nodes"),
            traitors: integer("traitors"),
            signed: options.flag("signed"),
            rounds: integer("rounds"),
            round: options.duration("round"),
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

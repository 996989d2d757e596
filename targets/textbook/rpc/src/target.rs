//! The `calls` target: options, guarantees and client protocol.

use duress_core::history::{Function, Op};
use duress_core::plugin::{Group, Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

use crate::{Config, DedupStorage, Request, RpcServer};

/// The target.
struct RpcTarget;

static OPTIONS: &[Opt] = &[
    Opt::nodes(1..=1, 1),
    Opt::flag("repeats", true, "Whether clients call again when they hear nothing: then a call is done at least once."),
    Opt::choice(
        "remembers",
        &[
            ("disk", "a repeated call is answered as before, also after a restart: exactly once"),
            ("memory", "a repeated call is answered as before, until the server is started again"),
            ("nothing", "a repeated call is done again"),
        ],
        "What the server remembers of the calls that it has answered.",
    ),
    Opt::millis("attempt_timeout", 1..=60_000, 200, "How long clients wait for an answer before they call again."),
];

impl Target for RpcTarget {
    fn name(&self) -> &'static str {
        "calls"
    }

    fn about(&self) -> &'static str {
        "remote calls to one server with counters and queues, done at most, at least or exactly once"
    }

    fn family(&self) -> &'static str {
        "remote calls"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let repeats = options.flag("repeats");
        let mut rules = Vec::new();
        if repeats && options.choice("remembers") != "disk" {
            rules.push(Rule::breaks(
                "a call can be done twice",
                "its answer is lost, it comes again, and the server doesn't know it any more",
            ));
        }
        if !repeats {
            rules.push(Rule::costs(
                "clients often don't know what was done",
                "a call whose answer is lost is not repeated",
            ));
        }
        Ok(TargetFacts {
            groups: vec![Group::servers(1)],
            roles: &["server"],
            exactly_once: repeats,
            attempt_timeout: options.duration("attempt_timeout"),
            probe: "increment",
            functions: (&["increment", "read", "enqueue", "dequeue"]).into(),
            promises: "what was answered was done once, and what was not answered once at most".into(),
            rules,
            ..TargetFacts::default()
        })
    }
}

impl Protocol for RpcServer {
    fn target() -> &'static dyn Target {
        &RpcTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        let remembers = match options.choice("remembers") {
            "memory" => DedupStorage::Memory,
            "nothing" => DedupStorage::Nothing,
            _ => DedupStorage::Disk,
        };
        Config { remembers }
    }

    fn request(origin: RequestOrigin, op: &Op) -> Option<Request> {
        let known = matches!(op.f, Function::Read | Function::Enqueue | Function::Dequeue) || op.name() == "increment";
        known.then(|| Request { who: origin, op: op.clone() })
    }

    fn reply(_op: &Op, response: &Reply) -> Reply {
        response.clone()
    }
}

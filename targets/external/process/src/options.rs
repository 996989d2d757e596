//! The options of an `exec` target. The public ones describe a target as a whole, and `compose` shares them.

use duress_clients::CLIENT;
use duress_core::plugin::{Opt, Shrink};

const SETUP: &[Opt] = &[
    Opt::words("run", "The program and its arguments. It is repeated until it ends with status 0."),
    Opt::phrase("on", "On which node: its name, `each`, or a group's name; on the first unless it is given."),
    Opt::flag("again", false, "Whether it is run whenever a node is started, and not only the first time."),
    Opt::millis("within", 1..=600_000, 15_000, "How long it may take until it succeeds."),
];

const PREPARE: &[Opt] = &[
    Opt::words("run", "The program and its arguments. It must end with status 0."),
    Opt::phrase("on", "On which node: its name, or `each`, which is meant unless it is given."),
];

const SIDECAR: &[Opt] = &[Opt::words("command", "The program and its arguments.")];

const READY: &[Opt] = &[
    Opt::integer("tcp", 1..=65_535, 1, "The port that takes connections then; `port` unless anything is given here.")
        .unset(),
    Opt::phrase("http", "The path that answers with a status from 200 to 299 then, at `port`."),
    Opt::phrase("log", "What a line of its log looks like then: a regular expression."),
    Opt::words("command", "A program that ends with status 0 then."),
    Opt::millis("within", 100..=600_000, 20_000, "How long it may take."),
];

const STOP: &[Opt] = &[
    Opt::choice(
        "signal",
        &[
            ("TERM", "which most servers know"),
            ("INT", "as by Ctrl-C"),
            ("QUIT", "as by Ctrl-\\"),
            ("HUP", "as by a closed terminal"),
        ],
        "The signal by which it is asked to.",
    ),
    Opt::millis("within", 10..=600_000, 10_000, "How long it may take; then it is killed."),
];

const ROLE: &[Opt] = &[
    Opt::phrase("http", "The path that tells it, at `port`."),
    Opt::phrase(
        "pointer",
        "Where in a JSON answer the role is, as in `/status/role`; all of the answer unless it is given.",
    ),
    Opt::phrase("term", "Where in a JSON answer the term is, if it has terms."),
    Opt::words("command", "A program that prints the role and, if there is one, the term."),
    Opt::phrase(
        "log",
        "What a line of its log looks like that tells it: a regular expression with a group `role` and, if there is one, `term`.",
    ),
    Opt::words("leads", "The roles in which a node leads, in any case. Default: `leader`, `primary` and `master`."),
    Opt::pairs(
        "shards",
        "For a system with one leader per shard, the nodes of each shard by its name: `{a: n1 n2, b: n3 n4}`.",
    ),
];

const COMMAND: Opt =
    Opt::words("command", "The program and its arguments. No shell reads them. It runs in its data directory.");
const PREPARE_STEPS: Opt = Opt::list(
    "prepare",
    PREPARE,
    "What is run on a node before its first start, in its data directory and in this order.",
);
const SIDECARS: Opt = Opt::groups(
    "beside",
    SIDECAR,
    "Other programs on each node, by their names. They start, stand still and die with it; each has a log.",
);
const ROOT: Opt =
    Opt::flag("root", true, "Whether all of these are root in their own eyes. Some servers refuse to be.");
const ENVIRONMENT: Opt = Opt::pairs("environment", "Variables beside those that Duress itself has.");
const FILES: Opt =
    Opt::pairs("files", "Files that are written before a node's first start, by their names; they are in `{files}`.");
const TEMPLATES: Opt = Opt::words("templates", "The same, from files of yours: placeholders in them are filled in.");
const PORT: Opt = Opt::integer(
    "port",
    1..=65_535,
    1,
    "Where it serves. Nodes have addresses of their own, so all can have the same port.",
)
.unset();
const READINESS: Opt =
    Opt::group("ready", READY, "How one sees that a node is ready; `port` takes connections then unless it is given.");
const SHUTDOWN: Opt = Opt::group("stop", STOP, "How a node is asked to end, which the fault `shutdown` does.");

/// The options of an auxiliary group, whose nodes do not serve clients.
const GROUP: &[Opt] = &[
    Opt::integer("nodes", 1..=32, 1, "How many there are."),
    COMMAND,
    PREPARE_STEPS,
    SIDECARS,
    ROOT,
    ENVIRONMENT,
    FILES,
    TEMPLATES,
    PORT,
    READINESS,
    SHUTDOWN,
];

/// The directory that `{here}` expands to.
pub const HERE: Opt = Opt::folder("here", "What `{here}` is; the scenario's directory unless it is given.");
/// How to read a node's role.
pub const ROLES: Opt = Opt::group(
    "role",
    ROLE,
    "How one sees what role a node has, so that faults can hit the primary and a split brain is found.",
);
/// The client configuration.
pub const CLIENTS: Opt = Opt::group("client", CLIENT, "Who asks the nodes.");
/// The number of nodes that the target needs to stay available.
pub const QUORUM: Opt = Opt {
    shrink: Shrink::AtMost("nodes"),
    ..Opt::integer("quorum", 1..=32, 1, "With how many nodes, whichever they are, it promises to serve.").unset()
};
/// The time to converge after the last fault.
pub const SETTLE: Opt = Opt::millis(
    "settle",
    0..=600_000,
    0,
    "How long after the last fault its nodes have to tell each other everything, before they are asked a last time.",
);
/// The guarantee that the target claims.
pub const GUARANTEE: Opt = Opt::phrase("promises", "What it promises, in your words.");
/// The assumptions of the guarantee.
pub const ASSUMPTIONS: Opt = Opt::phrase("assumes", "Under which conditions.");
/// Whether a node may exit on its own.
pub const EXIT_POLICY: Opt = Opt::choice(
    "ends",
    &[("finding", "a broken promise"), ("expected", "on record, and no more")],
    "What it is if a node ends by itself.",
);

pub(crate) static OPTIONS: &[Opt] = &[
    Opt::nodes(1..=32, 3),
    COMMAND,
    PREPARE_STEPS,
    SIDECARS,
    ROOT,
    ENVIRONMENT,
    FILES,
    TEMPLATES,
    PORT,
    Opt::groups(
        "groups",
        GROUP,
        "Further nodes that clients don't ask, by the name of their group: those of `proxy` are `proxy1`, `proxy2`, ….",
    ),
    HERE,
    READINESS,
    SHUTDOWN,
    Opt::list("setup", SETUP, "What is run once the nodes are ready, in this order."),
    ROLES,
    CLIENTS,
    QUORUM,
    SETTLE,
    GUARANTEE,
    ASSUMPTIONS,
    EXIT_POLICY,
];

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use duress_core::plugin::{OptionKind, Opts, Value};

    use super::*;

    fn group(name: &str, given: &[(&str, Value)]) -> Value {
        let Some(OptionKind::Group(options)) =
            OPTIONS.iter().find(|option| option.name == name).map(|option| option.kind)
        else {
            panic!("{name} is a group of options")
        };
        Value::Group(Opts::with(options, given))
    }

    #[test]
    fn postgres_uses_the_port_of_the_target_unless_that_serves_http() {
        let client = group("client", &[("postgres", Value::Pairs(vec![("read".into(), "SELECT 1".into())]))]);
        let port = |ready: &[(&str, Value)]| {
            let given = [("port", Value::Integer(8008)), ("client", client.clone()), ("ready", group("ready", ready))];
            let planned =
                duress_clients::clients(&Opts::with(OPTIONS, &given), &[("n1".into(), Ipv4Addr::LOCALHOST)]).unwrap();
            serde_json::to_value(planned).unwrap()["protocol"]["Postgres"]["node_ports"][0].clone()
        };
        assert_eq!(port(&[]), 8008);
        assert_eq!(port(&[("http", Value::Text("/health".into()))]), 5432);
    }
}

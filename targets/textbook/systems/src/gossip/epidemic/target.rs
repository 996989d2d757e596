//! The `gossip` target: options and guarantees.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_core::seed::Seed;
use duress_textbook_common::{Description, MAX_NODES, base_facts, rpc_timeout};

pub(super) static TARGET: Description = Description {
    name: "gossip",
    about: "epidemic dissemination by push, pull or both, over shuffled partial views",
    family: "dissemination",
    options: &[
        Opt::nodes(2..=MAX_NODES, 8),
        Opt::choice(
            "mode",
            &[
                ("push", "a node sends its updates to a peer"),
                ("pull", "a node asks a peer for its updates"),
                ("push-pull", "both"),
            ],
            "Direction of the exchange in each round.",
        ),
        Opt::integer("view_size", 1..=MAX_NODES, 20, "Maximum number of peers that a node knows."),
        Opt::flag("shuffle", true, "Whether nodes swap parts of their views. Unresponsive peers are always dropped."),
        Opt::millis("round", 5..=60_000, 100, "Length of a round."),
        rpc_timeout(400),
        Opt::attempt_timeout(1_000),
    ],
    facts,
};

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["spread", "updates"]);
    facts.has_log = true;
    facts.promises = "every live node eventually learns every update".into();
    if !options.flag("shuffle") {
        facts.rules.push(Rule::breaks("a node can miss updates forever", "a dropped peer never returns to a view"));
    }
    Ok(facts)
}

pub struct Config {
    pub(super) seed: Seed,
    pub(super) nodes: u16,
    pub(super) pushes: bool,
    pub(super) pulls: bool,
    pub(super) view_size: usize,
    pub(super) shuffles: bool,
    pub(super) round: Duration,
    /// The mean number of rounds until all nodes have an update, if theory gives one. It assumes full views.
    pub(super) expected_rounds: Option<f64>,
}

/// The constant term of the rounds that push takes (R. Daknama, K. Panagiotou and S. Reisser, "Asymptotics for Push on the
/// Complete Graph", 2021). The other terms are Pittel's (1987).
const PUSH_CONSTANT: f64 = 1.1824;

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        let nodes = options.integer("nodes");
        let mode = options.choice("mode");
        let n = nodes as f64;
        Config {
            seed,
            nodes: nodes as u16,
            pushes: mode != "pull",
            pulls: mode != "push",
            view_size: options.integer("view_size").min(nodes - 1) as usize,
            shuffles: options.flag("shuffle"),
            round: options.duration("round"),
            expected_rounds: (mode == "push" && options.integer("view_size") >= nodes - 1)
                .then(|| n.log2() + n.ln() + PUSH_CONSTANT),
        }
    }
}

//! The `clock-sync` target: options, guarantees and the nodes' initial clock errors.

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{Description, MAX_NODES, base_facts};

/// The maximum rate error of a clock, in parts per million. The default of the `time` workload matches it.
pub(super) const MAX_DRIFT_PPM: i64 = 500;

pub(super) static TARGET: Description = Description {
    name: "clock-sync",
    about: "clock synchronization by Cristian's method, the Berkeley algorithm or an NTP-style hierarchy",
    family: "time",
    options: &[
        Opt::nodes(2..=MAX_NODES, 4),
        Opt::choice(
            "algorithm",
            &[
                ("cristian", "each node uses its latest reading of n1"),
                ("berkeley", "n1 polls all clocks, and sets them to their average"),
                ("ntp", "nodes form a binary tree under n1, and use the best of their last eight readings"),
            ],
            "The synchronization algorithm.",
        ),
        Opt::millis(
            "max_asymmetry",
            0..=60_000,
            0,
            "Assumed limit on the difference between the two delays of a round trip; none if empty.",
        )
        .unset(),
        Opt::millis("skew", 0..=3_600_000, 5_000, "Largest initial error of a clock. The clock of n1 has none."),
        Opt::millis("poll_every", 5..=60_000, 100, "Interval between two readings."),
        Opt::attempt_timeout(1_000),
    ],
    facts,
};

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["time"]);
    facts.promises = "the reference time is within the error bound that each node states".into();
    facts.assumes = format!("clocks never jump, and drift by at most {MAX_DRIFT_PPM} ppm").into();
    if options.maybe_duration("max_asymmetry").is_some() {
        facts.rules.push(Rule::breaks("the error can exceed its bound", "a round trip does not reveal its asymmetry"));
    }
    Ok(facts)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Algorithm {
    Cristian,
    Berkeley,
    Ntp,
}

/// All times are in microseconds.
pub struct Config {
    pub(super) algorithm: Algorithm,
    pub(super) max_asymmetry: i64,
    /// The initial error of each node's clock.
    pub(super) skews: Vec<i64>,
    pub(super) poll_every: Duration,
}

impl Config {
    pub(super) fn new(options: &Opts, seed: Seed) -> Config {
        let algorithm = match options.choice("algorithm") {
            "berkeley" => Algorithm::Berkeley,
            "ntp" => Algorithm::Ntp,
            _ => Algorithm::Cristian,
        };
        let nodes = options.integer("nodes");
        let max = options.duration("skew").as_micros() as u64;
        let skew = |node: u64| if node == 0 { 0 } else { seed.decide(&[node]).below(2 * max + 1) as i64 - max as i64 };
        Config {
            algorithm,
            max_asymmetry: options.maybe_duration("max_asymmetry").map_or(i64::MAX, |max| max.as_micros() as i64),
            skews: (0..nodes).map(skew).collect(),
            poll_every: options.duration("poll_every"),
        }
    }

    /// The node whose clock `node` reads, unless n1 does the reading.
    pub(super) fn server_of(&self, node: NodeId) -> NodeId {
        NodeId(if self.algorithm == Algorithm::Ntp { node.0.saturating_sub(1) / 2 } else { 0 })
    }
}

//! The `can` target: options and guarantees.

use duress_core::plugin::{Opt, OptionError, Opts, TargetFacts};
use duress_textbook_common::{Description, ExtendedDescription, MAX_NODES, SPARES, founders, rpc_timeout};

use super::zone::Torus;
use crate::naming::dht::{self, HAND_OVER, REPLICAS, REPUBLISH};

pub(super) static TARGET: ExtendedDescription = Description {
    name: "can",
    about: "a content-addressable network: a distributed hash table on a torus",
    family: "naming",
    options: &[
        Opt::nodes(2..=MAX_NODES, 9),
        SPARES,
        Opt::integer("dimensions", 1..=10, 2, "Dimensions of the torus. The initial members must fill a grid."),
        REPLICAS,
        REPUBLISH,
        HAND_OVER,
        rpc_timeout(400),
        Opt::attempt_timeout(3_000),
    ],
    facts,
}
.with(&[], dht::tolerance);

/// The largest grid with at most one cell per initial member.
pub(super) fn torus(options: &Opts) -> Torus {
    let dimensions = options.integer("dimensions") as u32;
    let fits = |side: &u64| side.pow(dimensions) <= founders(options).into();
    Torus { dimensions, side: (1..=MAX_NODES).take_while(fits).last().unwrap_or(1) }
}

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let Torus { dimensions, side } = torus(options);
    let nodes = founders(options);
    if side.pow(dimensions) != u64::from(nodes) {
        let message = format!("{nodes} nodes do not form a grid of {dimensions} dimensions");
        let fitting = side.max(2).pow(dimensions) + options.integer("spares");
        return Err(OptionError::new(&["nodes", "dimensions"], message).suggest(format!("use {fitting} nodes")));
    }
    dht::facts(options, &[])
}

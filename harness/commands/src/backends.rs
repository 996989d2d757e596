//! The worlds that a user may name: each back end, and the simulator.

use clap::builder::PossibleValuesParser;
use duress_engine::SIM;

use crate::frontend::engine;

fn names() -> impl Iterator<Item = &'static str> {
    engine().backends().iter().map(|backend| backend.name())
}

/// The default world's name.
pub(crate) fn default() -> &'static str {
    engine().default_backend()
}

/// The names of worlds of real processes.
pub(crate) fn real() -> PossibleValuesParser {
    PossibleValuesParser::new(names())
}

/// Every world's name: the back ends' and the simulator's.
pub(crate) fn worlds() -> PossibleValuesParser {
    PossibleValuesParser::new(names().chain([SIM]))
}

/// The same, or both: the simulator and the default.
pub(crate) fn worlds_or_both() -> PossibleValuesParser {
    PossibleValuesParser::new(["both"].into_iter().chain(names()).chain([SIM]))
}

//! The values of `--backend`: the backends and the simulator.

use clap::builder::PossibleValuesParser;
use duress_engine::SIM;

use crate::frontend::engine;

fn names() -> impl Iterator<Item = &'static str> {
    engine().backends().iter().map(|backend| backend.name())
}

/// The default backend's name.
pub(crate) fn default() -> &'static str {
    engine().default_backend()
}

/// Accepts the name of a backend.
pub(crate) fn real() -> PossibleValuesParser {
    PossibleValuesParser::new(names())
}

/// Accepts the name of a backend or the simulator.
pub(crate) fn any() -> PossibleValuesParser {
    PossibleValuesParser::new(names().chain([SIM]))
}

/// Like [`any`], and also accepts `both` for the simulator and the default backend.
pub(crate) fn any_or_both() -> PossibleValuesParser {
    PossibleValuesParser::new(["both"].into_iter().chain(names()).chain([SIM]))
}

//! The worlds that a user may name: each back end, and the simulator.

use clap::builder::PossibleValuesParser;
use duress_deploy_api::Backend;

use crate::plugs;

/// The simulated world's name.
pub(crate) const SIM: &str = "sim";

fn names() -> impl Iterator<Item = &'static str> {
    plugs::backends().iter().map(|backend| backend.name())
}

/// The default world's name.
pub(crate) fn default() -> &'static str {
    plugs::backends()[0].name()
}

/// The back end with this name.
pub(crate) fn named(name: &str) -> Option<&'static dyn Backend> {
    plugs::backends().iter().copied().find(|backend| backend.name() == name)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_world_has_a_name_of_its_own() {
        let all = plugs::backends();
        let mut names: Vec<&str> = names().chain([SIM, "both"]).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), all.len() + 2);
        assert!(all.iter().all(|backend| named(backend.name()).is_some() && !backend.about().is_empty()));
    }
}

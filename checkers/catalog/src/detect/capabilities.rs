//! Determines which settings a checker supports.

use duress_checker_api::Checker;
use duress_checker_api::isolation::{ISOLATION, Level, Levels};

/// Models that check linearizability, which is strict serializability of single operations.
const LINEARIZABLE: [&str; 5] = ["register", "cas-register", "multi-register", "linearizable", "kv"];

/// Whether a checker declares a scenario option. A plugin's checker may read any setting, so it gets all of them.
pub fn has_option(checker: &dyn Checker, option: &str) -> bool {
    let built_in = crate::named(checker.name());
    built_in.is_none_or(|built_in| built_in.options().iter().any(|declared| declared.name == option))
}

/// Whether a checker tests exactly these isolation levels when it is asked to.
pub fn checks_levels(checker: &dyn Checker, levels: Levels) -> bool {
    has_option(checker, ISOLATION.name)
        || levels == Levels::single(Level::StrictSerializable) && LINEARIZABLE.contains(&checker.name())
}

//! The checkers that `duress check --model` accepts for any history, including imported ones.
//!
//! Each implementation crate lists its own. [`crate::all`] adds the checkers that need a whole Duress run.

use std::sync::OnceLock;

use duress_checker_api::{Checker, Report, Settings, initial, isolation};
use duress_core::history::packed::CompactHistory;

/// Every model, in the order in which they are listed.
pub fn all() -> &'static [&'static dyn Checker] {
    static ALL: OnceLock<Vec<&dyn Checker>> = OnceLock::new();
    ALL.get_or_init(|| {
        [duress_linearizability::all(), duress_isolation::checker::all(), duress_invariants::all()].concat()
    })
}

/// Examines a history against the container model `name` without expanding it. `None` if the model, the history or the
/// settings need the ordinary checker.
pub fn examine_packed(name: &str, history: &CompactHistory, settings: &Settings) -> Option<Report> {
    duress_linearizability::examine_packed(name, history, settings)
        .or_else(|| duress_invariants::queues::examine_packed(name, history, settings))
}

/// The model of a name.
pub fn named(name: &str) -> Option<&'static dyn Checker> {
    all().iter().copied().find(|model| model.name() == name)
}

/// Whether a model has an independent verifier. The linearizability and transaction models do; except for `etcd`,
/// they have an `initial` or `isolation` option.
pub(crate) fn certifies(name: &str) -> bool {
    let verified = [initial::INITIAL.name, isolation::ISOLATION.name];
    name == "etcd"
        || named(name).is_some_and(|model| model.options().iter().any(|option| verified.contains(&option.name)))
}

//! The list of built-in checkers, and lookup by name.
#![warn(missing_docs)]

pub mod detect;

pub mod models;

use std::sync::OnceLock;

use duress_checker_api::Checker;
use duress_health::{crashes, faults, service_level, stats};
pub use duress_invariants::lost_writes;
pub use duress_invariants::observed::checkers as for_observed_values;
pub use duress_invariants::split_brain::CustomSplitBrain;
use duress_invariants::{locks, sets, split_brain};
use duress_linearizability::models::register;
use duress_linearizability::registers;

/// The checkers that need a whole run (clients, nodes, times and faults), with their default settings.
static RUN_CHECKERS: &[&dyn Checker] = &[
    &registers::Linearizable { model: register::Register(duress_core::history::Value::Nil) },
    &locks::MutualExclusion { fencing: false, regrants: false },
    &split_brain::SplitBrain,
    &sets::Set { require_convergence: true, witnesses: 0 },
    &lost_writes::LISTED,
    &stats::Stats { min_ok: 1 },
    &service_level::ServiceLevel { min_available: None, max_latency: None, max_messages: None },
    &faults::FaultsVerified,
    &crashes::UnexpectedExits,
];

/// All checkers in listing order: those of whole runs, then [`models::all`]. Names are unique.
/// [`duress_health::log_patterns`] is not among them, because logs are not part of a history.
#[inline(never)]
pub fn all() -> impl Iterator<Item = &'static dyn Checker> {
    RUN_CHECKERS.iter().chain(models::all()).copied()
}

/// The checker with this name.
pub fn named(name: &str) -> Option<&'static dyn Checker> {
    all().find(|checker| checker.name() == name)
}

/// Whether the checker of this name obeys [`duress_checker_api::Settings::certify`]. A plugin's checker is assumed to.
pub fn certifies(name: &str) -> bool {
    name == "linearizable" || named(name).is_none() || models::certifies(name)
}

/// The checker with this name, configured with `options`.
pub fn configured(name: &str, options: &duress_core::plugin::Opts) -> Option<Box<dyn Checker>> {
    let checker = named(name)?;
    Some(checker.with(options).unwrap_or_else(|| Box::new(checker)))
}

/// The checkers of a run: `own`, split-brain detection if the target has a leader, fault verification, and the check
/// that at least `min_ok` operations succeeded.
pub fn for_run(own: Vec<Box<dyn Checker>>, has_leader: bool, min_ok: u64) -> Vec<Box<dyn Checker>> {
    let split_brain = has_leader.then(|| Box::new(split_brain::SplitBrain) as Box<dyn Checker>);
    let mandatory = split_brain.into_iter().chain([
        Box::new(faults::FaultsVerified) as Box<dyn Checker>,
        Box::new(stats::Stats { min_ok }) as Box<dyn Checker>,
    ]);
    let mandatory: Vec<_> = mandatory.collect();
    // A mandatory checker that `own` also lists runs once, with the run's limits.
    let mut all = own;
    all.retain(|checker| mandatory.iter().all(|always| always.name() != checker.name()));
    all.extend(mandatory);
    all
}

/// The names and options of all checkers, for parsing scenarios.
pub fn definitions() -> &'static [duress_core::plugin::CheckerDescriptor] {
    static DEFINITIONS: OnceLock<Vec<duress_core::plugin::CheckerDescriptor>> = OnceLock::new();
    DEFINITIONS.get_or_init(|| {
        all()
            .map(|checker| duress_core::plugin::CheckerDescriptor { name: checker.name(), options: checker.options() })
            .collect()
    })
}

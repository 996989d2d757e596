//! The list of built-in checkers, and lookup by name.

pub mod models;

use std::sync::OnceLock;

use duress_checker_api::Judge;
use duress_health::{crashes, faults, service_level, stats};
use duress_invariants::{locks, sets, split_brain};
use duress_linearizability::models::register;
use duress_linearizability::registers;

/// The checkers that need a whole run (clients, nodes, times and faults), with their default settings.
const RUNS: &[&dyn Judge] = &[
    &registers::Linearizable { model: register::Register(duress_core::history::Value::Nil) },
    &locks::MutualExclusion { fencing: false, regrants: false },
    &split_brain::SplitBrain,
    &sets::Set { require_convergence: true, witnesses: 0 },
    &stats::Stats { min_ok: 1 },
    &service_level::ServiceLevel { min_available: None, max_latency: None, max_messages: None },
    &faults::FaultsProven,
    &crashes::NodeEnds,
];

/// All checkers in listing order: those of whole runs, then [`models::all`]. Names are unique.
/// [`duress_health::log_patterns`] is not among them, because logs are not part of a history.
#[inline(never)]
pub fn all() -> impl Iterator<Item = &'static dyn Judge> {
    RUNS.iter().chain(models::all()).copied()
}

/// The checker with this name.
pub fn named(name: &str) -> Option<&'static dyn Judge> {
    all().find(|judge| judge.name() == name)
}

/// Whether the checker of this name obeys [`duress_checker_api::Settings::certify`]. A plugin's checker is assumed to.
pub fn certifies(name: &str) -> bool {
    name == "linearizable" || named(name).is_none() || models::certifies(name)
}

/// The checker with this name, configured with `options`.
pub fn chosen(name: &str, options: &duress_core::plugin::Opts) -> Option<Box<dyn Judge>> {
    let judge = named(name)?;
    Some(judge.with(options).unwrap_or_else(|| Box::new(judge)))
}

/// The checkers of a run: `own`, split-brain detection if the target has a leader, fault verification, and the check
/// that at least `min_ok` operations succeeded.
pub fn of_a_run(own: Vec<Box<dyn Judge>>, leads: bool, min_ok: u64) -> Vec<Box<dyn Judge>> {
    let split_brain = leads.then(|| Box::new(split_brain::SplitBrain) as Box<dyn Judge>);
    let core = split_brain
        .into_iter()
        .chain([Box::new(faults::FaultsProven) as Box<dyn Judge>, Box::new(stats::Stats { min_ok }) as Box<dyn Judge>]);
    let core: Vec<_> = core.collect();
    // A mandatory checker that `own` also lists runs once, with the run's limits.
    let mut all = own;
    all.retain(|judge| core.iter().all(|always| always.name() != judge.name()));
    all.extend(core);
    all
}

/// The names and options of all checkers, for parsing scenarios.
pub fn plugs() -> &'static [duress_core::plugin::Judge] {
    static PLUGS: OnceLock<Vec<duress_core::plugin::Judge>> = OnceLock::new();
    PLUGS.get_or_init(|| {
        all().map(|judge| duress_core::plugin::Judge { name: judge.name(), options: judge.options() }).collect()
    })
}

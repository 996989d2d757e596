//! The list of built-in checkers, and lookup by name.

pub mod models;

use std::sync::OnceLock;

use duress_checker_api::Judge;
use duress_health::{crashes, faults, service_level, stats};
use duress_invariants::{locks, sets, split_brain};
use duress_linearizability::models::register;
use duress_linearizability::registers;

/// Judges of whole runs, which know of clients, nodes, times and faults, as they are where a scenario
/// says nothing else.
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

/// Every judge, in the order in which they are listed: those of whole runs, then [`models::all`]. No
/// two have the same name. (Nodes' logs are no part of a history: [`duress_health::log_patterns`] judges those.)
#[inline(never)]
pub fn all() -> impl Iterator<Item = &'static dyn Judge> {
    RUNS.iter().chain(models::all()).copied()
}

/// The judge of a name.
pub fn named(name: &str) -> Option<&'static dyn Judge> {
    all().find(|judge| judge.name() == name)
}

/// Whether the checker of this name obeys [`duress_checker_api::Settings::certify`]. A plugin's checker is assumed to.
pub fn certifies(name: &str) -> bool {
    name == "linearizable" || named(name).is_none() || models::certifies(name)
}

/// The judge of a name with these of its options.
pub fn chosen(name: &str, options: &duress_core::plugin::Opts) -> Option<Box<dyn Judge>> {
    let judge = named(name)?;
    Some(judge.with(options).unwrap_or_else(|| Box::new(judge)))
}

/// What a run of ours is judged by: `own` judges of its answers; where a node `leads`, that one does
/// at a time; that every fault is proven; and that at least `min_ok` operations succeeded.
pub fn of_a_run(own: Vec<Box<dyn Judge>>, leads: bool, min_ok: u64) -> Vec<Box<dyn Judge>> {
    let split_brain = leads.then(|| Box::new(split_brain::SplitBrain) as Box<dyn Judge>);
    let core = split_brain
        .into_iter()
        .chain([Box::new(faults::FaultsProven) as Box<dyn Judge>, Box::new(stats::Stats { min_ok }) as Box<dyn Judge>]);
    let core: Vec<_> = core.collect();
    // Whoever names one of these gets it once, with the run's own limits.
    let mut all = own;
    all.retain(|judge| core.iter().all(|always| always.name() != judge.name()));
    all.extend(core);
    all
}

/// All judges as the core knows them.
pub fn plugs() -> &'static [duress_core::plugin::Judge] {
    static PLUGS: OnceLock<Vec<duress_core::plugin::Judge>> = OnceLock::new();
    PLUGS.get_or_init(|| {
        all().map(|judge| duress_core::plugin::Judge { name: judge.name(), options: judge.options() }).collect()
    })
}

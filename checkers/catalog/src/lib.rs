//! From a history to a verdict.
//!
//! A [`Judge`] reads a [`Run`] (any history, made ready for judging) and gives a [`Report`];
//! [`check_all`] puts several together. Checkers are pure and deterministic: they know nothing of
//! targets, worlds or how a report is shown, and the number of threads never changes what they
//! say. The one clock in here is the [`Budget`]'s deadline, and running out of it makes a verdict
//! [`Unknown`](Verdict::Unknown), never [`Invalid`](Verdict::Invalid).
//!
//! | checker | judges |
//! |---|---|
//! | [`linearizable::Linearizable`] | registers: read, write, cas |
//! | [`mutex::MutualExclusion`] | locks, their fencing tokens and the resource they protect |
//! | [`split_brain::SplitBrain`] | who led, who acted as leader, and what was lost by it |
//! | [`set::Set`] | unique elements added to a set, read at the end from every node |
//! | [`stats::Stats`] | whether enough succeeded for a verdict to mean something |
//! | [`service_level::ServiceLevel`] | whether the target was available for as long as was asked for |
//! | [`node_ends::NodeEnds`] | whether a node ended by itself |
//! | [`log_patterns`] | whether nodes' own logs tell of a failure |
//! | [`faults::FaultsProven`] | whether each fault was shown to have taken effect and been healed |

mod budget;
mod check;
mod coverage;
pub mod engine;
pub mod faults;
pub mod generate;
pub mod kafka_read_back;
pub mod linearizable;
pub mod log_patterns;
pub mod maelstrom;
pub mod models;
pub mod mutex;
mod nil_reads;
pub mod node_ends;
mod orders;
mod read_back;
pub mod register;
mod report;
mod run;
pub mod service_level;
pub mod set;
pub mod split_brain;
pub mod stats;
mod stored_keys;
pub mod wgl;
mod words;

use std::sync::OnceLock;

pub use budget::Budget;
pub use check::{Initial, Judge, Part, Settings, check_all, judge, unfinished};
pub use coverage::Coverage;
pub use duress_isolation as transactions;
pub use orders::DeadEnd;
pub use report::{Bar, Class, Drawing, Report, Results, Table, Verdict};
pub use run::{FaultSpan, Run, Span};

/// Judges of whole runs, which know of clients, nodes, times and faults, as they are where a scenario
/// says nothing else.
const RUNS: &[&dyn Judge] = &[
    &linearizable::Linearizable { model: register::Register(duress_core::history::Value::Nil) },
    &mutex::MutualExclusion { fencing: false, regrants: false },
    &split_brain::SplitBrain,
    &set::Set { require_convergence: true, witnesses: 0 },
    &stats::Stats { min_ok: 1 },
    &service_level::ServiceLevel { min_available: None, max_latency: None, max_messages: None },
    &faults::FaultsProven,
    &node_ends::NodeEnds,
];

/// Every judge, in the order in which they are listed: those of whole runs, then [`models::all`]. No
/// two have the same name. (Nodes' logs are no part of a history: [`log_patterns`] judges those.)
#[inline(never)]
pub fn all() -> impl Iterator<Item = &'static dyn Judge> {
    RUNS.iter().chain(models::all()).copied()
}

/// The judge of a name.
pub fn named(name: &str) -> Option<&'static dyn Judge> {
    all().find(|judge| judge.name() == name)
}

/// Whether the checker of this name obeys [`Settings::certify`]. A plugin's checker is assumed to.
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

//! Searches many runs of a scenario for a violation, on any executor.
//!
//! - [`search()`] runs cases on an [`Executor`] and returns [`Totals`], which have a [`Finding`] for each anomaly.
//! - [`checklist`] has the obvious experiments, with which a search of processes starts.
//! - [`guided`] has the features and the corpus by which a search derives cases from earlier runs.
//! - [`aiming`] writes the faults of a run, each aimed at a class of events.
//! - [`Tuning`] has the numbers of both.
//! - [`reduce`] has the shrinking passes that every executor uses.
//! - [`Repro`] is the file that repeats a finding.
//!
//! The rest serves the simulator of state machines. The caller provides the [`CaseRunner`], so this crate knows no
//! target.
//!
//! - [`Case`] is the complete input of one run, [`draw`] derives one from a seed, and [`Machines`] runs a search's tasks.
//! - [`shrink()`] minimizes a case while it still shows the same [`Anomaly`].
//! - [`branch()`] finds the step after which a violation was certain.
//! - [`MachineRepro`] stores a case, and [`search_nearby`] looks for its violation after the code has changed.
//! - [`counterexample`] and [`trace`] render a run.

pub mod aiming;
mod anomaly;
mod branch;
mod case;
pub mod checklist;
pub mod counterexample;
pub mod coverage;
mod cursor;
mod description;
mod determinism;
mod environment;
mod executor;
mod finding;
pub mod guided;
mod kept;
mod known;
mod machine_repro;
mod machines;
mod nearby;
mod padding;
mod planner;
mod property;
mod rate;
mod recipe;
pub mod reduce;
mod repro;
mod search;
mod shrink;
mod simulator;
pub mod statistics;
mod support;
mod swarm;
mod totals;
pub mod trace;
mod tracking;
mod tuning;
mod violation;
mod wall_clocks;

pub use anomaly::{Anomaly, FailedCheck, Undecided};
pub use branch::{BranchPoint, Branches, Past, branch};
pub use case::{Case, ExecutedOp, FilteredGenerator, Gap, Selection};
pub use cursor::Cursor;
pub use determinism::Divergence;
pub use environment::in_environment;
pub use executor::{
    Capabilities, Control, Example, Executor, GRACE, HuntProgress, Measurements, Origin, Purpose, RunResult, Task,
    Variation, Worker, WorkerError,
};
pub use finding::{CaseSize, Consequence, Finding, serialize_path, stored as stored_findings};
pub use kept::KeptRun;
pub use known::{KnownRuns, KnownTotals, is_known, remove_known};
pub use machine_repro::MachineRepro;
pub use machines::{FailingRun, Machines};
pub use nearby::{NearbySearch, Neighbour, Recurrence, measure_nearby, search_nearby};
pub use padding::value_padding;
#[doc(hidden)]
pub use planner::SHORT_SEARCH_RUNS;
pub use planner::SearchOptions;
pub use property::Property;
pub use rate::Rate;
pub use repro::{Repro, ReproError, ReproFields, ReproFinding};
pub use search::{Observer, search};
pub use shrink::{Shrunk, resolve_selectors, shrink};
pub use simulator::{CaseRunner, RunnerFactory};
pub use support::unsupported_fault;
pub use swarm::{ExtraFaults, draw, implied, skews_clocks, subset};
pub use totals::{NoFaults, ProcessCounts, Totals, UndecidedRuns, WrittenRuns};
pub use trace::{TraceEvent, TraceStep};
pub use tracking::{ProgressSample, Searched};
pub use tuning::Tuning;
pub use violation::{BUDGET, RunCheck, Violation, budget_of, check_run};
pub use wall_clocks::WallClocks;

//! The one hunt: searches a scenario for violations on any executor, shrinks them, and stores the results.
//!
//! [`duress_hunt::search`] chooses and counts the runs. This module adds the executors and the files: regression seeds,
//! corpora, checkpoints, repros and `hunt.json`.

mod corpus;
mod driver;
mod executor;
mod finding;
mod finished;
mod machines;
mod options;
#[cfg(feature = "run")]
mod programs;
mod report;
mod search_seed;
mod seeds;
mod store;

pub use driver::Hunt;
pub use executor::{HuntEvent, Notify, Overtime};
pub use finished::FinishedHunt;
pub use options::{HuntOptions, HuntRequest, Resume, Search, UnknownSearch};
#[cfg(feature = "run")]
pub use programs::{FixCheck, FixReport, Goal};
pub use report::{
    AsWrittenRow, CoverageRow, HuntReport, HuntStats, KnownFindingRow, OutcomeCounts, RealHuntRow, UndecidedRow,
};
pub use store::write_findings;

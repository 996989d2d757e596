//! Runs batches of scenarios and compares each result with an expectation.
//!
//! Each entry of a [`Suite`] calls the engine on a thread of its own, and stores its own run or hunt. Results
//! are journaled as they arrive, which lets an interrupted suite resume. [`bisect`] finds the commit that broke a
//! suite, and [`conformance`] checks scripted operations in the simulator and on real processes.

mod attempt;
pub mod bisect;
mod children;
pub mod conformance;
mod entry;
mod file;
mod options;
mod report;
mod resume;
mod runner;

pub use entry::EntryResult;
pub use file::{MAX_ENTRIES, Partition, Suite, read};
pub use options::{Options, Progress, Recorded};
pub use report::{SuiteResult, summarize};
pub use runner::run;

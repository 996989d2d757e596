//! The interface between checkers and the rest of Duress.
//!
//! A [`Checker`] reads a [`Run`] and returns a [`Report`], with [evidence] for the
//! [obligations](Obligation) that it measures. An [`Examiner`] applies the checkers of a scenario, and [`decide`] turns
//! their reports into a verdict.
//!
//! Checkers are pure and deterministic: they know nothing of targets, backends or rendering, and the number of threads
//! never changes a report. Their only clock is the [`Budget`]'s deadline. Exhausting the budget makes a verdict
//! [`Unknown`](Verdict::Unknown), never [`Invalid`](Verdict::Invalid).
//!
//! The crate root has everything needed to run a checker. The modules help to implement one.
#![warn(missing_docs)]

mod anomaly;
#[doc(hidden)]
pub mod appends;
mod budget;
mod checker;
#[doc(hidden)]
pub mod clock_error;
mod completion;
pub mod coverage;
mod decision;
pub mod evidence;
mod examiner;
pub mod excerpt;
mod filtered;
#[doc(hidden)]
pub mod groups;
pub mod initial;
pub mod isolation;
mod lock_op;
pub mod nil_reads;
mod obligation;
pub mod operation;
pub mod packed;
mod read_back;
#[doc(hidden)]
pub mod recovery;
mod register_op;
mod report;
mod run;
mod runner;
pub mod stored_keys;
mod tally;
pub mod text;
#[doc(hidden)]
pub mod unclear;
pub mod values;
mod verdict;

pub use self::anomaly::{AnomalyKind, AnomalyRecord};
pub use self::budget::{Budget, Deadline, Limit};
pub use self::checker::{Checker, Reads, Settings};
pub use self::completion::unfinished;
pub use self::coverage::Coverage;
pub use self::decision::{Decision, Unmet, decide};
pub use self::examiner::{Examiner, check_all, over_budget};
pub use self::filtered::FilteredChecker;
pub use self::initial::{Initial, InitialError};
pub use self::lock_op::LockOp;
pub use self::obligation::Obligation;
pub use self::register_op::RegisterOp;
pub use self::report::{Bar, DeadEnd, Drawing, Report, Results, Table};
pub use self::run::{FaultSpan, Run, RunView, Span};
pub use self::runner::{check_expanded, check_workload, run_checker};
pub use self::tally::{Conclusion, Doubt, Tally, combine};
pub use self::verdict::{Class, Verdict};

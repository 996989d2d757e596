//! Checks the isolation levels of transaction histories.
//!
//! [`read()`] encodes operations as a [`TransactionHistory`]. Checking produces a [`IsolationReport`] with the strongest levels that hold,
//! the weakest that are violated, and the smallest instance of each anomaly, with evidence for every step.
//!
//! The crate performs no file IO and does not depend on how a history was produced or a report is displayed.

mod accesses;
mod anomaly;
mod check;
pub mod checker;
mod components;
mod cycles;
mod decide;
mod explain;
mod facts;
pub mod generate;
mod graph;
mod history;
mod justify;
mod keys;
mod limits;
pub mod notation;
mod orders;
mod packed;
mod planted;
mod prefetch;
mod read;
mod sets;
mod subhistory;
mod verify;
mod weak;
mod write;

pub use self::anomaly::{Anomaly, AnomalyEvidence, CycleEdge, EdgeEvidence};
pub use self::check::{IsolationReport, UndecidedReason, check, check_levels};
pub use self::decide::{Decision, Effort, Undecided, Verdict, decide};
pub use self::explain::{AnomalyExplainer, AnomalyExplanation, Arrow};
pub use self::graph::DependencyKind;
pub use self::history::{
    NONE, Reused, StepOp, Transaction, TransactionHistory, TransactionHistoryBuilder, TransactionKind,
    TransactionOutcome, TransactionStep,
};
pub use self::limits::Limits;
pub use self::packed::read_numbers;
pub use self::planted::{PLANTED, Planted};
pub use self::read::{InvalidTransaction, Read, read, read_any};
pub use self::sets::sets;
pub use self::verify::{Refuted, in_time, replay, verify, verify_within};
pub use self::write::operations;
pub use duress_checker_api::isolation::{AnomalyName, KeyOrder, Level, Levels, Order, Phenomenon, model_names};

//! Which isolation a history of transactions shows.
//!
//! Histories go in as numbers in flat arrays ([`History`]; [`read()`] makes them of operations), and a
//! [`Report`] comes out: the strongest levels that hold, the weakest that are violated, and each kind of
//! anomaly with its smallest instance, every step of which is shown by operations.
//!
//! This crate knows nothing of files, of how a history came about, or of how a report is shown.

mod anomaly;
mod causal;
mod check;
mod components;
mod cycles;
mod decide;
mod facts;
pub mod generate;
mod graph;
mod history;
mod justify;
mod keys;
mod level;
pub mod notation;
mod numbers;
mod orders;
mod part;
mod planted;
mod read;
mod repeats;
mod rules;
mod sets;
mod story;
mod touches;
mod verify;
mod weak;
mod write;

pub use anomaly::{Anomaly, Because, Evidence, Link, Phenomenon};
pub use check::{Doubt, Limits, Report, check, check_levels};
pub use decide::{Decision, Effort, Undecided, Verdict, decide};
pub use graph::Why;
pub use history::{Builder, End, History, Kind, NONE, Reused, Step, Transaction, What};
pub use keys::KeyOrder;
pub use level::{Level, Levels, Order};
pub use numbers::read_numbers;
pub use planted::{PLANTED, Planted};
pub use read::{Read, Unfit, read, read_any};
pub use rules::{AnomalyName, model_names};
pub use sets::sets;
pub use story::{Arrow, Story, Told};
pub use verify::{Refuted, in_time, replay, verify, verify_within};
pub use write::operations;
